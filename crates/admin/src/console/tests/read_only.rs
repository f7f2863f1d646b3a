use std::sync::Arc;

use axum::http::{Request, StatusCode};
use queuebox_core::message::State;

use super::{SECRET, closed, cookie, form, send};
use crate::{
    ConsoleAccess, Role,
    memory::{id, outbox_row},
};

#[tokio::test]
async fn a_read_only_session_sees_no_button_and_can_send_no_form() {
    let mut world = closed();
    let secrets = vec![(SECRET.to_owned(), Role::Admin), ("support".to_owned(), Role::ReadOnly)];
    world.parts.console = ConsoleAccess::Login(Arc::new(move || secrets.clone()));
    world.add([outbox_row(1, State::Dead, "a"), outbox_row(2, State::Pending, "a")]);
    let login = send(&world, form("/console/login"), "secret=support&back=/console").await.1;
    let cookies = format!("{}; queuebox-form={}", cookie(&login, "queuebox-session"), id(9));
    let [dead, retrying] = [1, 2].map(|number| format!("/messages/outbox/{}", id(number)));

    for path in ["", "/messages", "/messages?state=retrying", "/dead-letters", &dead, &retrying] {
        let (status, _, page) =
            send(&world, Request::get(format!("/console{path}")).header("cookie", &cookies), "").await;
        let main = page.split_once("<main").unwrap().1;
        assert_eq!(status, StatusCode::OK, "{path}");
        assert!(["method=\"post\"", "checkbox", "…</a>"].iter().all(|it| !main.contains(it)), "{path}: {main}");
    }
    let of_message = ["correct", "try-now", "give-up"].map(|verb| format!("{retrying}/{verb}"));
    let others = ["/dead-letters/replay", "/destinations/hook/pause", "/ticked", "/endpoint", "/cancel", "/erase"];
    for path in of_message.iter().map(String::as_str).chain(others) {
        let request = form(&format!("/console{path}")).header("cookie", &cookies);
        let (status, _, page) = send(&world, request, &format!("token={}&table=outbox&ids={}", id(9), id(1))).await;
        assert!(status == StatusCode::FORBIDDEN && page.contains("read-only"), "{path}: {page}");
    }
    assert_eq!(world.memory.states(), [State::Dead, State::Pending]);
    assert!(send(&world, form("/console/logout").header("cookie", &cookies), "").await.0.is_redirection());
}
