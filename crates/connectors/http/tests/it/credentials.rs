//! Credentials and signatures of what is sent (contract 10.2).

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use http::{HeaderMap, HeaderName, HeaderValue};
use queuebox_core::{
    Class, SecretError, ports::Destination as _, senders, settings::ClientAuthentication, signature::Signatures,
};
use queuebox_http::{
    Authenticator, HttpDestination, InboundAuth, Secret, TlsFiles,
    destination::{OAuth2, OutboundAuth, Signing},
};

use crate::{
    inbound_auth::{FIVE_MINUTES, plain, signed_by, timed},
    peer::{Receiver, Seen, answer, destination, listen, publish},
    tls::{Authority, TlsReceiver, der},
};

/// A secret that a test changes.
fn changing(value: &str) -> (Secret, Arc<Mutex<String>>) {
    let value = Arc::new(Mutex::new(value.to_owned()));
    let shared = value.clone();
    (Secret::from_fn(move || Ok(shared.lock().unwrap().as_str().into())), value)
}

async fn authorization(auth: OutboundAuth) -> Option<String> {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    publish(&destination(&receiver.url(), |config| config.auth = Some(auth))).await.unwrap();
    receiver.seen()[0].header("Authorization").map(str::to_owned)
}

/// If our own secret is missing, the message uses up no attempt: the destination is held until its probe can read the
/// secret.
#[tokio::test]
async fn a_missing_secret_is_no_attempt() {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let found = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let secret = || {
        let found = found.clone();
        Secret::from_fn(move || match found.load(std::sync::atomic::Ordering::SeqCst) {
            true => Ok("c2VjcmV0".into()),
            false => {
                Err(SecretError { reference: "env TOKEN".to_owned(), reason: "the variable is not set".to_owned() })
            }
        })
    };
    let destinations = that_need(secret, &receiver);
    for destination in &destinations {
        for fault in [publish(destination).await.unwrap_err(), destination.probe().await.unwrap_err()] {
            assert_eq!((fault.class, fault.code.name().as_ref()), (Class::NotConnected, "secret"), "{fault}");
            assert!(fault.detail.contains("env TOKEN"), "{fault}");
        }
    }
    assert!(receiver.seen().is_empty());
    found.store(true, std::sync::atomic::Ordering::SeqCst);
    for destination in &destinations[..2] {
        destination.probe().await.unwrap();
        publish(destination).await.unwrap();
    }
}

/// Three destinations: with the secret as credential, as signature and as certificate authority.
fn that_need(secret: impl Fn() -> Secret, receiver: &Receiver) -> [HttpDestination; 3] {
    [
        destination(&receiver.url(), |config| config.auth = Some(OutboundAuth::Bearer(secret()))),
        destination(&receiver.url(), |config| {
            config.signing =
                Some(Signing { signatures: Signatures::STANDARD.into(), secret: secret(), previous: None });
        }),
        destination(&receiver.url().replace("http://", "https://"), |config| {
            config.tls = TlsFiles { ca: Some(secret()), ..TlsFiles::default() }
        }),
    ]
}

#[tokio::test]
async fn unusable_secret_is_no_attempt() {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let secret = || Secret::fixed("canary 7731\n!");
    let destinations = that_need(secret, &receiver);
    for destination in &destinations {
        for fault in [publish(destination).await.unwrap_err(), destination.probe().await.unwrap_err()] {
            assert_eq!(fault.class, Class::NotConnected, "{fault}");
            assert!(!fault.detail.contains("canary"), "{fault}");
        }
    }
    assert!(receiver.seen().is_empty());
}

