//! Endpoints whose URLs and secrets come from strangers. Every name and address here leads to loopback.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use queuebox_core::{
    Class,
    ports::{
        Destination as _,
        endpoints::{Endpoint, Topics},
    },
    signature::Signatures,
};
use queuebox_http::{
    HttpDestination, HttpDestinationConfig, Resolve,
    destination::{Proxy, Target},
};

use crate::peer::{Receiver, answer, delivery};

const SECRET: &str = "whsec_c2lnbmluZy1rZXk=";

/// Counts its lookups.
#[derive(Default)]
struct Loopback(AtomicUsize);

#[async_trait::async_trait]
impl Resolve for Loopback {
    async fn resolve(&self, host: &str, port: u16) -> std::io::Result<Vec<SocketAddr>> {
        self.0.fetch_add(1, SeqCst);
        match host {
            "unknown.test" => Err(std::io::Error::other("no such name")),
            _ if host.ends_with("hangs.test") => std::future::pending().await,
            _ => Ok(vec![([127, 0, 0, 1], port).into()]),
        }
    }
}

fn customers(allows_http: bool, change: impl FnOnce(&mut HttpDestinationConfig)) -> HttpDestination {
    let mut config = HttpDestinationConfig::new(Target::Customers { allows_http, signatures: Signatures::STANDARD });
    config.resolver = Arc::new(Loopback::default());
    change(&mut config);
    HttpDestination::new(config).unwrap()
}

fn endpoint(url: &str) -> Endpoint {
    let (id, tenant, url, secret) = ("1".to_owned(), "a".to_owned(), url.to_owned(), SECRET.to_owned());
    Endpoint { id, tenant, url, secret, previous_secret: None, headers: None, topics: Topics::All, disabled_for: None }
}

#[tokio::test]
async fn only_https_and_public_addresses_are_connected_to() {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let destination = customers(false, |config| config.block_private_addresses = true);
    for (origin, code) in [
        ("https://public.test", "private_address"),
        ("https://127.0.0.1", "private_address"),
        ("https://2130706433", "private_address"),
        ("https://[::ffff:127.0.0.1]", "private_address"),
        ("https://unknown.test", "resolve"),
        ("http://public.test", "endpoint_url"),
        ("ftp://public.test", "endpoint_url"),
        ("https://user:canary@public.test", "private_address"),
        ("", "endpoint_url"),
    ] {
        let row = endpoint(&format!("{origin}:{}/canary", receiver.address.port()));
        let fault = destination.publish_to(&row, delivery()).await.unwrap_err();
        assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Transient, code), "{origin}: {fault}");
        assert!(!fault.whole().contains("canary") && !fault.whole().contains("127."), "{fault}");
    }
    assert_eq!(receiver.connections(), 0);
}

#[tokio::test]
async fn errors_show_neither_path_nor_secret() {
    let echo = answer(302, &[("Location", "/canary/next")], &format!("no page /canary?q=sparrow for {SECRET}"));
    let (receiver, destination) = (Receiver::start(vec![echo]).await, customers(true, |_| {}));
    let row = endpoint(&format!("http://{}/canary?q=sparrow", receiver.address));
    for (secret, previous, expected) in [
        (SECRET, None, "no page"),
        ("canary!", None, "base64"),
        ("", None, "base64"),
        (SECRET, Some("canary!"), "previous_secret"),
    ] {
        let row = Endpoint { secret: secret.to_owned(), previous_secret: previous.map(str::to_owned), ..row.clone() };
        let detail = destination.publish_to(&row, delivery()).await.unwrap_err().whole().to_owned();
        assert!(
            detail.contains(expected) && !["canary", "sparrow", "c2ln"].iter().any(|it| detail.contains(it)),
            "{detail}"
        );
    }
    assert_eq!(receiver.seen().len(), 1);
}

