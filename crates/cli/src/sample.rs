//! A message from the command line, for `queuebox send` and `queuebox check --explain`.

use std::{fs::File, io::Read as _, path::Path};

use anyhow::Context as _;
use clap::Args;
use queuebox_api::{format_size, text_file};
use queuebox_engine::json;

use crate::manifests::WrongUsage;

/// Everything of a message but its topic.
#[derive(Debug, Args)]
#[group(id = "sample")]
pub struct Sample {
    /// Payload as JSON, @FILE for the content of a file, or @- for standard input. Default: {}.
    #[arg(long, value_name = "JSON")]
    payload: Option<String>,

    /// Key of the message. Messages with the same key stay in order.
    #[arg(long)]
    pub key: Option<String>,

    /// Header of the message. Can be repeated.
    #[arg(long = "header", value_name = "NAME=VALUE", value_parser = header)]
    headers: Vec<(String, String)>,
}

fn header(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() && !name.contains([':', ' ']) => {
            Ok((name.to_owned(), value.to_owned()))
        }
        _ => Err("must be NAME=VALUE, such as tenant=acme".to_owned()),
    }
}

fn check_size(option: &str, bytes: usize, max_bytes: u64) -> Result<(), WrongUsage> {
    if bytes as u64 <= max_bytes {
        return Ok(());
    }
    Err(WrongUsage(format!(
        "{option}: larger than outbox.maxPayloadSize ({}), so it would become a dead letter",
        format_size(max_bytes)
    )))
}

/// Reads the file that `option` names, or standard input for `-`.
fn read_file(option: &str, path: &Path, max_bytes: u64) -> anyhow::Result<Vec<u8>> {
    // A pipe has no size, so one byte more than the limit is read.
    let (mut bytes, enough) = (Vec::new(), max_bytes.saturating_add(1));
    if path == Path::new(text_file::STANDARD_INPUT) {
        let read = std::io::stdin().take(enough).read_to_end(&mut bytes);
        read.with_context(|| format!("{option}: cannot read standard input"))?;
    } else {
        let read = File::open(path).and_then(|file| file.take(enough).read_to_end(&mut bytes));
        read.with_context(|| format!("{option}: cannot read {}", path.display()))?;
    }
    check_size(option, bytes.len(), max_bytes)?;
    Ok(bytes)
}

fn decode(option: &str, bytes: &[u8], max_bytes: u64) -> anyhow::Result<String> {
    let text = text_file::decode(bytes).with_context(|| format!("{option}: {}", text_file::NOT_TEXT))?;
    // UTF-16 can grow when it is decoded.
    check_size(option, text.len(), max_bytes)?;
    Ok(text)
}

/// Reads the text of a payload from the file that `option` names.
///
/// # Errors
/// The file cannot be read, is not text, or has more than `max_bytes`.
pub fn read_text(option: &str, path: &Path, max_bytes: u64) -> anyhow::Result<String> {
    decode(option, &read_file(option, path, max_bytes)?, max_bytes)
}

impl Sample {
    /// Whether any part was given.
    pub fn is_given(&self) -> bool {
        self.payload.is_some() || self.key.is_some() || !self.headers.is_empty()
    }

    /// Whether `--payload` was given.
    pub fn has_payload(&self) -> bool {
        self.payload.is_some()
    }

    /// Whether the payload comes from standard input.
    pub fn reads_standard_input(&self) -> bool {
        let path = self.payload.as_deref().and_then(|given| given.strip_prefix('@'));
        path.is_some_and(|path| text_file::is_standard_input(path.as_ref()))
    }

    /// JSON text, as it was given.
    ///
    /// # Errors
    /// As for [`Self::bytes`], or the text is not JSON.
    pub fn payload(&self, max_bytes: u64) -> anyhow::Result<String> {
        if self.payload.is_none() {
            return Ok("{}".to_owned());
        }
        let text = decode("--payload", &self.bytes(max_bytes)?, max_bytes)?;
        json::scan(text.as_bytes(), json::Limits::default(), &mut ())
            .map_err(|problem| WrongUsage(format!("--payload: {problem}")))?;
        Ok(text.trim().to_owned())
    }

    /// The payload unchanged, whatever it is.
    ///
    /// # Errors
    /// The file cannot be read, or the payload has more than `max_bytes`.
    pub fn bytes(&self, max_bytes: u64) -> anyhow::Result<Vec<u8>> {
        let given = self.payload.as_deref().unwrap_or_default();
        if let Some(path) = given.strip_prefix('@') {
            return read_file("--payload", Path::new(path), max_bytes);
        }
        check_size("--payload", given.len(), max_bytes)?;
        Ok(given.into())
    }

    /// JSON text for the column `headers`.
    ///
    /// # Errors
    /// A name is given twice.
    pub fn headers(&self) -> anyhow::Result<String> {
        Ok(json::object_of_strings(self.header_pairs()?))
    }

    /// The names and values of the headers.
    ///
    /// # Errors
    /// A name is given twice.
    pub fn header_pairs(&self) -> anyhow::Result<&[(String, String)]> {
        for (place, (name, _)) in self.headers.iter().enumerate() {
            if self.headers[..place].iter().any(|(earlier, _)| earlier.eq_ignore_ascii_case(name)) {
                return Err(WrongUsage(format!("--header: duplicate name {name:?}")).into());
            }
        }
        Ok(&self.headers)
    }
}
