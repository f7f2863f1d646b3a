//! Access to the console and the admin API ends when it is taken away.

use queuebox_testkit::{CANARY, eventually};
use reqwest::{Client, Response, header, redirect};
use serde_json::json;

use crate::support::{Kind, PATIENCE, Worker, World};

fn browser() -> Client {
    Client::builder().no_proxy().redirect(redirect::Policy::none()).build().unwrap()
}

async fn submit(worker: &Worker, path: &str, cookie: &str, body: String) -> Response {
    let request = browser().post(worker.management_url(path)).header(header::COOKIE, cookie).body(body);
    let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
    request.header("sec-fetch-site", "same-origin").send().await.unwrap()
}

/// Returns the cookie of the session.
async fn log_in(worker: &Worker, token: &str) -> String {
    let response = submit(worker, "/console/login", "", format!("secret={token}&back=/console")).await;
    response.headers()[header::SET_COOKIE].to_str().unwrap().split(';').next().unwrap().to_owned()
}

async fn open(worker: &Worker, path: &str, cookie: &str) -> Response {
    browser().get(worker.management_url(path)).header(header::COOKIE, cookie).send().await.unwrap()
}

async fn wait_for_end(stream: Response) {
    assert_eq!(stream.status(), 200);
    tokio::time::timeout(PATIENCE, stream.bytes()).await.expect("the stream goes on").unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_out_and_a_new_token_end_access_at_every_worker_on_postgres() {
    let world = World::on(Kind::Postgres).await;
    let (file, token) = (world.folder().join("token"), format!("{CANARY}-first"));
    std::fs::write(&file, &token).unwrap();
    let world =
        world.relay(json!({ "admin": { "insecure": null, "auth": { "bearer": { "tokenFrom": { "file": file } } } } }));
    let (one, other) = (world.start().await, world.start().await);
    let leaving = log_in(&one, &token).await;
    let slot = |cookie: &str| cookie.split('.').nth(1).map(str::to_owned);
    let staying = eventually("a session in another slot", PATIENCE, || async {
        Some(log_in(&one, &token).await).filter(|cookie| slot(cookie) != slot(&leaving))
    })
    .await;
    let live = open(&other, "/console/live/events", &leaving).await;
    assert_eq!(submit(&one, "/console/logout", &leaving, String::new()).await.status(), 303);
    for worker in [&one, &other] {
        assert_eq!(open(worker, "/console", &leaving).await.status(), 401);
        assert_eq!(open(worker, "/console", &staying).await.status(), 200);
    }
    wait_for_end(live).await;

    let live = open(&other, "/console/live/events", &staying).await;
    let tail = browser().get(one.management_url("/admin/tail")).bearer_auth(&token).send().await.unwrap();
    std::fs::write(&file, format!("{CANARY}-second")).unwrap();
    tokio::join!(wait_for_end(live), wait_for_end(tail));
    assert_eq!(open(&other, "/console", &staying).await.status(), 401);
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signature_as_the_reference_makes_it_fits_only_its_own_request_on_sqlite() {
    let auth = json!({ "hmac": { "secretFrom": { "env": "ADMIN_SECRET" } } });
    let world = World::on(Kind::Sqlite).await.relay(json!({ "admin": { "insecure": null, "auth": auth } }));
    let world = world.env("ADMIN_SECRET", CANARY);
    let worker = world.start().await;
    let page = include_str!("../../../docs/reference/admin-api.md");
    let script = page.split_once("## Sign requests").unwrap().1.split("```").nth(1).unwrap().trim_start_matches("sh");
    let run = async |request: &str| {
        let script = script.replace("http://127.0.0.1:9090/admin/replay", &format!("-s --noproxy '*' {request}"));
        let mut shell = tokio::process::Command::new("sh");
        String::from_utf8(shell.args(["-c", &script]).env("ADMIN_SECRET", CANARY).output().await.unwrap().stdout)
            .unwrap()
    };
    assert_eq!(run(&worker.management_url("/admin/replay")).await, r#"{"moved":0}"#);
    for other in [
        worker.management_url("/admin/outbox/discard"),
        worker.management_url("/admin/replay?x"),
        format!("-X GET {}", worker.management_url("/admin/replay")),
    ] {
        let response = run(&other).await;
        assert!(response.contains("does not match") && response.contains("POST /admin/replay"), "{other}: {response}");
    }
    world.finish().await;
}