/// conformance 109
#[tokio::test]
async fn outbound_auth_and_signing() {
    let secret = Secret::fixed("open sesame");
    assert_eq!(authorization(OutboundAuth::Bearer(secret.clone())).await.as_deref(), Some("Bearer open sesame"));
    let basic = OutboundAuth::Basic { username: "Aladdin".to_owned(), password: secret.clone() };
    // The example of RFC 7617.
    assert_eq!(authorization(basic).await.as_deref(), Some("Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="));
    let own = OutboundAuth::Header { name: "authorization".to_owned(), value: secret };
    assert_eq!(authorization(own).await.as_deref(), Some("open sesame"));

    let text = "whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oD";
    let signing = Signing {
        signatures: Signatures::STANDARD.into(),
        secret: Secret::fixed(text),
        previous: Some(Secret::fixed("b2xk")),
    };
    let seen = signed(signing).await;
    assert_eq!(seen.header("webhook-id"), seen.header("X-Message-Id"));
    assert_eq!(seen.header("webhook-signature").unwrap().split(' ').count(), 2);
    for secret in [text, "b2xk"] {
        verify(signed_by(senders::standard_webhooks(FIVE_MINUTES).schemes, secret), &seen);
    }

    let of_senders = [
        senders::stripe(FIVE_MINUTES),
        senders::slack(FIVE_MINUTES),
        senders::paddle(FIVE_MINUTES),
        senders::shopify(),
    ];
    for scheme in of_senders.into_iter().flat_map(|it| it.schemes).chain([plain(), timed()]) {
        let signatures = Signatures { standard: None, hmac: vec![scheme.clone()] }.into();
        let seen =
            signed(Signing { signatures, secret: Secret::fixed("k"), previous: Some(Secret::fixed("old")) }).await;
        for secret in scheme.separator.map(|_| "old").into_iter().chain(["k"]) {
            verify(signed_by(vec![scheme.clone()], secret), &seen);
        }
    }
}

async fn signed(signing: Signing) -> Seen {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    publish(&destination(&receiver.url(), |config| config.signing = Some(signing))).await.unwrap();
    receiver.seen().remove(0)
}

fn verify(auth: InboundAuth, seen: &Seen) {
    let headers: HeaderMap = seen
        .headers
        .iter()
        .map(|(name, value)| (name.parse::<HeaderName>().unwrap(), value.parse::<HeaderValue>().unwrap()))
        .collect();
    Authenticator::new(auth).check(&headers, &seen.body, jiff::Timestamp::now()).unwrap();
}

/// conformance 108, outbound
#[tokio::test]
async fn a_changed_secret_counts_at_once() {
    let (secret, value) = changing("old");
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let destination = destination(&receiver.url(), |config| config.auth = Some(OutboundAuth::Bearer(secret)));
    publish(&destination).await.unwrap();
    *value.lock().unwrap() = "new".to_owned();
    publish(&destination).await.unwrap();
    let sent: Vec<_> = receiver.seen().iter().map(|seen| seen.header("Authorization").unwrap().to_owned()).collect();
    assert_eq!(sent, ["Bearer old", "Bearer new"]);
    assert_eq!(receiver.connections(), 1);
}

fn oauth2(endpoint: &Receiver) -> OAuth2 {
    OAuth2 {
        client_id: "client one".to_owned(),
        client_secret: Secret::fixed("canary-7731&"),
        is_assertion: false,
        client_authentication: ClientAuthentication::Form,
        token_url: format!("http://{}/token", endpoint.address).parse().unwrap(),
        scope: Some("orders:write".to_owned()),
        extra_params: [("audience".to_owned(), "https://receiver".to_owned())].into(),
    }
}

