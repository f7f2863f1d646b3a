//! Rewrites the frames of a delivery that the client library could not parse.
//!
//! RabbitMQ passes on any bytes in routing keys, header names and properties. lapin demands UTF-8 there, and ends the
//! connection otherwise. The message could then never be acknowledged, and a quorum queue would drop it together with
//! all that were sent behind it.
//!
//! Invariants:
//! - A frame that lapin can parse stays as it is, unless its tables nest deeper than [`DEPTH_MAX`].
//! - A short string that is not UTF-8 becomes `base64:…`, like a header value.
//! - A property that cannot be kept so is left out, and `cluster_id`, which AMQP no longer uses, says why.

use bytes::{Buf, BufMut};

use crate::values;

/// What `cluster_id` begins with if something was left out. The reason follows.
pub(crate) const UNDECODABLE: &str = "queuebox-undecodable: ";

/// Type, channel and size of the payload.
const HEAD_BYTES: usize = 7;
const FRAME_END: u8 = 0xce;
const METHOD: u8 = 1;
const CONTENT_HEADER: u8 = 2;
const BODY: u8 = 3;
const HEARTBEAT: u8 = 8;

/// Class and method of `basic.deliver`.
const DELIVER: [u8; 4] = [0, 60, 0, 60];

/// Class and method of `basic.get-ok`.
const GET_OK: [u8; 4] = [0, 60, 0, 71];

/// lapin parses tables by recursion, and a frame has room for more levels than its stack.
const DEPTH_MAX: usize = 32;

enum Property {
    Text,
    Table,
    Bytes(usize),
}

/// The properties of a message, in the order of their flags from the highest bit on.
const PROPERTIES: [(&str, Property); 14] = [
    ("content_type", Property::Text),
    ("content_encoding", Property::Text),
    ("headers", Property::Table),
    ("delivery_mode", Property::Bytes(1)),
    ("priority", Property::Bytes(1)),
    ("correlation_id", Property::Text),
    ("reply_to", Property::Text),
    ("expiration", Property::Text),
    ("message_id", Property::Text),
    ("timestamp", Property::Bytes(8)),
    ("type", Property::Text),
    ("user_id", Property::Text),
    ("app_id", Property::Text),
    ("cluster_id", Property::Text),
];
const HEADERS_FLAG: u16 = 1 << 13;
const CLUSTER_ID_FLAG: u16 = 1 << 2;
const UNUSED_FLAGS: u16 = 0b11;

/// Why a value cannot be kept.
#[derive(Debug, Clone, Copy, thiserror::Error)]
enum Problem {
    #[error("not UTF-8, and too long for base64")]
    NotText,
    #[error("nested deeper than {DEPTH_MAX} levels")]
    TooDeep,
    #[error("larger than frame_max of the connection")]
    TooLarge,
    #[error("malformed")]
    Malformed,
}

/// The frames that a broker sends on one connection.
#[derive(Default)]
pub(crate) struct Frames {
    /// What was left out of the delivery whose content header comes next.
    left_out: Option<String>,
}

impl Frames {
    /// Writes the complete frames at the start of `input` to `output`, and returns their size in `input`. A `frame_max`
    /// of 0 means no limit.
    pub(crate) fn rewrite(&mut self, input: &[u8], output: &mut Vec<u8>, frame_max: usize) -> usize {
        let mut rest = input;
        while let Some(&kind) = rest.first() {
            if ![METHOD, CONTENT_HEADER, BODY, HEARTBEAT].contains(&kind) {
                // Another protocol. The client library reports that.
                output.put_slice(rest);
                return input.len();
            }
            let mut frame = rest;
            let Ok(head) = take(&mut frame, 3) else { break };
            let Ok(payload) = long(&mut frame) else { break };
            let Ok(end) = take(&mut frame, 1) else { break };
            rest = frame;
            output.put_slice(head);
            let _ = sized(output, |output| {
                let start = output.len();
                let rewritten = match kind {
                    METHOD if payload.starts_with(&DELIVER) || payload.starts_with(&GET_OK) => {
                        self.deliver(payload, output).is_ok()
                    }
                    CONTENT_HEADER if end == [FRAME_END] => self.content_header(payload, output, frame_max).is_ok(),
                    _ => false,
                };
                if !rewritten {
                    output.truncate(start);
                    output.put_slice(payload);
                }
                Ok(())
            });
            output.put_slice(end);
        }
        input.len() - rest.len()
    }

