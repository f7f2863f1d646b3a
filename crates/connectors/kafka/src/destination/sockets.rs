//! Makes a producer reset its connections instead of closing them, and lets us end them.
//!
//! After an ordinary close, the kernel goes on sending what it holds, even when the process has ended. Such a request
//! could reach Kafka after the newer records of another worker. A reset discards it.
//!
//! librdkafka lets its user create the sockets, but the Rust binding doesn't pass that on. So this module calls it.

#![expect(unsafe_code, reason = "the binding has no safe way to the library's sockets")]

use std::{
    collections::HashMap,
    ffi::{CString, c_int, c_void},
    net::Shutdown,
    os::fd::AsRawFd,
    time::Duration,
};

use parking_lot::Mutex;
use rdkafka::{
    ClientConfig, bindings,
    error::{KafkaError, KafkaResult},
    producer::{BaseProducer, Producer},
};
use socket2::Socket;

use super::producer::Reports;

const SERVERS: &str = "bootstrap.servers";

/// The connections of one producer.
#[derive(Default)]
pub(super) struct Sockets(Mutex<State>);

#[derive(Default)]
struct State {
    open: HashMap<c_int, Socket>,
    is_cut: bool,
}

impl Sockets {
    /// Makes the library lose its connections, and gives it no new ones. Returns whether it has closed all of them.
    pub fn cut(&self) -> bool {
        let mut state = self.0.lock();
        state.is_cut = true;
        for socket in state.open.values() {
            // This fails for a socket that has not begun to connect, which the next call will reach.
            let _ = socket.shutdown(Shutdown::Read);
        }
        state.open.is_empty()
    }

    pub fn is_cut(&self) -> bool {
        self.0.lock().is_cut
    }

    /// Lets the library connect again.
    pub fn restore(&self) {
        self.0.lock().is_cut = false;
    }

    fn open(&self, domain: c_int, kind: c_int, protocol: c_int) -> Option<c_int> {
        let mut state = Some(self.0.lock()).filter(|state| !state.is_cut)?;
        let socket = Socket::new(domain.into(), kind.into(), Some(protocol.into())).ok()?;
        socket.set_linger(Some(Duration::ZERO)).ok()?;
        let descriptor = socket.as_raw_fd();
        state.open.insert(descriptor, socket);
        Some(descriptor)
    }
}

/// Creates a producer whose connections are among the sockets of its `reports`, and end with a reset.
pub(super) fn resetting_producer(config: &ClientConfig, reports: Reports) -> KafkaResult<BaseProducer<Reports>> {
    let servers = CString::new(config.get(SERVERS).unwrap_or_default())?;
    let producer: BaseProducer<Reports> = config.clone().remove(SERVERS).create_with_context(reports)?;
    let client = producer.client().native_ptr();
    // SAFETY: `producer` keeps the client and its configuration alive, and the library copies `servers`. Only the thread
    // of a broker reads the callbacks, and the client has no broker before the last call.
    let added = unsafe {
        let native_config = bindings::rd_kafka_conf(client).cast_mut();
        bindings::rd_kafka_conf_set_socket_cb(native_config, Some(open_socket));
        bindings::rd_kafka_conf_set_closesocket_cb(native_config, Some(close_socket));
        bindings::rd_kafka_brokers_add(client, servers.as_ptr())
    };
    if added == 0 {
        return Err(KafkaError::ClientCreation("bootstrapServers has no valid address".to_owned()));
    }
    Ok(producer)
}

/// Returns a new socket, or -1.
unsafe extern "C" fn open_socket(domain: c_int, kind: c_int, protocol: c_int, context: *mut c_void) -> c_int {
    // SAFETY: The binding has given the library the producer's context, and drops that only after the library's client.
    let reports = unsafe { &*context.cast::<Reports>() };
    reports.sockets.open(domain, kind, protocol).unwrap_or(-1)
}

unsafe extern "C" fn close_socket(descriptor: c_int, context: *mut c_void) -> c_int {
    // SAFETY: As in `open_socket`.
    let reports = unsafe { &*context.cast::<Reports>() };
    reports.sockets.0.lock().open.remove(&descriptor);
    0
}
