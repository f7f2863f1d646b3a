//! A statement of the lab that loses a deadlock runs again.

use std::time::Duration;

use queuebox_testkit::eventually;

use super::{mysql, postgres};

#[tokio::test]
async fn the_victim_takes_effect_once_on_mysql() {
    let database = mysql().await;
    let pool = &database.pool;
    database.execute("CREATE TABLE counters (id INT PRIMARY KEY, n INT DEFAULT 0)", &[]).await.unwrap();
    database.execute("INSERT INTO counters (id) VALUES (1), (2), (3), (4), (5), (6), (7), (8)", &[]).await.unwrap();
    let mut other = pool.begin().await.unwrap();
    // MySQL rolls back the transaction that has changed fewer rows, so this one wins.
    other.connection.run("UPDATE counters SET n = n + 10 WHERE id >= 2").await.unwrap();
    let winner = async {
        let held = "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED; SELECT 1 FROM counters WHERE id = 1 AND n = 1";
        let look = async || pool.rows(held, &[]).await.unwrap().pop();
        eventually("the victim holds the first row", Duration::from_secs(30), look).await;
        other.connection.run("UPDATE counters SET n = n + 10 WHERE id = 1").await.unwrap();
        other.commit().await.unwrap();
    };
    let (changed, ()) = tokio::join!(database.execute("UPDATE counters SET n = n + 1", &[]), winner);
    assert_eq!(changed.unwrap(), 8);
    assert_eq!(database.number("SELECT count(*) FROM counters WHERE n = 11").await.unwrap(), 8);
}

#[tokio::test]
async fn only_deadlocks_are_retried_and_not_forever_on_postgres() {
    let database = postgres().await;
    for (error, attempts) in [("deadlock_detected", 5), ("division_by_zero", 1)] {
        // A sequence keeps its value through a rollback.
        database.execute(&format!("CREATE SEQUENCE {error}"), &[]).await.unwrap();
        let failing = format!("DO $$ BEGIN PERFORM nextval('{error}'); RAISE {error}; END $$");
        assert!(database.execute(&failing, &[]).await.unwrap_err().to_string().contains(error));
        assert_eq!(database.number(&format!("SELECT last_value FROM {error}")).await.unwrap(), attempts);
    }
}