    fn deliver(&mut self, mut input: &[u8], output: &mut Vec<u8>) -> Result<(), Problem> {
        let method = take(&mut input, DELIVER.len())?;
        output.put_slice(method);
        if method == DELIVER {
            // The tag of the consumer.
            text(&mut input, output)?;
        }
        // The delivery tag, and whether it is a redelivery.
        output.put_slice(take(&mut input, 9)?);
        for name in ["exchange", "routing key"] {
            if let Err(problem) = text(&mut input, output) {
                self.left_out = Some(format!("the {name} was left out: {problem}"));
                output.put_u8(0);
            }
        }
        // `basic.get-ok` ends with the number of messages in the queue.
        output.put_slice(input);
        Ok(())
    }

    fn content_header(&mut self, mut input: &[u8], output: &mut Vec<u8>, frame_max: usize) -> Result<(), Problem> {
        let start = output.len();
        // Class, weight and size of the body.
        output.put_slice(take(&mut input, 12)?);
        let flags = take(&mut input, 2)?.get_u16();
        let (begin, left_out) = (output.len(), self.left_out.take());
        properties(input, flags, output, left_out, false);
        if frame_max > 0 && HEAD_BYTES + output.len() - start + 1 > frame_max {
            output.truncate(begin);
            properties(input, flags, output, None, true);
        }
        Ok(())
    }
}

/// Writes the flags and the properties.
fn properties(mut input: &[u8], given: u16, output: &mut Vec<u8>, mut left_out: Option<String>, is_too_large: bool) {
    let flags_at = output.len();
    output.put_u16(0);
    let mut kept = given & UNUSED_FLAGS;
    for (index, (name, property)) in PROPERTIES.iter().enumerate() {
        let flag = 0x8000 >> index;
        if given & flag == 0 || flag == CLUSTER_ID_FLAG && left_out.is_some() {
            continue;
        }
        let start = output.len();
        let copied = match property {
            _ if flag == HEADERS_FLAG && is_too_large => long(&mut input).and(Err(Problem::TooLarge)),
            Property::Text => text(&mut input, output),
            Property::Table => table(&mut input, output, 1),
            Property::Bytes(size) => take(&mut input, *size).map(|bytes| output.put_slice(bytes)),
        };
        match copied {
            Ok(()) => kept |= flag,
            Err(problem) => {
                output.truncate(start);
                left_out.get_or_insert_with(|| format!("the property {name} was left out: {problem}"));
            }
        }
    }
    if let Some(reason) = left_out
        && put_short(output, &format!("{UNDECODABLE}{reason}")).is_ok()
    {
        kept |= CLUSTER_ID_FLAG;
    }
    output[flags_at..flags_at + 2].copy_from_slice(&kept.to_be_bytes());
}

fn table(input: &mut &[u8], output: &mut Vec<u8>, depth: usize) -> Result<(), Problem> {
    let mut entries = long(input)?;
    sized(output, |output| {
        while !entries.is_empty() {
            text(&mut entries, output)?;
            value(&mut entries, output, depth)?;
        }
        Ok(())
    })
}

fn array(input: &mut &[u8], output: &mut Vec<u8>, depth: usize) -> Result<(), Problem> {
    let mut values = long(input)?;
    sized(output, |output| {
        while !values.is_empty() {
            value(&mut values, output, depth)?;
        }
        Ok(())
    })
}

/// The types are those of RabbitMQ, which differ from the specification of AMQP 0-9-1.
fn value(input: &mut &[u8], output: &mut Vec<u8>, depth: usize) -> Result<(), Problem> {
    let kind = take(input, 1)?.get_u8();
    output.put_u8(kind);
    let size = match kind {
        b'F' | b'A' if depth >= DEPTH_MAX => return Err(Problem::TooDeep),
        b'F' => return table(input, output, depth + 1),
        b'A' => return array(input, output, depth + 1),
        b'S' | b'x' => 4 + long(&mut &**input)?.len(),
        b'V' => 0,
        b't' | b'b' | b'B' => 1,
        b's' | b'U' | b'u' => 2,
        b'I' | b'i' | b'f' => 4,
        b'D' => 5,
        b'L' | b'l' | b'd' | b'T' => 8,
        _ => return Err(Problem::Malformed),
    };
    output.put_slice(take(input, size)?);
    Ok(())
}

/// Copies a short string.
fn text(input: &mut &[u8], output: &mut Vec<u8>) -> Result<(), Problem> {
    let size = take(input, 1)?.get_u8();
    let bytes = take(input, usize::from(size))?;
    match std::str::from_utf8(bytes) {
        Ok(text) => put_short(output, text),
        Err(_) => put_short(output, &values::bytes(bytes)),
    }
}

