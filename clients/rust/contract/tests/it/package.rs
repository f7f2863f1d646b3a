use std::{env, fs, path::Path, process::Command};

use crate::database::postgresql;

/// The first block of this language.
fn block(page: &Path, language: &str) -> String {
    let page = fs::read_to_string(page).unwrap();
    let (_, block) = page.split_once(&format!("```{language}\n")).unwrap();
    block.split_once("```").unwrap().0.to_owned()
}

#[tokio::test]
async fn contract_17_the_examples_run_with_the_packed_crate() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let project = tempfile::tempdir().unwrap();
    let project = project.path();
    let run = |directory: &Path, script: &str| {
        let mut command = Command::new("sh");
        command.args(["-euc", script]).current_dir(directory).env("PROJECT", project);
        command.env("VERSION", env!("CARGO_PKG_VERSION"));
        // Kept for the next run. What is needed was downloaded to build this test.
        command.env("CARGO_TARGET_DIR", env!("CARGO_TARGET_TMPDIR")).env("CARGO_NET_OFFLINE", "true");
        let output = command.output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        assert!(output.status.success(), "{script}\n{}", String::from_utf8_lossy(&text));
    };

    run(
        &root,
        "cargo package --quiet -p queuebox-inbox --no-verify --allow-dirty
         mkdir -p $PROJECT/queuebox/clients/rust
         # With the times of the archive, cargo would keep the library of an earlier run.
         tar -xmzf $CARGO_TARGET_DIR/package/queuebox-inbox-$VERSION.crate -C $PROJECT/queuebox/clients/rust --strip-components=1
         cp Cargo.lock $PROJECT
         cargo init --quiet --name example $PROJECT
         echo '[workspace]' >>$PROJECT/Cargo.toml",
    );
    let readme = root.join("clients/rust/README.md");
    run(project, &block(&readme, "sh"));
    fs::write(project.join("src/main.rs"), block(&readme, "rust,no_run")).unwrap();
    run(project, "cargo add --quiet anyhow axum; mkdir src/bin");
    fs::write(project.join("src/bin/server.rs"), block(&readme, "rust,ignore")).unwrap();
    let guide = block(&root.join("docs/guide/consume.md"), "rust");
    let guide = format!(
        "use queuebox_inbox::*;
         #[derive(serde::Deserialize)] struct Payload {{ order: i64 }}
         pub async fn guide(pool: sqlx::PgPool) -> Result<(), InvalidOption> {{ {guide} Ok(()) }}"
    );
    fs::write(project.join("src/lib.rs"), guide).unwrap();
    run(project, "nice cargo build --quiet; nice cargo test --quiet --workspace --doc");

    let database = postgresql().await;
    database.run("CREATE TABLE shipments (order_id BIGINT)").await;
    database
        .run(
            r#"INSERT INTO inbox (source, idempotency_key, payload, consumption) VALUES ('orders', 'k', '{"order": 7}', 'pull')"#,
        )
        .await;
    let example = Path::new(env!("CARGO_TARGET_TMPDIR")).join("debug/example");
    let mut worker = Command::new(example).env("PGDATABASE", &database.address).spawn().unwrap();
    database.settled("processed").await;
    run(project, &format!("kill -TERM {}", worker.id()));
    assert!(worker.wait().unwrap().success());
    assert_eq!(database.text("SELECT CAST(order_id AS text) FROM shipments").await, "7");
}
