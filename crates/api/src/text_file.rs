//! Text from files and pipes, as editors and shells save it: UTF-8, or UTF-16 with a byte order mark.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// The path that stands for standard input.
pub const STANDARD_INPUT: &str = "-";

/// The error for bytes that [`decode`] refuses.
pub const NOT_TEXT: &str = "the file is not UTF-8 or UTF-16 text; save it as UTF-8";

/// No file is larger.
const BYTES_MAX: u64 = 8 << 20;

/// The text of a file or a named pipe.
///
/// # Errors
/// It cannot be read, is too large, or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    read_bounded(File::open(path)?)
}

/// [`read`] for a path on the command line, which may be [`STANDARD_INPUT`].
///
/// # Errors
/// As for [`read`].
pub fn read_argument(path: &Path) -> io::Result<String> {
    if path == Path::new(STANDARD_INPUT) { read_bounded(io::stdin().lock()) } else { read(path) }
}

/// Whether reading a path on the command line uses up standard input.
pub fn is_standard_input(path: &Path) -> bool {
    matches!(path.to_str(), Some(STANDARD_INPUT | "/dev/stdin" | "/dev/fd/0"))
}

/// What messages call a path on the command line.
pub fn name_of_argument(path: &Path) -> String {
    if path == Path::new(STANDARD_INPUT) { "standard input".to_owned() } else { path.display().to_string() }
}

/// Counts what it reads, since a pipe has no size.
fn read_bounded(source: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    if source.take(BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the file is larger than 8 MiB"));
    }
    decode(&bytes).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, NOT_TEXT))
}

/// The text without its byte order mark, or `None` for other bytes. Text has no NUL, except at its end, as in the
/// certificates that MySQL writes.
pub fn decode(bytes: &[u8]) -> Option<String> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    (!has_errors && !text.trim_end_matches('\0').contains('\0')).then(|| text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_gives_the_same_text() {
        let text = "name: Zoë 🐘\n";
        let marked = format!("\u{feff}{text}");
        let utf_16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for bytes in [text.as_bytes(), marked.as_bytes(), &utf_16(u16::to_le_bytes), &utf_16(u16::to_be_bytes)] {
            assert_eq!(decode(bytes).as_deref(), Some(text));
        }
        assert_eq!(decode(b"ab\n\0").as_deref(), Some("ab\n\0"));
        for other in [&b"Zo\xeb"[..], b"\xff\xfea\0b", b"a\0b\0", b"\xff\xfe\0\0a\0\0\0", b"a\0\0\0b\0\0\0"] {
            assert_eq!(decode(other), None, "{other:?}");
        }
    }

    #[test]
    fn reading_stops_at_the_limit() {
        assert_eq!(read_bounded(io::repeat(b'#').take(BYTES_MAX)).unwrap().len() as u64, BYTES_MAX);
        assert_eq!(read_bounded(io::repeat(b'#')).unwrap_err().to_string(), "the file is larger than 8 MiB");
    }
}