fn put_short(output: &mut Vec<u8>, text: &str) -> Result<(), Problem> {
    output.put_u8(u8::try_from(text.len()).map_err(|_| Problem::NotText)?);
    output.put_slice(text.as_bytes());
    Ok(())
}

/// Writes something behind its size.
fn sized(output: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>) -> Result<(), Problem>) -> Result<(), Problem> {
    let at = output.len();
    output.put_u32(0);
    write(output)?;
    let size = u32::try_from(output.len() - at - 4).map_err(|_| Problem::TooLarge)?;
    output[at..at + 4].copy_from_slice(&size.to_be_bytes());
    Ok(())
}

/// Reads something behind its size.
fn long<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], Problem> {
    let size = take(input, 4)?.get_u32();
    take(input, size as usize)
}

fn take<'a>(input: &mut &'a [u8], size: usize) -> Result<&'a [u8], Problem> {
    input.split_off(..size).ok_or(Problem::Malformed)
}

#[cfg(test)]
mod property_tests;

#[cfg(test)]
mod tests {
    use lapin::{BasicProperties, protocol::basic::parse_properties};

    use super::*;

    fn long_of(bytes: &[u8]) -> Vec<u8> {
        [&u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat()
    }

    fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        [&[kind, 0, 1][..], &long_of(payload), &[FRAME_END]].concat()
    }

    /// A content header with these headers and the message id `m`.
    fn with_headers(entries: &[u8]) -> Vec<u8> {
        frame(CONTENT_HEADER, &[&[0; 12][..], &[0x20, 0x80], &long_of(entries), b"\x01m"].concat())
    }

    fn parsed(frame: &[u8]) -> BasicProperties {
        let mut output = Vec::new();
        assert_eq!(Frames::default().rewrite(frame, &mut output, 0), frame.len());
        let (rest, properties) = parse_properties(&output[HEAD_BYTES + 12..]).unwrap();
        assert_eq!(rest, [FRAME_END]);
        properties
    }

    #[test]
    fn valid_frames_stay_as_they_are_wherever_a_read_ends() {
        let mut entries =
            [b"\x01aA", &*long_of(&[b"F", &*long_of(b"\x01bV"), b"S", &*long_of(b"\xff")].concat())].concat();
        for (kinds, size) in [("tbB", 1), ("sUu", 2), ("Iif", 4), ("D", 5), ("LldT", 8)] {
            kinds.bytes().for_each(|kind| entries.extend([&[1, kind, kind][..], &vec![1; size]].concat()));
        }
        assert_eq!(parsed(&with_headers(&entries)).headers().as_ref().unwrap().inner().len(), 15);
        let deliver = frame(METHOD, &[&DELIVER[..], b"\x01c", &[0; 9], b"\x01e\x01k"].concat());
        let input = [deliver, with_headers(&entries), frame(BODY, b"\xff"), frame(HEARTBEAT, b"")].concat();
        for cut in 0..input.len() {
            let (mut frames, mut output) = (Frames::default(), Vec::new());
            let used = frames.rewrite(&input[..cut], &mut output, 4096);
            frames.rewrite(&input[used..], &mut output, 4096);
            assert_eq!(output, input);
        }
    }

    #[test]
    fn the_routing_key_of_a_fetched_message_becomes_base64() {
        let get_ok = |key: &[u8]| frame(METHOD, &[&GET_OK[..], &[0; 9], b"\x01e", key, &[0, 0, 0, 7]].concat());
        let mut output = Vec::new();
        Frames::default().rewrite(&get_ok(b"\x02\x9f\x8e"), &mut output, 4096);
        assert_eq!(output, get_ok(b"\x0bbase64:n44="));
    }

    #[test]
    fn headers_that_cannot_be_kept_are_left_out_with_the_reason() {
        let deep = (0..10_000).fold(b"V".to_vec(), |inner, _| [b"A", &*long_of(&inner)].concat());
        for (entries, reason) in [
            ([b"\x01a", &*deep].concat(), "nested deeper than 32 levels"),
            (b"\x01a?".to_vec(), "malformed"),
            ([&[200][..], &[0xff; 200], b"V"].concat(), "not UTF-8, and too long for base64"),
        ] {
            let properties = parsed(&with_headers(&entries));
            let expected = format!("{UNDECODABLE}the property headers was left out: {reason}");
            assert_eq!(properties.cluster_id().as_ref().unwrap().as_str(), expected);
            assert_eq!(properties.message_id().as_ref().unwrap().as_str(), "m");
        }
    }
}
