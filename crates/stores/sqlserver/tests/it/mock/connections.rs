//! The way to the server: redirects, strict encryption, refused logins.

use queuebox_core::{Class, Fault, Secret, ports::schema::Schema};
use queuebox_sqlserver::{SqlServerConfig, SqlServerStore};
use queuebox_testkit::Authority;

use super::server::{Answer, Mock};

/// A server that takes only `encrypt=strict`, with a certificate for `name`.
fn strict(authority: &Authority, name: &str, login: Answer) -> Mock {
    let mut config = authority.server_config(&authority.issue(name, &format!("DNS:{name}"), 30));
    config.alpn_protocols = vec![b"tds/8.0".to_vec()];
    Mock::start_with(Some(config), login, |_| Answer::OK)
}

async fn ping(authority: &Authority, mock: &Mock, parameters: &str) -> Result<(), Fault> {
    let url = format!("sqlserver://u:canary-7731@localhost:{}/shop?{parameters}", mock.port);
    let mut config = SqlServerConfig::from_url(&url).unwrap();
    config.target.tls.ca = Some(Secret::fixed(authority.ca_pem()));
    SqlServerStore::open(config).unwrap().ping().await
}

#[tokio::test]
async fn strict_encryption_begins_with_the_handshake_and_verifies_the_server() {
    let authority = Authority::new();
    let mock = strict(&authority, "localhost", Answer::OK);
    let fault = ping(&Authority::new(), &mock, "encrypt=strict").await.unwrap_err();
    assert!(fault.detail.contains("tls.caFrom"), "{fault}");
    ping(&authority, &mock, "encrypt=true").await.unwrap_err();
    assert!(mock.logins().is_empty(), "the password must not be sent");
    ping(&authority, &mock, "encrypt=strict").await.unwrap();
}

#[tokio::test]
async fn the_certificate_may_have_the_name_that_the_url_gives() {
    let authority = Authority::new();
    let mock = strict(&authority, "db.example", Answer::OK);
    ping(&authority, &mock, "encrypt=strict").await.unwrap_err();
    ping(&authority, &mock, "encrypt=strict&hostNameInCertificate=db.example").await.unwrap();
}

/// As Azure SQL Database does it.
#[tokio::test]
async fn a_redirect_to_a_named_instance_is_followed() {
    let authority = Authority::new();
    let node = strict(&authority, "localhost", Answer::OK);
    let gateway = strict(&authority, "gateway.example", Answer::Redirect(r"localhost\b7f1".to_owned(), node.port));
    ping(&authority, &gateway, "encrypt=strict&hostNameInCertificate=gateway.example").await.unwrap();
    assert_eq!(node.logins(), [r"localhost\b7f1"], "the login names the instance");
}

/// The start of a worker waits for transient faults. A command does not: the name may just be wrong.
#[tokio::test]
async fn a_database_that_cannot_be_opened_may_come_back() {
    let mock = Mock::start_with(None, Answer::Error(4060), |_| Answer::OK);
    let fault = SqlServerStore::open(mock.config()).unwrap().check().await.unwrap_err();
    assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Transient, "database"), "{fault}");
    assert!(fault.detail.contains("CREATE DATABASE [shop]"), "{fault}");
    assert_eq!(mock.logins().len(), 1);
}

#[tokio::test]
async fn a_named_instance_as_host_is_refused() {
    let mock = Mock::start(|_| Answer::OK);
    let mut config = mock.config();
    config.target.host = r"127.0.0.1\SQLEXPRESS".to_owned();
    let fault = SqlServerStore::open(config).unwrap().ping().await.unwrap_err();
    assert_eq!(fault.class, Class::Misconfigured, "{fault}");
    assert!(fault.detail.contains("sqlserver.host") && fault.detail.contains("named instance"), "{fault}");
    assert!(mock.logins().is_empty());
}

#[tokio::test]
async fn a_session_beyond_the_limit_runs_no_statement() {
    let full = Answer::rows(vec![vec![super::server::text("full")]]);
    for (answer, is_admitted) in [(full, false), (Answer::OK, true), (Answer::Error(229), true)] {
        let mock = Mock::start(
            move |request| if request.sql.contains("queuebox session") { answer.clone() } else { Answer::OK },
        );
        let pinged = SqlServerStore::open(mock.config()).unwrap().ping().await;
        assert_eq!((pinged.is_ok(), mock.requests("Updateability").len()), (is_admitted, usize::from(is_admitted)));
        assert!(pinged.err().is_none_or(|fault| fault.class == Class::Transient && fault.detail.contains("standby")));
    }
}

#[tokio::test]
async fn only_a_refused_login_drops_the_token() {
    for (number, is_dropped) in [(18456, true), (911, false)] {
        let mock = Mock::start_with(None, Answer::Error(number), |_| Answer::OK);
        let (mut config, (report, refusals)) = (mock.config(), std::sync::mpsc::channel());
        config.target.password = Some(Secret::renewable(|| Ok("canary-7731".into()), move || _ = report.send(())));
        SqlServerStore::open(config).unwrap().ping().await.unwrap_err();
        assert_eq!(refusals.try_recv().is_ok(), is_dropped, "{number}");
    }
}
