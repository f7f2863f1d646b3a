//! Where and how a request goes: secret URLs and proxies.

use std::sync::{Arc, Mutex};

use queuebox_core::{Class, ports::Destination as _, settings::HttpMethod};
use queuebox_http::{
    HttpDestination, HttpDestinationConfig, Secret,
    destination::{Proxy, Target},
};
use tokio::{io::AsyncWriteExt, net::TcpStream};

use crate::{
    peer::{Receiver, answer, destination, listen, publish, read_request},
    tls::{Authority, TlsReceiver},
};

#[tokio::test]
async fn get_sends_no_body() {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    publish(&destination(&receiver.url(), |config| config.settings.method = HttpMethod::Get)).await.unwrap();
    let [request] = receiver.seen().try_into().unwrap();
    assert_eq!(request.line, "GET /hook HTTP/1.1");
    assert_eq!((request.header("Content-Type"), request.body.len()), (None, 0));
}

fn secret_destination(url: Secret, requires_https: bool) -> HttpDestination {
    HttpDestination::new(HttpDestinationConfig::new(Target::Secret { url, requires_https })).unwrap()
}

#[tokio::test]
async fn a_secret_url_is_followed_when_it_changes_and_never_shown() {
    let echo = "Cannot POST /hook/canary-7731 at 127.0.0.1 with sig canary 7732";
    let old = Receiver::start(vec![answer(404, &[], echo), answer(308, &[("Location", "x/")], "")]).await;
    let new = Receiver::start(vec![answer(200, &[], "")]).await;
    let url = Arc::new(Mutex::new(format!("{}/canary-7731?sig=canary%207732", old.url())));
    let shared = url.clone();
    let destination = secret_destination(Secret::from_fn(move || Ok(shared.lock().unwrap().as_str().into())), false);
    for status in ["HTTP 404 Not Found: Cannot POST", "HTTP 308 Permanent Redirect"] {
        let fault = publish(&destination).await.unwrap_err();
        assert!(fault.whole().starts_with(status), "{fault}");
        let shown = format!("{fault} {destination:?}");
        assert!(!shown.contains("canary") && !shown.contains("127.0.0.1"), "{shown}");
    }
    assert_eq!(old.seen()[0].line, "POST /hook/canary-7731?sig=canary%207732 HTTP/1.1");
    assert_eq!(old.connections(), 1);
    *url.lock().unwrap() = new.url();
    publish(&destination).await.unwrap();
    assert_eq!(new.seen()[0].header("Host"), Some(new.address.to_string().as_str()));
}

#[tokio::test]
async fn an_unusable_secret_url_is_no_attempt() {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let untrusted = TlsReceiver::start(&Authority::new().issue("localhost"), None).await;
    let address = receiver.address;
    for (url, requires_https, reason) in [
        ("canary-7731".to_owned(), false, "must be an absolute URL"),
        (format!("http://u:canary-7731@{address}/"), false, "use auth.basic"),
        (format!("http://{address}/canary-7731/{{{{ key }}}}"), false, "placeholders"),
        (format!("http://{address}/canary-7731"), true, "because tls is set"),
        (format!("{}canary-7731", untrusted.url()), true, "the TLS handshake with <urlFrom> failed"),
    ] {
        let destination = secret_destination(Secret::fixed(url), requires_https);
        for fault in [publish(&destination).await.unwrap_err(), destination.probe().await.unwrap_err()] {
            assert_eq!(fault.class, Class::NotConnected, "{fault}");
            assert!(fault.whole().contains(reason), "{fault}");
            assert!(!fault.whole().contains("canary") && !fault.whole().contains("localhost"), "{fault}");
        }
    }
    assert_eq!(receiver.connections(), 0);
}

fn proxy(address: std::net::SocketAddr, password: &str) -> Option<Proxy> {
    let login = Some(("Aladdin".to_owned(), Secret::fixed(password)));
    Some(Proxy { url: format!("http://{address}").parse().unwrap(), login })
}

/// The example of RFC 7617.
const LOGIN: &str = "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==";

