//! Logins that need TLS.

use std::sync::Arc;

use queuebox_conformance::store::StoreHarness;
use queuebox_core::{Class, Secret, ports::schema::Schema};
use queuebox_mysql::{MysqlConfig, MysqlStore, TlsMode};
use queuebox_testkit::{Authority, private_mysql};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpListener,
};

use crate::harness::world;

/// `caching_sha2_password` works without TLS only while another login has filled the server's cache.
#[tokio::test]
async fn a_login_that_needs_tls_says_so_on_private_mysql() {
    let h = world(private_mysql().await).await.h;
    h.execute("CREATE USER plain IDENTIFIED BY 'canary-7731-plain'").await;
    h.execute("GRANT ALL ON *.* TO plain").await;
    let open = |mode, host: &str| {
        let mut config = h.config();
        (config.target.tls.mode, config.target.host) = (mode, host.to_owned());
        config.target.username = Secret::fixed("plain");
        config.target.password = Some(Secret::fixed("canary-7731-plain"));
        MysqlStore::open(config).unwrap()
    };
    for host in ["127.0.0.1", h.server.folder().join("data/socket").to_str().unwrap()] {
        let fault = open(TlsMode::Disable, host).check().await.unwrap_err();
        assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Misconfigured, "login"), "{fault}");
        assert!(fault.detail.contains("needs TLS") && !fault.detail.contains("keyFrom"), "{fault}");
    }
    assert_eq!(open(TlsMode::Prefer, "127.0.0.1").check().await.unwrap().notes, [""; 0]);
    let notes = open(TlsMode::Disable, "127.0.0.1").check().await.unwrap().notes;
    assert!(notes.len() == 1 && notes[0].contains("restart of the server"), "{notes:?}");
}

async fn send(to: &mut (impl AsyncWrite + Unpin), number: u8, packet: &[u8]) {
    let length = u32::try_from(packet.len()).unwrap().to_le_bytes();
    to.write_all(&[&length[..3], &[number], packet].concat()).await.unwrap();
    to.flush().await.unwrap();
}

async fn receive(from: &mut (impl AsyncRead + Unpin)) -> Option<Vec<u8>> {
    let mut packet = vec![0; (from.read_u32_le().await.ok()? & 0x00ff_ffff) as usize];
    from.read_exact(&mut packet).await.ok().map(|_| packet)
}

/// A server that asks for `mysql_clear_password`, as RDS does for a token. Returns what it got, and then refuses the login.
async fn ask_for_the_password(listener: &TcpListener) -> Option<Vec<u8>> {
    let (mut client, _) = listener.accept().await.unwrap();
    // Protocol 10 with all capabilities, TLS among them.
    let greeting: [&[u8]; 6] = [
        b"\x0a8.4.0\0\x01\0\0\0",
        b"12345678\0",
        b"\xff\xff\xff\x02\0\xff\xff\x15",
        &[0; 10],
        b"123456789012\0",
        b"caching_sha2_password\0",
    ];
    send(&mut client, 0, &greeting.concat()).await;
    receive(&mut client).await?;
    let authority = Authority::new();
    let tls = tokio_rustls::TlsAcceptor::from(Arc::new(authority.server_config(&authority.server())));
    let mut client = tls.accept(client).await.ok()?;
    receive(&mut client).await?;
    send(&mut client, 3, b"\xfemysql_clear_password\0").await;
    let password = receive(&mut client).await?;
    send(&mut client, 5, b"\xff\x15\x04#28000Access denied").await;
    Some(password)
}

#[tokio::test]
async fn a_token_is_sent_only_where_tls_is_required() {
    for (mode, expected) in [("REQUIRED", Some(b"token\0".to_vec())), ("PREFERRED", None)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("mysql://relay:token@{}/shop?ssl-mode={mode}", listener.local_addr().unwrap());
        let store = MysqlStore::open(MysqlConfig::from_url(&url).unwrap()).unwrap();
        let (password, checked) = tokio::join!(ask_for_the_password(&listener), store.check());
        assert_eq!(password, expected, "{mode}");
        let fault = checked.unwrap_err();
        assert_eq!(fault.detail.contains("tls.mode"), expected.is_none(), "{fault}");
    }
}

#[tokio::test]
async fn a_certificate_of_an_unknown_authority_is_refused_with_its_field() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("mysql://relay:token@{}/shop?sslaccept=strict", listener.local_addr().unwrap());
    let store = MysqlStore::open(MysqlConfig::from_url(&url).unwrap()).unwrap();
    let (password, checked) = tokio::join!(ask_for_the_password(&listener), store.check());
    let fault = checked.unwrap_err();
    assert!(password.is_none() && fault.detail.contains("mysql.tls.caFrom"), "{fault}");
}
