//! Shows a payload that is not JSON.

use maud::{Markup, html};
use queuebox_core::{
    message::{Format, TOMBSTONE_TYPE},
    ports::history::HistoryEntry,
};

/// Bytes of a payload that a page shows.
const BYTES_SHOWN: usize = 4096;

const BYTES_PER_LINE: usize = 16;

pub(super) fn payload(entry: &HistoryEntry) -> Markup {
    let (bytes, size) = (&entry.bytes, entry.bytes.len());
    html! {
        @if entry.format == Format::Absent {
            p.muted { "This message has no payload. Kafka gets it as a tombstone, unless headers name a content type." }
        } @else if size == 0 && entry.format.content_type() == Some(TOMBSTONE_TYPE) {
            p.muted { "This message has no payload. Kafka gets it as a tombstone." }
        }
        @else {
            p {
                (size) @if size == 1 { " byte" } @else { " bytes" }
                @if let Some(content_type) = entry.format.content_type() { " of " code { (content_type) } }
                @if size > BYTES_SHOWN { ". These are the first " (BYTES_SHOWN) }
                "."
            }
            @if size > 0 { pre tabindex="0" { (dump(&bytes[..size.min(BYTES_SHOWN)])) } }
        }
    }
}

/// Lines of an offset, the bytes in hex, and those of them that are printable ASCII.
fn dump(bytes: &[u8]) -> String {
    let line = |(number, bytes): (usize, &[u8])| {
        let hex: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let text: String =
            bytes.iter().map(|byte| if (b' '..=b'~').contains(byte) { char::from(*byte) } else { '.' }).collect();
        format!("{:04x}  {:47}  {text}\n", number * BYTES_PER_LINE, hex.join(" "))
    };
    bytes.chunks(BYTES_PER_LINE).enumerate().map(line).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_dump_has_offsets_hex_and_text() {
        let dump = super::dump(b"\x08\x96\x01\x12\x0border-seven\xff");
        let lines: Vec<&str> = dump.lines().collect();
        assert_eq!(lines[0], "0000  08 96 01 12 0b 6f 72 64 65 72 2d 73 65 76 65 6e  .....order-seven");
        assert_eq!(lines[1].split_whitespace().collect::<Vec<_>>(), ["0010", "ff", "."]);
    }
}
