//! The certificate of the server, against a small server of our own: it answers up to the login, and then hangs up.

use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread::JoinHandle,
};

use queuebox_core::{Class, Fault, Secret, ports::schema::Schema};
use queuebox_sqlserver::{SqlServerConfig, SqlServerStore, TlsMode};
use queuebox_testkit::{Authority, Identity};
use rustls::{ServerConfig, ServerConnection};

/// Type of the packets before the login, and of a login.
const PRELOGIN: u8 = 0x12;
const LOGIN: u8 = 0x10;

/// The protocol carries the handshake in packets of its own.
struct Packets(TcpStream);

impl Packets {
    fn next(&mut self) -> std::io::Result<Vec<u8>> {
        let mut head = [0; 8];
        self.0.read_exact(&mut head)?;
        let mut body = vec![0; usize::from(u16::from_be_bytes([head[2], head[3]])) - head.len()];
        self.0.read_exact(&mut body)?;
        Ok(body)
    }

    fn send(&mut self, kind: u8, body: &[u8]) -> std::io::Result<()> {
        let length = u16::try_from(body.len() + 8).unwrap().to_be_bytes();
        self.0.write_all(&[&[kind, 1, length[0], length[1], 0, 0, 1, 0], body].concat())
    }
}

/// Whether a login came, encrypted.
fn serve(tcp: TcpStream, config: Arc<ServerConfig>) -> std::io::Result<bool> {
    let mut packets = Packets(tcp);
    packets.next()?;
    // Version 16, encryption required.
    packets.send(0x04, &[0, 0, 11, 0, 6, 1, 0, 17, 0, 1, 0xFF, 16, 0, 0, 0, 0, 0, 3])?;
    let mut tls = ServerConnection::new(config).map_err(std::io::Error::other)?;
    while tls.is_handshaking() {
        let body = packets.next()?;
        let mut rest = body.as_slice();
        while !rest.is_empty() {
            tls.read_tls(&mut rest)?;
            tls.process_new_packets().map_err(std::io::Error::other)?;
        }
        if tls.is_handshaking() && tls.wants_write() {
            let mut answer = Vec::new();
            while tls.wants_write() {
                tls.write_tls(&mut answer)?;
            }
            packets.send(PRELOGIN, &answer)?;
        }
    }
    let mut first = [0];
    rustls::Stream::new(&mut tls, &mut packets.0).read_exact(&mut first)?;
    Ok(first[0] == LOGIN)
}

/// The port, and whether the first client logged in.
fn server(authority: &Authority, identity: &Identity) -> (u16, JoinHandle<bool>) {
    let mut config = authority.server_config(identity);
    config.alpn_protocols.clear();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let serving = std::thread::spawn(move || {
        let tcp = listener.accept().unwrap().0;
        serve(tcp, Arc::new(config)).unwrap_or(false)
    });
    (port, serving)
}

/// Whether a login came, and what the client said.
async fn ping(mode: TlsMode, ca: Option<&Authority>, name: &str) -> (bool, Fault) {
    let authority = Authority::new();
    let identity = authority.issue(name, &format!("DNS:{name}"), 30);
    let (port, serving) = server(&authority, &identity);
    let url = format!("sqlserver://u:canary-7731@localhost:{port}/d");
    let mut config = SqlServerConfig::from_url(&url).unwrap();
    config.target.tls.mode = mode;
    let trusted = ca.unwrap_or(&authority);
    config.target.tls.ca = Some(Secret::fixed(trusted.ca_pem()));
    let fault = SqlServerStore::open(config).unwrap().ping().await.unwrap_err();
    (serving.join().unwrap(), fault)
}

#[tokio::test]
async fn the_certificate_is_verified() {
    let (has_login, fault) = ping(TlsMode::VerifyFull, None, "localhost").await;
    assert!(has_login && fault.class == Class::Transient, "{fault}");

    let (other, wrong_name) = (Authority::new(), "elsewhere");
    for (ca, name) in [(Some(&other), "localhost"), (None, wrong_name)] {
        let (has_login, fault) = ping(TlsMode::VerifyFull, ca, name).await;
        assert!(!has_login, "the password must not be sent");
        assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Misconfigured, "connection"), "{fault}");
        assert!(fault.detail.contains("tls.caFrom"), "{fault}");
        let (has_login, fault) = ping(TlsMode::Require, ca, name).await;
        assert!(has_login, "nothing is verified: {fault}");
    }
}
