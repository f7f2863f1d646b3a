//! Behind PgBouncer, notifications would pile up in other clients.

use std::{
    env,
    fs::{self, Permissions},
    os::unix::fs::{MetadataExt, PermissionsExt},
    process::{Child, Command},
};

use queuebox_inbox::InboxDatabase;
use queuebox_inbox_contract::Backend;
use sqlx::{PgPool, postgres::PgConnectOptions};

use crate::database::eventually;

struct PgBouncer(Child);

impl Drop for PgBouncer {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[tokio::test]
async fn a_worker_does_not_listen_behind_pgbouncer() {
    // It either refuses the startup parameter `options`, or drops it.
    for ignored in ["extra_float_digits", "extra_float_digits,options"] {
        // It doesn't run as root, and another user may not reach TMPDIR.
        let directory = tempfile::tempdir_in("/tmp").unwrap();
        let path = directory.path();
        let is_root = path.metadata().unwrap().uid() == 0;
        if is_root {
            fs::set_permissions(path, Permissions::from_mode(0o777)).unwrap();
        }
        let [port, user, password] = ["PGPORT", "PGUSER", "PGPASSWORD"].map(|name| env::var(name).unwrap());
        let settings = format!(
            "[databases]\npostgres = host=127.0.0.1 port={port} user={user} password={password}\n\
             [pgbouncer]\nunix_socket_dir = {}\nauth_type = any\npool_mode = transaction\n\
             ignore_startup_parameters = {ignored}\n{}",
            path.display(),
            if is_root { "user = nobody\n" } else { "" }
        );
        fs::write(path.join("settings"), settings).unwrap();
        let _running = PgBouncer(Command::new("pgbouncer").arg(path.join("settings")).spawn().unwrap());
        let pool = PgPool::connect_lazy_with(PgConnectOptions::new().socket(path).port(6432).database("postgres"));
        eventually("PgBouncer responds", async || pool.run("SELECT 1").await.is_ok()).await;

        pool.listen("orders", &|| panic!("it listens")).await.unwrap();
    }
}
