  database:
    sqlserver:                      # experimental
      urlFrom: {env: DATABASE_URL}
      # schema: queuebox            # keeps the tables away from your schema tools; create it before the first start
