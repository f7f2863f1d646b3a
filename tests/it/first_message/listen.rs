//! `queuebox listen`.

use queuebox_testkit::{self as testkit, Process};

use crate::support::PATIENCE;

async fn listen(options: &[&str]) -> (Process, u16) {
    let port = testkit::free_port();
    let process = Process::queuebox(["listen", "--port", &port.to_string()]).args(options).separate();
    process.wait_output(&format!("Listening on http://127.0.0.1:{port}."), PATIENCE).await;
    (process, port)
}

fn post(port: u16, body: impl Into<reqwest::Body>) -> reqwest::RequestBuilder {
    reqwest::Client::new().post(format!("http://127.0.0.1:{port}/a?b=1")).body(body)
}

#[tokio::test]
async fn a_request_is_one_line_whatever_it_contains() {
    let (process, port) = listen(&[]).await;
    let body = [b"\x1b[2J\r\nPOST \xff\0\x7f", "\u{9b}\u{202e}ü".as_bytes()].concat();
    let response = post(port, body).header("x-topic", "a\tb").header("x-attempt", "0").send().await.unwrap();
    assert_eq!(response.status(), 200);
    let line = r"POST /a  a\tb  attempt 0  ->  200  \u001b[2J\r\nPOST \xff\u0000\u007f\u009b\u202eü";
    assert_eq!(process.stdout(), format!("{line}\n"));
    assert_eq!(post(port, "x".repeat(3 << 20)).send().await.unwrap().status(), 200);
    assert!(process.terminate(PATIENCE).await.success());
}

#[tokio::test]
async fn it_fails_as_often_as_it_is_told() {
    for (options, expected) in
        [(&["--status", "503", "--times", "2"][..], [503, 503, 200]), (&["--status=410"], [410; 3])]
    {
        let (process, port) = listen(&[options, &["--headers"]].concat()).await;
        for status in expected {
            assert_eq!(post(port, "{}").header("x-tenant", "acme").send().await.unwrap().status(), status);
        }
        assert_eq!(process.stdout().matches("\n    ?b=1\n").count(), 3, "{}", process.stdout());
        assert_eq!(process.stdout().matches("\n    x-tenant: acme\n").count(), 3, "{}", process.stdout());
    }
}

#[tokio::test]
async fn a_port_in_use_is_an_error() {
    let (_first, port) = listen(&[]).await;
    let (status, _, log) = Process::queuebox(["listen", "--port", &port.to_string()]).run(PATIENCE).await;
    assert!(status.code() == Some(1) && log.contains("--port"), "{log}");
}
