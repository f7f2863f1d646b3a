//! The `Content-Encoding` of a request. A decoded body has the same limits as one that is sent plain.

use std::io::Read as _;

use bytes::Bytes;
use flate2::bufread::MultiGzDecoder;
use http::{HeaderMap, header};
use tokio::sync::Semaphore;

use super::{
    answer::Answer,
    body::{Held, append},
};

/// The limits are checked whenever this much is decoded.
const STEP_BYTES: usize = 32 << 10;

/// What senders write there for a plain body. Any other name may be a compression, which must not be stored as the message.
const UNENCODED: [&str; 12] = [
    "",
    "identity",
    "none",
    "binary",
    "7bit",
    "8bit",
    "utf-8",
    "utf8",
    "us-ascii",
    "iso-8859-1",
    "application/json",
    "text/plain",
];

/// Each decoder has a thread. Many of them would also use up the budget together, so that none could finish.
static DECODERS: Semaphore = Semaphore::const_new(2);

/// Whether the body is compressed with gzip, or the response that refuses another encoding.
pub(super) fn is_gzip(headers: &HeaderMap) -> Result<bool, Answer> {
    let values = headers.get_all(header::CONTENT_ENCODING).into_iter();
    let names = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii);
    let mut names = names.filter(|name| !UNENCODED.iter().any(|it| name.eq_ignore_ascii_case(it.as_bytes())));
    match (names.next(), names.next()) {
        (None, _) => Ok(false),
        (Some(name), None) if name.eq_ignore_ascii_case(b"gzip") || name.eq_ignore_ascii_case(b"x-gzip") => Ok(true),
        _ => Err(Answer::Encoded),
    }
}

/// Decodes on a thread of its own, so that other requests go on.
pub(super) async fn gunzip(held: Held, limit: usize) -> Result<Held, Answer> {
    let turn = DECODERS.acquire().await;
    let decoding = move || {
        let _turn = turn;
        decode(held, limit)
    };
    tokio::task::spawn_blocking(decoding).await.unwrap_or(Err(Answer::ShuttingDown))
}

fn decode(Held { bytes, mut taken }: Held, limit: usize) -> Result<Held, Answer> {
    let mut decoder = MultiGzDecoder::new(&bytes[..]);
    let (mut decoded, mut step) = (Vec::new(), vec![0; STEP_BYTES]);
    loop {
        let read = decoder.read(&mut step).map_err(|_| Answer::InvalidGzip)?;
        if read == 0 {
            return Ok(Held { bytes: Bytes::from(decoded), taken });
        }
        let length = decoded.len() + read;
        if length > limit {
            return Err(Answer::TooLarge(limit));
        }
        if !taken.grow(length.saturating_sub(taken.bytes)) {
            return Err(Answer::TooManyBytes);
        }
        append(&mut decoded, &step[..read], limit);
    }
}
