"""Handle the messages that QueueBox received, each exactly once, and publish through its outbox.

The modules `queuebox.django`, `queuebox.sqlalchemy` and `queuebox.psycopg` connect this package to your database.
"""

from ._database import AsyncDatabase, Database
from ._errors import DeadLetterError
from ._json import JsonText
from ._message import Message
from ._options import Options
from ._outbox import OutboxMessage
from ._strays import outside_of_transaction
from ._workers import AsyncInboxWorker, InboxWorker

__all__ = [
    "AsyncDatabase",
    "AsyncInboxWorker",
    "Database",
    "DeadLetterError",
    "InboxWorker",
    "JsonText",
    "Message",
    "Options",
    "OutboxMessage",
    "outside_of_transaction",
]
