//! The log on standard error.

use crate::one_line::OneLine;

/// The options of the log, which every command takes.
#[derive(Debug, clap::Args)]
pub struct LogOptions {
    /// Log level (error, warn, info, debug, trace, off), or a filter such as `queuebox_engine=debug`. Default: info for
    /// `run` and `operator`, error for other commands.
    #[arg(long, global = true, value_name = "LEVEL", value_parser = log_directives)]
    log: Option<String>,

    /// Log format.
    #[arg(long, global = true, value_enum, default_value_t = LogFormat::Text)]
    log_format: LogFormat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum LogFormat {
    /// Readable text.
    Text,
    /// One JSON object per line.
    Json,
}

const LEVELS: [&str; 6] = ["error", "warn", "info", "debug", "trace", "off"];

/// Checks the level, because the library would treat an unknown word as the name of a module, and silence everything
/// else.
fn log_directives(text: &str) -> Result<String, String> {
    let levels = "must be one of error, warn, info, debug, trace, off, or a filter such as queuebox_engine=debug,info";
    let is_level = |word: &str| LEVELS.iter().any(|level| level.eq_ignore_ascii_case(word));
    // Filters on spans may contain commas.
    for part in text.split(',').map(str::trim).filter(|_| !text.contains(['[', '{'])) {
        let level = part.rsplit_once('=').map_or(part, |(_, level)| level);
        if !is_level(level) {
            return Err(format!("invalid log level {level:?}: {levels}"));
        }
    }
    // The library allows no spaces between them.
    let text = text.split(',').map(str::trim).collect::<Vec<_>>().join(",");
    tracing_subscriber::EnvFilter::builder().parse(&text).map_err(|error| format!("{error}: {levels}"))?;
    Ok(text)
}

/// Client libraries log broken connections too, but connectors and stores already do that once, with names.
const QUIET: &str = "lapin=off,async_nats=off,sqlx=off,sqlx_core=off,tiberius=off";

/// These libraries log payloads, and those of AWS also signed requests, which must not appear in a log.
const NO_PAYLOADS: &str = "lapin::returned_messages=off,aws_=off";

/// The filter for a level or filter. `usual` is the default.
fn log_filter(given: Option<&str>, usual: &str) -> tracing_subscriber::EnvFilter {
    let directives = match given {
        Some(given) => format!("{NO_PAYLOADS},{given}"),
        None => format!("{NO_PAYLOADS},{QUIET},{usual}"),
    };
    tracing_subscriber::EnvFilter::builder().parse_lossy(directives)
}

/// Starts the log. `usual` is its filter, unless the options give one.
pub fn start(options: &LogOptions, usual: &str) {
    let filter = log_filter(options.log.as_deref(), usual);
    let log =
        tracing_subscriber::fmt().with_env_filter(filter).with_writer(|| OneLine(std::io::stderr())).with_target(false);
    match options.log_format {
        LogFormat::Text => log.with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr())).init(),
        LogFormat::Json => log.json().flatten_event(true).init(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    #[derive(Clone, Default)]
    struct Written(Arc<Mutex<Vec<u8>>>);

    impl std::io::Write for Written {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    fn logged(given: Option<&str>) -> String {
        let written = Written::default();
        let writer = written.clone();
        let log = tracing_subscriber::fmt()
            .with_env_filter(log_filter(given, "info"))
            .with_writer(move || OneLine(writer.clone()))
            .finish();
        tracing::subscriber::with_default(log, || {
            tracing::warn!(target: "lapin::returned_messages", "payload");
            tracing::error!(target: "lapin::io_loop", "broken pipe");
            tracing::error!(target: "async_nats::connector", "cannot connect");
            tracing::info!("ours");
            tracing::info!(answer = %"busy\r\n2026-12-17T00:00:00Z  INFO Stopped.", "failed\nINFO Stopped.\u{202e}");
            tracing::debug!("detail");
        });
        String::from_utf8(written.0.lock().unwrap().clone()).unwrap()
    }

    #[test]
    fn one_event_is_one_line() {
        let log = logged(None);
        assert_eq!(log.lines().count(), 2, "{log}");
        assert!(log.contains(r"failed\nINFO Stopped.\u202e"), "{log}");
    }

    #[test]
    fn a_word_that_is_no_level_is_refused() {
        for right in ["info", "WARN", "off", "queuebox_engine=debug,info", "info, lapin=trace", "[publish{id=7}]=debug"]
        {
            assert!(log_directives(right).is_ok(), "{right}");
        }
        for wrong in ["inof", "", "info,verbose", "queuebox=lots", "queuebox_engine", "[=info"] {
            let refused = log_directives(wrong).unwrap_err();
            assert!(refused.contains("error, warn, info"), "{wrong}: {refused}");
        }
    }

    #[test]
    fn client_libraries_are_quiet_until_they_are_asked() {
        let says = |log: &str, words: [bool; 5]| {
            let found = ["payload", "broken pipe", "cannot connect", "ours", "detail"].map(|word| log.contains(word));
            assert_eq!(found, words, "{log}");
        };
        says(&logged(None), [false, false, false, true, false]);
        says(&logged(Some("debug")), [false, true, true, true, true]);
        says(&logged(Some("info,lapin=trace")), [false, true, true, true, false]);
        says(&logged(Some("info,lapin::returned_messages=warn")), [true, true, true, true, false]);
    }
}