#[tokio::test]
async fn endpoints_of_one_host_share_a_connection_but_no_path() {
    let (receiver, destination) = (Receiver::start(vec![answer(202, &[], ""); 2]).await, customers(true, |_| {}));
    for path in ["a", "b"] {
        let row = endpoint(&format!("http://shared.test:{}/{path}", receiver.address.port()));
        assert_eq!(destination.publish_to(&row, delivery()).await, Ok(202));
    }
    assert_eq!((receiver.connections(), receiver.seen()[1].line.as_str()), (1, "POST /b HTTP/1.1"));
}

#[tokio::test(start_paused = true)]
async fn lookups_that_hang_are_bounded() {
    let resolver = Arc::new(Loopback::default());
    let destination = customers(true, |config| {
        (config.resolver, config.settings.timeout) = (resolver.clone(), Duration::from_secs(1))
    });
    for (names, lookups) in [(1, 1), (400, 256)] {
        for n in 0..400 {
            let row = endpoint(&format!("http://n{}.hangs.test/", n % names));
            assert_eq!(destination.publish_to(&row, delivery()).await.unwrap_err().class, Class::Transient);
        }
        assert_eq!(resolver.0.load(SeqCst), lookups);
    }
}

#[tokio::test]
async fn a_refused_login_at_the_proxy_is_ours_and_customers_never_see_its_address() {
    for (status, class) in [(407, Class::NotConnected), (502, Class::Transient)] {
        let proxy = Receiver::start(vec![answer(status, &[], "")]).await;
        let url = format!("http://{}", proxy.address).parse().unwrap();
        let destination = customers(false, |config| config.proxy = Some(Proxy { url, login: None }));
        let fault = destination.publish_to(&endpoint("https://public.test/"), delivery()).await.unwrap_err();
        assert_eq!((fault.class, fault.whole().contains("127.")), (class, status == 407), "{fault}");
    }
}

#[tokio::test]
async fn own_headers_and_logins_stay_with_their_endpoint_and_out_of_errors() {
    let receiver = Receiver::start(vec![answer(401, &[], "no canary-1, canary@2 or Aladdin"); 2]).await;
    let destination = customers(true, |config| config.headers = vec![("X-Team".to_owned(), "ours".to_owned())]);
    let plain = endpoint(&format!("http://{}/", receiver.address));
    let with = |headers: &str| Endpoint {
        headers: Some(headers.to_owned()),
        ..endpoint(&format!("http://Aladdin:canary%402@{}/", receiver.address))
    };
    let ours = [
        "Host",
        "Content-Length",
        "Transfer-Encoding",
        "Proxy-Authorization",
        "Webhook-Signature",
        "X-Topic",
        "X-Team",
    ];
    let row = with(&format!(r#"{{"X-Own": "Word canary-1", "{}": "77"}}"#, ours.join(r#"": "77", ""#)));
    let detail = destination.publish_to(&row, delivery()).await.unwrap_err().whole().to_owned();
    assert!(detail.contains("401") && !detail.contains("canary") && !detail.contains("Aladdin"), "{detail}");
    destination.publish_to(&plain, delivery()).await.unwrap_err();
    let seen = receiver.seen();
    assert_eq!(seen[0].header("Authorization"), Some("Basic QWxhZGRpbjpjYW5hcnlAMg=="));
    assert_eq!(seen[0].header("X-Own"), Some("Word canary-1"));
    assert!(seen[0].headers.iter().all(|(_, value)| value != "77"), "{:?}", seen[0].headers);
    assert_eq!((seen[1].header("Authorization"), seen[1].header("X-Own")), (None, None));

    for headers in ["canary", r#"["canary"]"#, r#"{"a: canary": ""}"#, r#"{"a": "canary\r\nb: c"}"#] {
        let fault = destination.publish_to(&with(headers), delivery()).await.unwrap_err();
        assert_eq!(
            (fault.class, &*fault.code.name(), fault.whole().contains("canary")),
            (Class::Transient, "endpoint_headers", false)
        );
    }
}
