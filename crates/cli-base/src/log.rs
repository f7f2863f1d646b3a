//! The log on standard error.

mod queue;
mod repeats;

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io::Write as _,
    sync::{
        LazyLock, Once,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use tracing::level_filters::LevelFilter;
use tracing_subscriber::{layer::SubscriberExt as _, util::SubscriberInitExt as _};

use self::{queue::LogQueue, repeats::Repeats};
use crate::one_line::OneLine;

/// How often skipped and dropped lines are reported.
const REPORT_EVERY: Duration = Duration::from_secs(10);
/// How long the end of the process waits for the log.
const FLUSH_MAX: Duration = Duration::from_secs(5);

static QUEUE: LazyLock<LogQueue> = LazyLock::new(LogQueue::default);
static REPEATS: LazyLock<Repeats> = LazyLock::new(Repeats::default);
static STARTED: Once = Once::new();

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
    // Users who ask for details get every line.
    let repeats = filter.max_level_hint().is_some_and(|level| level <= LevelFilter::INFO).then_some(&*REPEATS);
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(|| OneLine(&*QUEUE)).with_target(false);
    let is_terminal = std::io::IsTerminal::is_terminal(&std::io::stderr());
    match options.log_format {
        LogFormat::Text => log.with_ansi(is_terminal).finish().with(repeats).init(),
        LogFormat::Json => log.json().flatten_event(true).finish().with(repeats).init(),
    }
    STARTED.call_once(|| drop(std::thread::spawn(write_lines)));
    // The usual hook would wait for a stalled pipe, and the supervisor would never hear of the panic.
    std::panic::set_hook(Box::new(|panic| {
        let trace = Some(Backtrace::capture()).filter(|trace| trace.status() == BacktraceStatus::Captured);
        QUEUE.push(format!("queuebox {panic}\n{}", trace.map(|it| it.to_string()).unwrap_or_default()).as_bytes());
    }));
}

fn write_lines() {
    let (mut reported, mut report_at, mut works) = (0, Instant::now() + REPORT_EVERY, false);
    loop {
        works |= QUEUE.write_next(&mut std::io::stderr(), report_at.saturating_duration_since(Instant::now()));
        if Instant::now() >= report_at {
            report_at = Instant::now() + REPORT_EVERY;
            REPEATS.report();
            let count = QUEUE.dropped() - reported;
            if std::mem::take(&mut works) && count > 0 {
                tracing::warn!(count, "lines of the log were dropped, because it could not be written");
                reported += count;
            }
        }
    }
}

/// The number of lines that were dropped since the last call.
pub(crate) fn newly_dropped() -> u64 {
    static COUNTED: AtomicU64 = AtomicU64::new(0);
    let dropped = QUEUE.dropped();
    dropped.saturating_sub(COUNTED.fetch_max(dropped, Relaxed))
}

/// Writes what is left of the log, and then `last_words`.
pub(crate) fn finish(last_words: &str) {
    if !STARTED.is_completed() {
        let _ = std::io::stderr().write_all(last_words.as_bytes());
        return;
    }
    REPEATS.report();
    QUEUE.push(last_words.as_bytes());
    QUEUE.wait_until_written(FLUSH_MAX);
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
    fn repeated_failures_are_counted_until_they_become_rare() {
        let written = Written::default();
        let writer = written.clone();
        let log =
            tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone()).finish().with(&*REPEATS);
        let fail =
            |destination: &str, times: u32| (0..times).for_each(|it| tracing::warn!(destination, "failure {it}"));
        let lines = || {
            REPEATS.report();
            let text = String::from_utf8(std::mem::take(&mut *written.0.lock().unwrap())).unwrap();
            text.lines().map(str::to_owned).collect::<Vec<_>>()
        };
        tracing::subscriber::with_default(log, || {
            fail("broken", 1_000);
            fail("other", 1);
            let first = lines();
            assert!(
                first[10].contains("other") && first[11].ends_with(r#"failure 999 connector="broken" count=990"#),
                "{first:?}"
            );
            for (times, expected) in [(500, 1), (2, 1), (2, 2)] {
                fail("broken", times);
                assert_eq!(lines().len(), expected);
            }
        });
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