#[tokio::test]
async fn http_goes_to_the_proxy_with_the_whole_url() {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let forwarder = Receiver::start(vec![answer(200, &[], ""), answer(407, &[], "not open sesame")]).await;
    let url = format!("{}?a=1", receiver.url());
    let proxied = destination(&url, |config| config.proxy = proxy(forwarder.address, "open sesame"));
    publish(&proxied).await.unwrap();
    let [request] = forwarder.seen().try_into().unwrap();
    assert_eq!(request.line, format!("POST {url} HTTP/1.1"));
    assert_eq!(request.header("Proxy-Authorization"), Some(LOGIN));
    assert_eq!(request.header("Host"), Some(receiver.address.to_string().as_str()));
    let fault = publish(&proxied).await.unwrap_err();
    assert!(fault.code.name() == "http_407" && !fault.whole().contains("sesame"), "{fault}");

    let blocked = destination(&url, |config| {
        (config.proxy, config.block_private_addresses) = (proxy(forwarder.address, "open sesame"), true);
    });
    assert_eq!(publish(&blocked).await.unwrap_err().code.name(), "private_address");
    assert_eq!((forwarder.connections(), receiver.connections()), (1, 0));
}

#[tokio::test]
async fn https_goes_through_a_tunnel() {
    let authority = Authority::new();
    let receiver = TlsReceiver::start(&authority.issue("localhost"), None).await;
    let (behind, lines) = (receiver.address, Arc::new(Mutex::new(Vec::new())));
    let log = lines.clone();
    let address = listen(move |mut stream| {
        let log = log.clone();
        async move {
            let request = read_request(&mut stream).await.unwrap();
            if request.header("Proxy-Authorization") != Some(LOGIN) {
                return stream.write_all(answer(407, &[], "").as_bytes()).await.unwrap();
            }
            log.lock().unwrap().push(request.line);
            let mut server = TcpStream::connect(behind).await.unwrap();
            stream.write_all(b"HTTP/1.0 200 Connection established\r\n\r\n").await.unwrap();
            let _ = tokio::io::copy_bidirectional(&mut stream, &mut server).await;
        }
    })
    .await;
    let with = |password: &str| {
        destination(&receiver.url(), |config| {
            (config.proxy, config.tls.ca) = (proxy(address, password), Some(Secret::fixed(authority.pem())));
        })
    };
    let fault = publish(&with("wrong")).await.unwrap_err();
    assert_eq!((fault.class, fault.code.name().as_ref()), (Class::NotConnected, "proxy"));
    assert!(fault.whole().contains("HTTP 407"), "{fault}");
    publish(&with("open sesame")).await.unwrap();
    assert_eq!(*lines.lock().unwrap(), [format!("CONNECT localhost:{} HTTP/1.1", behind.port())]);
    assert_eq!(receiver.shown.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn only_the_status_of_a_proxy_decides_about_its_tunnel() {
    let authority = Authority::new();
    let receiver = TlsReceiver::start(&authority.issue("localhost"), None).await;
    let many_headers = format!("HTTP/1.1 200 OK\r\n{}\r\n", format!("Via: {}\r\n", "a".repeat(100)).repeat(200));
    for (response, error) in [
        ("HTTP/1.1 204 No Content\r\n\r\n", None),
        ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\nConnection: close\r\n\r\n", None),
        ("HTTP/1.1 200 OK\r\nProxy agent : x\r\nVia: a\r\n b\r\n\r\n", None),
        (&many_headers, None),
        ("HTTP/1.0 502 Bad Gateway\r\n\r\n", Some("HTTP 502")),
        ("HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno", Some("HTTP 403")),
        ("SSH-2.0-OpenSSH\r\n\r\n", Some("invalid HTTP")),
    ] {
        let (behind, response) = (receiver.address, Arc::<str>::from(response));
        let address = listen(move |mut stream| {
            let response = response.clone();
            async move {
                read_request(&mut stream).await.unwrap();
                let mut server = TcpStream::connect(behind).await.unwrap();
                stream.write_all(response.as_bytes()).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut stream, &mut server).await;
            }
        })
        .await;
        let through_proxy = destination(&receiver.url(), |config| {
            (config.proxy, config.tls.ca) = (proxy(address, "any"), Some(Secret::fixed(authority.pem())));
        });
        match (publish(&through_proxy).await, error) {
            (Ok(()), None) => {}
            (Err(fault), Some(error)) => assert!(fault.whole().contains(error), "{fault}"),
            (result, _) => panic!("{result:?}, expected {error:?}"),
        }
    }
}
