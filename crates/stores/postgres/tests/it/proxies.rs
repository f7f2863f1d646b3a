//! The proxies of managed servers, which refuse settings at the login, each with its own code.

use std::{sync::Arc, time::Duration};

use queuebox_conformance::store::{Setup, StoreHarness};
use queuebox_core::{
    Class,
    ports::{
        Outbox,
        schema::{MigrateOptions, Schema},
    },
};
use queuebox_postgres::{Pooler, PostgresConfig, PostgresStore, WakeUp};
use queuebox_testkit::{Proxy, eventually, eventually_ok};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    task::JoinSet,
};

use crate::{
    harness::PostgresHarness,
    worker::{drain, owner, scan},
};

const SOON: Duration = Duration::from_secs(60);
const RDS_PROXY: &str = "0A000";
const NEON: &str = "XX000";
const ALWAYS: usize = 1_000;

/// Refuses logins that have `options`, and leads the others to the server.
struct RefusingProxy {
    port: u16,
    /// Refusals that are left.
    refusals: Arc<Semaphore>,
    _listening: JoinSet<()>,
}

impl RefusingProxy {
    async fn start(server: u16, code: &'static str, refusals: usize) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (port, refusals) = (listener.local_addr().unwrap().port(), Arc::new(Semaphore::new(refusals)));
        let (mut listening, left) = (JoinSet::new(), refusals.clone());
        listening.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(serve(client, server, code, left.clone()));
            }
        });
        Self { port, refusals, _listening: listening }
    }

    fn store(&self, h: &PostgresHarness, pooler: Pooler) -> PostgresStore {
        let mut config = PostgresConfig { pooler, wake_up: WakeUp::Polling, ..h.config() };
        (config.target.host, config.target.port) = ("127.0.0.1".to_owned(), self.port);
        config.target.tls.mode = queuebox_postgres::TlsMode::Disable;
        PostgresStore::open(config).unwrap()
    }
}

async fn serve(mut client: TcpStream, server: u16, code: &str, refusals: Arc<Semaphore>) -> std::io::Result<()> {
    let length = client.read_u32().await?;
    let mut startup = vec![0; length as usize - 4];
    client.read_exact(&mut startup).await?;
    let has_options = startup.split(|byte| *byte == 0).any(|word| word == b"options");
    if has_options && refusals.forget_permits(1) == 1 {
        let fields = format!("SFATAL\0C{code}\0Munsupported startup parameter\0\0");
        let length = u32::try_from(fields.len() + 4).unwrap().to_be_bytes();
        return client.write_all(&[b"E", &length[..], fields.as_bytes()].concat()).await;
    }
    let mut server = TcpStream::connect(("127.0.0.1", server)).await?;
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    server.write_all(&[&length.to_be_bytes()[..], &startup].concat()).await?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
}

async fn is_pooled(store: &PostgresStore) -> bool {
    store.check().await.unwrap().notes.iter().any(|note| note.contains("behind a pooler"))
}

#[tokio::test]
async fn a_proxy_that_refuses_settings_is_a_pooler() {
    for code in [RDS_PROXY, NEON] {
        let h = PostgresHarness::on(queuebox_testkit::postgres().await).await;
        let proxy = RefusingProxy::start(h.server.port(), code, ALWAYS).await;
        let store = proxy.store(&h, Pooler::Auto);
        store.migrate(MigrateOptions::default()).await.unwrap();
        assert!(is_pooled(&store).await);
        h.execute("INSERT INTO outbox (topic, key, payload) VALUES ('t', 'k', '1'), ('t', 'k', '2')").await;
        assert_eq!(drain(&store, &owner(&store).await, 10).await, 2);
    }
}

/// Neon has the same code for a server that is not awake yet.
#[tokio::test]
async fn a_refusal_that_passes_is_no_pooler() {
    let h = PostgresHarness::start(Setup::default()).await;
    let proxy = RefusingProxy::start(h.server.port(), NEON, 1).await;
    assert!(!is_pooled(&proxy.store(&h, Pooler::Auto)).await);
    assert_eq!(proxy.refusals.available_permits(), 0);
}

#[tokio::test]
async fn the_manifest_decides_without_a_try() {
    let h = PostgresHarness::start(Setup::default()).await;
    let proxy = RefusingProxy::start(h.server.port(), RDS_PROXY, ALWAYS).await;
    assert!(is_pooled(&proxy.store(&h, Pooler::Transaction)).await);
    assert_eq!(proxy.refusals.available_permits(), ALWAYS);
    let fault = proxy.store(&h, Pooler::None).ping().await.unwrap_err();
    assert!(fault.detail.contains("database.pooler"), "{fault}");
}

/// After a fail-over the address may lead to a reader for a while. A message that is read there could not be marked as sent.
#[tokio::test]
async fn a_reader_is_recognized_and_left_for_the_writer() {
    let h = PostgresHarness::on(queuebox_testkit::private_postgres().await).await;
    let reader = queuebox_testkit::private_standby_of(&h.server).await;
    let address = Proxy::to(h.server.port()).await;
    for refusals in [0, ALWAYS] {
        let proxy = RefusingProxy::start(address.port(), RDS_PROXY, refusals).await;
        let store = proxy.store(&h, Pooler::Auto);
        store.migrate(MigrateOptions::default()).await.unwrap();
        assert_eq!(is_pooled(&store).await, refusals > 0);
        h.execute("TRUNCATE outbox, queuebox_worker, queuebox_lane").await;
        let worker = owner(&store).await;
        h.execute("INSERT INTO outbox (topic, payload) VALUES ('t', '1')").await;
        h.execute("UPDATE queuebox_worker SET lease_expires_at = now() + interval '1 hour'").await;
        reader.catch_up_with(&h.server).await;

        address.lead_to(reader.port());
        address.cut();
        let poll = async || store.poll(&worker, &[], Some(&scan(10))).await;
        let fault = eventually("the reader responds", SOON, async || {
            Some(poll().await.unwrap_err()).filter(|fault| fault.code.name() != "connection")
        })
        .await;
        assert_eq!((fault.class, fault.code.name().as_ref()), (Class::Transient, "read_only"));
        assert_eq!(store.ping().await.unwrap_err().code.name(), "read_only");

        // Connections to the reader stay open.
        address.lead_to(h.server.port());
        assert_eq!(eventually_ok("the writer responds", SOON, poll).await.scanned.len(), 1);
        store.close().await;
    }
}
