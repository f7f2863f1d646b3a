  database:
    mysql:                          # also for MariaDB
      urlFrom: {env: DATABASE_URL}
