use queuebox_testkit as testkit;

#[tokio::test]
async fn postgres_gives_each_test_a_database() {
    let postgres = testkit::postgres().await;
    let (one, two) = (postgres.fresh_database_name().await, postgres.fresh_database_name().await);
    postgres.psql(&one, "CREATE TABLE t (n int); INSERT INTO t VALUES (7)").await;
    assert_eq!(postgres.psql(&one, "SELECT n FROM t").await, "7");
    let error = postgres.try_psql(&two, "SELECT n FROM t").await.unwrap_err();
    assert!(format!("{error:#}").contains("does not exist"), "{error:#}");
}

#[tokio::test]
async fn private_postgres_survives_kill_and_stop() {
    let postgres = testkit::private_postgres().await;
    let database = postgres.fresh_database_name().await;
    postgres.psql(&database, "CREATE TABLE t (n int); INSERT INTO t VALUES (7)").await;
    assert_eq!(postgres.psql(&database, "SHOW full_page_writes").await, "on", "a kill can tear a page");
    postgres.kill9().await;
    assert!(postgres.try_psql(&database, "SELECT 1").await.is_err());
    postgres.start().await;
    assert_eq!(postgres.psql(&database, "SELECT n FROM t").await, "7");
    postgres.stop().await;
    postgres.start().await;
    assert_eq!(postgres.psql(&database, "SELECT n FROM t").await, "7");
}

#[tokio::test]
async fn private_postgres_speaks_tls() {
    let authority = testkit::Authority::new();
    let identity = authority.server();
    let (cert, key) = (identity.cert.to_str().unwrap(), identity.key.to_str().unwrap());
    let postgres = testkit::private_postgres_with(&[
        ("ssl", "on"),
        ("ssl_cert_file", cert),
        ("ssl_key_file", key),
        ("pg_hba", "hostssl all all 127.0.0.1/32 scram-sha-256\n"),
    ])
    .await;
    assert_eq!(postgres.psql("postgres", "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()").await, "t");
}

#[tokio::test]
async fn pgbouncer_passes_databases_on() {
    let postgres = testkit::postgres().await;
    let database = postgres.fresh_database_name().await;
    let pooler = testkit::pgbouncer(&postgres, testkit::PoolMode::Transaction).await;
    let url = pooler.url_of(&database);
    let output = std::process::Command::new(testkit::on_path("psql").unwrap())
        .args([&url, "-Atc", "SELECT current_database()"])
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), database, "{output:?}");
}

#[tokio::test]
async fn nats_has_jetstream() {
    let nats = testkit::nats().await;
    let jetstream = format!("http://127.0.0.1:{}/jsz", nats.monitor_port());
    let page: serde_json::Value = reqwest::get(jetstream).await.unwrap().json().await.unwrap();
    assert!(page["config"]["store_dir"].is_string(), "{page}");
    let private = testkit::private_nats().await;
    assert_ne!(private.port(), nats.port());
    private.kill9().await;
    private.start().await;
}

#[tokio::test]
async fn rabbitmq_gives_each_test_a_virtual_host() {
    let rabbitmq = testkit::rabbitmq().await;
    let vhost = rabbitmq.fresh_vhost_name().await;
    rabbitmq.api("PUT", &format!("/queues/{vhost}/q"), Some(serde_json::json!({"durable": true}))).await;
    let queues = rabbitmq.api("GET", &format!("/queues/{vhost}"), None).await;
    assert_eq!(queues.as_array().unwrap().len(), 1, "{queues}");
}

#[tokio::test]
async fn each_test_has_a_database_on_mysql() {
    let server = testkit::mysql().await;
    let (one, two) = (server.fresh_database_name().await, server.fresh_database_name().await);
    server.sql(&one, "CREATE TABLE t (n INT, s TEXT); INSERT INTO t VALUES (7, 'x')").await;
    assert_eq!(server.sql(&one, "SELECT n, s FROM t").await, "7|x");
    let error = server.try_sql(&two, "SELECT n FROM t").await.unwrap_err();
    assert!(format!("{error:#}").contains("doesn't exist"), "{error:#}");
}

#[tokio::test]
async fn data_survives_kill_and_stop_on_private_mysql() {
    let server = testkit::private_mysql().await;
    let database = server.fresh_database_name().await;
    server.sql(&database, "CREATE TABLE t (n INT); INSERT INTO t VALUES (7)").await;
    assert_eq!(server.sql(&database, "SELECT @@innodb_doublewrite").await, "ON", "a kill can tear a page");
    server.kill9().await;
    assert!(server.try_sql(&database, "SELECT 1").await.is_err());
    server.start().await;
    assert_eq!(server.sql(&database, "SELECT n FROM t").await, "7");
    server.stop().await;
    server.start().await;
    assert_eq!(server.sql(&database, "SELECT n FROM t").await, "7");
}

#[tokio::test]
#[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
async fn sqlserver_gives_each_test_a_database() {
    let server = testkit::sqlserver().await;
    let (one, two) = (server.fresh_database_name().await, server.fresh_database_name().await);
    server.sql(&one, "CREATE TABLE t (n INT, s NVARCHAR(10)); INSERT INTO t VALUES (7, N'x')").await;
    assert_eq!(server.sql(&one, "SELECT n, s FROM t").await, "7|x");
    assert!(server.try_sql(&two, "SELECT n FROM t".to_owned()).await.is_err());
}
