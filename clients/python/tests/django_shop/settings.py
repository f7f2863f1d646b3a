import os
from uuid import uuid4

import pymysql

pymysql.install_as_MySQLdb()
kind = os.environ["SHOP_DATABASE"]
database = {
    "sqlite": {"ENGINE": "django.db.backends.sqlite3"},
    "postgresql": {"ENGINE": "django.db.backends.postgresql", "TEST": {"TEMPLATE": "template0"}},
    "mysql": {"ENGINE": "django.db.backends.mysql", "HOST": os.environ["QUEUEBOX_TEST_MYSQL_SOCKET"], "USER": "root"},
}[kind]
DATABASES = {"default": {"NAME": uuid4().hex, **database}}
INSTALLED_APPS = ["queuebox.django"]
QUEUEBOX_SCHEMA = "queuebox" if kind == "postgresql" else None
QUEUEBOX_WORKERS = {"orders": {"handler": "cases.ship", "max_concurrency": 4, "lease": 600}}
