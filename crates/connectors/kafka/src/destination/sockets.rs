//! Makes a producer reset its connections instead of closing them.
//!
//! After an ordinary close, the kernel goes on sending what it holds, even when the process has ended. Such a request
//! could reach Kafka after the newer records of another worker. A reset discards it.
//!
//! librdkafka lets its user create the sockets, but the Rust binding doesn't pass that on. So this module calls it.

#![expect(unsafe_code, reason = "the binding has no safe way to the library's sockets")]

use std::{
    ffi::{CString, c_int, c_void},
    os::fd::IntoRawFd,
    time::Duration,
};

use rdkafka::{
    ClientConfig, bindings,
    error::{KafkaError, KafkaResult},
    producer::{BaseProducer, Producer, ProducerContext},
};
use socket2::Socket;

const SERVERS: &str = "bootstrap.servers";

/// Creates a producer whose connections end with a reset.
pub(super) fn resetting_producer<C: ProducerContext>(
    config: &ClientConfig,
    context: C,
) -> KafkaResult<BaseProducer<C>> {
    let servers = CString::new(config.get(SERVERS).unwrap_or_default())?;
    let producer: BaseProducer<C> = config.clone().remove(SERVERS).create_with_context(context)?;
    let client = producer.client().native_ptr();
    // SAFETY: `producer` keeps the client and its configuration alive, and the library copies `servers`. Only the thread
    // of a broker reads the callback, and the client has no broker before the second call.
    let added = unsafe {
        bindings::rd_kafka_conf_set_socket_cb(bindings::rd_kafka_conf(client).cast_mut(), Some(open_socket));
        bindings::rd_kafka_brokers_add(client, servers.as_ptr())
    };
    if added == 0 {
        return Err(KafkaError::ClientCreation("bootstrapServers has no valid address".to_owned()));
    }
    Ok(producer)
}

/// Returns a new socket, or -1 with the reason in `errno`.
extern "C" fn open_socket(domain: c_int, kind: c_int, protocol: c_int, _client: *mut c_void) -> c_int {
    let socket = Socket::new(domain.into(), kind.into(), Some(protocol.into()));
    socket.and_then(|socket| socket.set_linger(Some(Duration::ZERO)).map(|()| socket.into_raw_fd())).unwrap_or(-1)
}
