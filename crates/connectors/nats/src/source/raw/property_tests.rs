//! Generated headers, judged by the client library. A message that it cannot parse blocks its durable until
//! [`parse_headers`] finds a problem in it, and one that it can parse must not become a dead letter.

use futures::StreamExt;
use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

use super::parse_headers;

async fn read_until_line(socket: &mut BufReader<TcpStream>, start: &str) {
    let mut lines = socket.lines();
    while !lines.next_line().await.unwrap().unwrap().starts_with(start) {}
}

/// The headers that the library makes of `block`, or `None` if it gives up its connection.
async fn parsed_by_library(block: &[u8]) -> Option<Vec<(String, String)>> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let greet = async {
        let mut socket = BufReader::new(listener.accept().await.unwrap().0);
        socket.write_all(b"INFO {\"headers\":true,\"max_payload\":1048576}\r\n").await.unwrap();
        read_until_line(&mut socket, "PING").await;
        socket.write_all(b"PONG\r\n").await.unwrap();
        socket
    };
    let (client, mut socket) = tokio::join!(async_nats::connect(listener.local_addr().unwrap().to_string()), greet);
    let client = client.unwrap();
    let mut messages = client.subscribe("a").await.unwrap();
    read_until_line(&mut socket, "SUB").await;
    let start = format!("HMSG a 1 {0} {0}\r\n", block.len());
    socket.write_all(&[start.as_bytes(), block, b"\r\n"].concat()).await.unwrap();
    let message = tokio::select! {
        message = messages.next() => message?,
        _ = listener.accept() => return None,
    };
    let map = message.headers.unwrap_or_default();
    let pairs = map.iter().flat_map(|(name, values)| values.iter().map(|value| (name.to_string(), value.to_string())));
    Some(pairs.collect())
}

fn assert_agreement(lines: &[u8]) {
    let block = [b"NATS/1.0\r\n", lines, b"\r\n\r\n"].concat();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut by_library = runtime.block_on(parsed_by_library(&block));
    let (mut headers, problem) = parse_headers(&block);
    assert!(headers.iter().all(|(_, value)| !value.contains(['\r', '\n'])), "a value cannot be sent on: {headers:?}");
    // The library keeps only the order of the values of one name.
    for headers in by_library.iter_mut().chain([&mut headers]) {
        headers.sort_by_key(|(name, _)| name.clone());
    }
    assert_eq!(problem.is_none().then_some(headers), by_library, "{}: {problem:?}", lines.escape_ascii());
}

fn line() -> impl Strategy<Value = Vec<u8>> {
    let odd: Vec<&[u8]> = vec![b":", b" ", b"\t", b"\r", b"\n", b"\x0b", b"\xfc", "\u{a0}".as_bytes(), b"a"];
    prop_oneof![
        4 => "[AB]: ?[a-cü: ]{0,4}".prop_map(String::into_bytes),
        1 => "[ \t\u{a0}][a-c: ]{0,3}".prop_map(String::into_bytes),
        2 => ("(A:)?", vec(select(odd), 0..4)).prop_map(|(name, parts)| [name.into_bytes(), parts.concat()].concat()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::with_cases(300)
    })]

    #[test]
    fn headers_are_read_or_rejected_as_by_the_client_library(lines in vec(line(), 0..4)) {
        assert_agreement(&lines.join(&b"\r\n"[..]));
    }
}

#[test]
fn odd_white_space_is_read_or_rejected_as_by_the_client_library() {
    for lines in ["A: 1\r2", " ", "A: 1\r\n\r\n 2", "A: 1\r\n\u{a0}2", "A: 1 \r\n 2", "A: \u{b}1", "A: 1\r\r\n 2"] {
        assert_agreement(lines.as_bytes());
    }
}