fn token(value: &str, rest: &str) -> String {
    answer(200, &[], &format!(r#"{{"access_token":"{value}","token_type":"Bearer"{rest}}}"#))
}

fn tokens_used(receiver: &Receiver) -> Vec<String> {
    receiver.seen().iter().map(|seen| seen.header("Authorization").unwrap().to_owned()).collect()
}

/// conformance 109
#[tokio::test]
async fn oauth2_tokens_are_cached_and_renewed() {
    let endpoint = Receiver::start(vec![token("one", r#","expires_in":"90""#), token("two", "")]).await;
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let same = |config: &mut queuebox_http::HttpDestinationConfig| {
        config.auth = Some(OutboundAuth::OAuth2(oauth2(&endpoint)));
    };
    let (first, second) = (destination(&receiver.url(), same), destination(&receiver.url(), same));
    let (a, b, c) = tokio::join!(publish(&first), publish(&second), publish(&first));
    assert_eq!((a, b, c), (Ok(()), Ok(()), Ok(())));
    let [request] = endpoint.seen().try_into().expect("one token for all");
    assert_eq!(request.header("Content-Type"), Some("application/x-www-form-urlencoded"));
    assert_eq!(
        String::from_utf8(request.body).unwrap(),
        "grant_type=client_credentials&client_id=client+one&client_secret=canary-7731%26&scope=orders%3Awrite\
         &audience=https%3A%2F%2Freceiver"
    );
    skip(20).await;
    publish(&first).await.unwrap();
    assert_eq!((tokens_used(&receiver), endpoint.seen().len()), (vec!["Bearer one".to_owned(); 4], 1));
    skip(26).await;
    let renewed = async {
        while tokens_used(&receiver).last().unwrap() != "Bearer two" {
            publish(&first).await.unwrap();
        }
    };
    tokio::time::timeout(Duration::from_secs(13), renewed).await.unwrap();
    assert_eq!(endpoint.seen().len(), 2);
}

#[tokio::test]
async fn oauth2_token_without_time_left_is_used_only_if_the_provider_always_says_so() {
    let endpoint = Receiver::start(["ended", "one", "two"].map(|it| token(it, r#","expires_in":0"#)).to_vec()).await;
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let destination = destination(&receiver.url(), |config| {
        config.auth = Some(OutboundAuth::OAuth2(oauth2(&endpoint)));
        config.tokens = Default::default();
    });
    for seconds in [200, 10, 0] {
        publish(&destination).await.unwrap();
        skip(seconds).await;
    }
    assert_eq!(tokens_used(&receiver), ["Bearer one", "Bearer two", "Bearer two"]);
    assert_eq!(endpoint.seen().len(), 3);
}

async fn skip(seconds: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn oauth2_token_is_used_until_it_ends_if_its_renewal_fails() {
    let endpoint = Receiver::start(vec![token("one", ""), answer(503, &[], "")]).await;
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let destination = destination(&receiver.url(), |config| {
        (config.auth, config.tokens) = (Some(OutboundAuth::OAuth2(oauth2(&endpoint))), Default::default());
    });
    for seconds in [3_571, 0, 0, 0, 29] {
        publish(&destination).await.unwrap();
        skip(seconds).await;
    }
    assert!(endpoint.seen().len() <= 2, "not each message tries to renew it");
    assert_eq!(publish(&destination).await.unwrap_err().code.name(), "token");
    assert_eq!(tokens_used(&receiver), ["Bearer one"; 5]);
}

#[tokio::test]
async fn oauth2_with_basic_sends_the_client_in_the_header_only() {
    let endpoint = Receiver::start(vec![token("one", "")]).await;
    let grant = OAuth2 { client_authentication: ClientAuthentication::Basic, ..oauth2(&endpoint) };
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let destination = destination(&receiver.url(), |config| {
        (config.auth, config.tokens) = (Some(OutboundAuth::OAuth2(grant)), Default::default());
    });
    publish(&destination).await.unwrap();
    let [request] = endpoint.seen().try_into().unwrap();
    // client+one:canary-7731%26
    assert_eq!(request.header("Authorization"), Some("Basic Y2xpZW50K29uZTpjYW5hcnktNzczMSUyNg=="));
    assert_eq!(request.body, b"grant_type=client_credentials&scope=orders%3Awrite&audience=https%3A%2F%2Freceiver");
    assert_eq!(tokens_used(&receiver), ["Bearer one"]);
}

/// conformance 109
#[tokio::test]
async fn oauth2_a_401_drops_the_token_once() {
    let endpoint = Receiver::start(vec![token("one", ""), token("two", ""), token("three", "")]).await;
    let receiver = Receiver::start(vec![
        answer(401, &[], ""),
        answer(401, &[], ""),
        answer(401, &[], ""),
        answer(200, &[], ""),
        answer(401, &[], ""),
        answer(200, &[], ""),
    ])
    .await;
    let destination = destination(&receiver.url(), |config| {
        config.auth = Some(OutboundAuth::OAuth2(oauth2(&endpoint)));
    });
    // The first and the last message are sent again at once, with a new token.
    for is_delivered in [false, false, true, true] {
        assert_eq!(publish(&destination).await.is_ok(), is_delivered);
    }
    // The second token survives two refusals, since it was fetched after one. Once accepted it may be dropped again.
    let expected = ["one", "two", "two", "two", "two", "three"].map(|token| format!("Bearer {token}"));
    assert_eq!(tokens_used(&receiver), expected);
    assert_eq!(endpoint.seen().len(), 3);
}

#[tokio::test]
async fn oauth2_failing_endpoint_costs_no_attempt() {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let refusals = [
        (answer(400, &[], r#"{"error":"invalid_client","error_description":"canary-7731&"}"#), "invalid_client"),
        (
            answer(
                401,
                &[],
                r#"{"error":"e","error_codes":[700213],"error_description":"Bad credentials: no\r\nsubject"}"#,
            ),
            "(e [700213]): Bad credentials; no subject",
        ),
        (answer(500, &[], "canary-7731&"), "HTTP 500"),
        (answer(302, &[("Location", "http://127.0.0.1:9/")], ""), "HTTP 302"),
        (answer(200, &[], "no json canary-7731&"), "not JSON with an access_token"),
        (String::new(), "connection was lost"),
    ];
    for (refusal, words) in refusals {
        let endpoint = Receiver::start(vec![refusal]).await;
        let destination = destination(&receiver.url(), |config| {
            config.auth = Some(OutboundAuth::OAuth2(oauth2(&endpoint)));
        });
        let fault = publish(&destination).await.unwrap_err();
        assert_eq!((fault.class, fault.code.name().as_ref()), (Class::NotConnected, "token"));
        assert!(fault.detail.contains(words) && !fault.detail.contains("canary"), "{fault}");
    }
    let silent = listen(|stream| async move {
        std::future::pending::<()>().await;
        drop(stream);
    })
    .await;
    let token_url = format!("http://{silent}/").parse().unwrap();
    let endpoint = Receiver::start(vec![String::new()]).await;
    let slow = destination(&receiver.url(), |config| {
        config.settings.timeout = Duration::from_millis(200);
        config.auth = Some(OutboundAuth::OAuth2(OAuth2 { token_url, ..oauth2(&endpoint) }));
    });
    let fault = publish(&slow).await.unwrap_err();
    assert_eq!((fault.class, fault.code.name().as_ref()), (Class::NotConnected, "timeout"), "the message has not left");
    assert!(fault.detail.ends_with("while fetching the access token"), "{fault}");
    assert!(receiver.seen().is_empty(), "without a token nothing is sent");
}

#[tokio::test]
async fn oauth2_refusal_has_the_reason_and_no_part_of_the_secret() {
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let large = format!(r#"{{"access_token":"{}"}}"#, "a".repeat(70_000));
    let responses = [
        (
            401,
            r#"{"error":"e","error_description":"got Y2xpZW50K29uZTpjYW5hcnktNzczMSUyNg== here"}"#,
            "got [REDACTED] here",
        ),
        (401, r#"{"error":"e","error_description":"Bad credentials: canary-77... ended"}"#, "; [REDACTED] ended"),
        (401, r#"{"error":"Bad credentials: expired"}"#, "(Bad credentials; expired)"),
        (401, r#"{"error":"e","error_description":"Invalid client secret: expired"}"#, "secret; expired"),
        (401, r#"{"message":"unknown client"}"#, ": unknown client"),
        (401, r#"{"error":{"message":"unknown client"}}"#, ": unknown client"),
        (400, r#"{"errorSummary":"unknown client"}"#, ": unknown client"),
        (200, r#"{"error":"e","error_description":"unknown client"}"#, "(e): unknown client"),
        (200, r#"{"access_token":""}"#, "not JSON with an access_token"),
        (200, &large, "larger than 64 KiB"),
    ];
    let mut wrong = Vec::new();
    for (status, body, ending) in responses {
        let endpoint = Receiver::start(vec![answer(status, &[], body)]).await;
        let grant = OAuth2 { client_authentication: ClientAuthentication::Basic, ..oauth2(&endpoint) };
        let destination = destination(&receiver.url(), |config| config.auth = Some(OutboundAuth::OAuth2(grant)));
        let fault = publish(&destination).await.err();
        if !fault.as_ref().is_some_and(|it| it.class == Class::NotConnected && it.detail.ends_with(ending)) {
            wrong.push((ending, fault));
        }
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}

/// conformance 109
#[tokio::test]
async fn private_ca_and_client_certificate() {
    let (servers, clients) = (Authority::new(), Authority::new());
    let receiver = TlsReceiver::start(&servers.issue("localhost"), Some(&clients)).await;
    let identity = clients.issue("queuebox");
    let ca = Some(Secret::fixed(servers.pem()));
    let complete = TlsFiles {
        ca: ca.clone(),
        cert: Some(Secret::fixed(identity.cert.as_str())),
        key: Some(Secret::fixed(identity.key.as_str())),
    };
    publish(&destination(&receiver.url(), |config| config.tls = complete.clone())).await.unwrap();
    assert_eq!(*receiver.shown.lock().unwrap(), [Some(der(&identity.cert))]);

    let outcome =
        async |tls: TlsFiles, url: &str| publish(&destination(url, |config| config.tls = tls)).await.unwrap_err();
    let anonymous = destination(&receiver.url(), |config| config.tls.ca = ca);
    let refused = publish(&anonymous).await.unwrap_err();
    assert_eq!((refused.class, refused.code.name().as_ref()), (Class::NotConnected, "tls"), "{refused}");
    assert!(refused.detail.contains("CertificateRequired"), "{refused}");
    let unknown = outcome(TlsFiles { ca: None, ..complete.clone() }, &receiver.url()).await;
    assert_eq!((unknown.class, unknown.code.name().as_ref()), (Class::NotConnected, "tls"), "{unknown}");
    let other_name = outcome(complete.clone(), &format!("https://127.0.0.1:{}/", receiver.address.port())).await;
    assert_eq!(other_name.code.name(), "tls", "{other_name}");
    let half = outcome(TlsFiles { key: None, ..complete.clone() }, &receiver.url()).await;
    assert!(half.detail.contains("certFrom and keyFrom must be set together"), "{half}");
    let junk = TlsFiles { key: Some(Secret::fixed("canary-7731")), ..complete };
    let junk = outcome(junk, &receiver.url()).await;
    assert!(junk.detail.contains("tls.keyFrom") && !junk.detail.contains("canary"), "{junk}");
    assert_eq!(receiver.shown.lock().unwrap().len(), 1);
}

/// conformance 108, 109: files that change
#[tokio::test]
async fn certificates_are_read_anew() {
    let (old, new) = (Authority::new(), Authority::new());
    let receiver = TlsReceiver::start(&old.issue("localhost"), Some(&old)).await;
    let (first, second) = (old.issue("queuebox"), old.issue("queuebox"));
    let (ca, ca_value) = changing(&new.pem());
    let (cert, cert_value) = changing(&first.cert);
    let (key, key_value) = changing(&first.key);
    let tls = TlsFiles { ca: Some(ca), cert: Some(cert), key: Some(key) };
    let destination = destination(&receiver.url(), |config| config.tls = tls);
    publish(&destination).await.unwrap_err();
    *ca_value.lock().unwrap() = old.pem() + &new.pem();
    publish(&destination).await.unwrap();
    (*cert_value.lock().unwrap(), *key_value.lock().unwrap()) = (second.cert.clone(), second.key.clone());
    publish(&destination).await.unwrap();
    assert_eq!(*receiver.shown.lock().unwrap(), [Some(der(&first.cert)), Some(der(&second.cert))]);
}

#[tokio::test]
async fn expired_client_certificate_costs_no_attempt_until_it_is_renewed() {
    let authority = Authority::new();
    // Like nginx, this receiver completes the handshake whatever certificate the client has.
    let receiver = TlsReceiver::start(&authority.issue("localhost"), None).await;
    let (expired, renewed) = (authority.issue_until("queuebox", 2020), authority.issue("queuebox"));
    let (cert, cert_value) = changing(&expired.cert);
    let (key, key_value) = changing(&expired.key);
    let tls = TlsFiles { ca: Some(Secret::fixed(authority.pem())), cert: Some(cert), key: Some(key) };
    let destination = destination(&receiver.url(), |config| config.tls = tls);
    for fault in [publish(&destination).await.unwrap_err(), destination.probe().await.unwrap_err()] {
        assert_eq!((fault.class, fault.code.name().as_ref()), (Class::NotConnected, "tls"), "{fault}");
        assert!(fault.detail.contains("the client certificate expired at 2020-01-01T00:00:00Z"), "{fault}");
    }

    (*cert_value.lock().unwrap(), *key_value.lock().unwrap()) = (renewed.cert, renewed.key);
    publish(&destination).await.unwrap();
    assert_eq!(receiver.shown.lock().unwrap().len(), 1, "no request was sent with the expired certificate");
}

fn with_own_tokens(receiver: &Receiver, endpoint: &Receiver) -> HttpDestination {
    destination(&receiver.url(), |config| {
        (config.auth, config.tokens) = (Some(OutboundAuth::OAuth2(oauth2(endpoint))), Default::default());
    })
}

#[tokio::test]
async fn oauth2_a_403_that_a_new_token_does_not_cure_causes_fewer_and_fewer() {
    let endpoint = Receiver::start((0..9).map(|n| token(&n.to_string(), r#","expires_in":86400"#)).collect()).await;
    let [forbidden, ok] = [403, 200].map(|status| answer(status, &[], ""));
    let responses = [&forbidden, &forbidden, &ok, &forbidden].map(String::clone);
    let receiver = Receiver::start(responses.to_vec()).await;
    let destination = with_own_tokens(&receiver, &endpoint);
    for (seconds, tokens) in [(0, 2), (0, 2), (0, 2), (31, 3), (31, 3), (31, 4)] {
        skip(seconds).await;
        let _ = publish(&destination).await;
        assert_eq!(endpoint.seen().len(), tokens);
    }
    assert!(endpoint.seen()[0].header("User-Agent").unwrap().starts_with("queuebox/"));
}

#[tokio::test]
async fn oauth2_attempts_share_a_failure_and_honour_retry_after() {
    let responses = vec![answer(500, &[], ""), answer(429, &[("Retry-After", "60")], ""), token("one", "")];
    let (endpoint, receiver) = (Receiver::start(responses).await, Receiver::start(vec![answer(200, &[], "")]).await);
    let destination = with_own_tokens(&receiver, &endpoint);
    let (a, b, c) = tokio::join!(publish(&destination), publish(&destination), publish(&destination));
    assert!([a, b, c].into_iter().all(|it| it.unwrap_err().detail.contains("500")));
    for seconds in [0, 0, 50] {
        skip(seconds).await;
        assert!(publish(&destination).await.unwrap_err().detail.contains("429"));
    }
    assert_eq!(endpoint.seen().len(), 2);
    skip(11).await;
    publish(&destination).await.unwrap();
}

#[tokio::test]
async fn oauth2_destinations_with_different_secrets_share_no_token() {
    let endpoint = Receiver::start(vec![token("one", ""), answer(401, &[], "")]).await;
    let receiver = Receiver::start(vec![answer(200, &[], "")]).await;
    let [right, wrong] = ["right", "wrong"].map(|secret| {
        let grant = OAuth2 { client_secret: Secret::fixed(secret), ..oauth2(&endpoint) };
        destination(&receiver.url(), |config| config.auth = Some(OutboundAuth::OAuth2(grant)))
    });
    right.probe().await.unwrap();
    assert_eq!(wrong.probe().await.unwrap_err().code.name(), "token");
}
