//! A message from the command line, for `queuebox send` and `queuebox check --explain`.

use std::{io::Read as _, path::Path};

use anyhow::Context as _;
use clap::Args;
use queuebox_api::text_file;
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

impl Sample {
    /// Whether any part was given.
    pub fn is_given(&self) -> bool {
        self.payload.is_some() || self.key.is_some() || !self.headers.is_empty()
    }

    /// JSON text, as it was given.
    ///
    /// # Errors
    /// The file cannot be read, or the text is not JSON.
    pub fn payload(&self) -> anyhow::Result<String> {
        let given = self.payload.as_deref().unwrap_or("{}");
        let text = match given.strip_prefix('@').map(Path::new) {
            Some(path) => text_file::read_argument(path)
                .with_context(|| format!("--payload: cannot read {}", text_file::name_of_argument(path)))?,
            None => given.to_owned(),
        };
        json::scan(text.as_bytes(), json::Limits::default(), &mut ())
            .map_err(|problem| WrongUsage(format!("--payload: {problem}")))?;
        Ok(text.trim().to_owned())
    }

    /// The payload unchanged, whatever it is.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn bytes(&self) -> anyhow::Result<Vec<u8>> {
        let given = self.payload.as_deref().unwrap_or_default();
        let mut bytes = Vec::new();
        match given.strip_prefix('@') {
            None => bytes.extend(given.as_bytes()),
            Some("-") => {
                std::io::stdin().read_to_end(&mut bytes).context("--payload: cannot read standard input")?;
            }
            Some(path) => bytes = std::fs::read(path).with_context(|| format!("--payload: cannot read {path}"))?,
        }
        Ok(bytes)
    }

    /// JSON text for the column `headers`.
    ///
    /// # Errors
    /// A name is given twice.
    pub fn headers(&self) -> anyhow::Result<String> {
        for (place, (name, _)) in self.headers.iter().enumerate() {
            if self.headers[..place].iter().any(|(earlier, _)| earlier.eq_ignore_ascii_case(name)) {
                return Err(WrongUsage(format!("--header: duplicate name {name:?}")).into());
            }
        }
        Ok(json::object_of_strings(&self.headers))
    }
}
