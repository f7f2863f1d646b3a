//! The statement of [`Insert`](queuebox_core::ports::insert::Insert).

/// The template, with a dialect's expressions for the values of id, topic, key, payload and headers, and optionally
/// of `payload_bytes` and `content_type`.
#[macro_export]
macro_rules! insert_message {
    ($values:literal) => {
        concat!("INSERT INTO {outbox} ({o.id}, {o.topic}, {o.key}, {o.payload}, {o.headers}) VALUES (", $values, ")")
    };
    ($values:literal, $binary:literal) => {
        concat!(
            "INSERT INTO {outbox} ({o.id}, {o.topic}, {o.key}, {o.payload}, {o.headers}, {o.payload_bytes}, {o.content_type})
             VALUES (",
            $values,
            ", ",
            $binary,
            ")"
        )
    };
}
