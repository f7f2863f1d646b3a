//! The output of commands, as text or as one JSON value on standard output, and the progress of long work.

use std::{
    fmt,
    io::{self, Write as _},
    time::Duration,
};

use clap::ValueEnum;
use indicatif::{ProgressBar, ProgressStyle};
use queuebox_core::terminal::json_line;
pub use queuebox_core::terminal::{printable, visible};
use serde::Serialize;

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Output {
    /// Readable text.
    #[default]
    Text,
    /// JSON.
    Json,
}

/// `print!` for standard output whose reader may have gone. `queuebox generate crds | head -1` must not fail.
#[macro_export]
macro_rules! out {
    ($($text:tt)*) => { $crate::output::write(format_args!($($text)*), "") };
}

/// `println!` with the same behaviour.
#[macro_export]
macro_rules! outln {
    () => { $crate::output::write(format_args!(""), "\n") };
    ($($text:tt)*) => { $crate::output::write(format_args!($($text)*), "\n") };
}

/// Implements [`out!`] and [`outln!`], whose text is for users to read.
pub fn write(text: fmt::Arguments<'_>, end: &str) {
    print_exact(&format!("{}{end}", printable(&text.to_string())));
}

/// Prints what another program reads, such as SQL, without any change. If the reader has gone, there is nothing left to do.
pub fn print_exact(text: &str) {
    let mut stdout = io::stdout().lock();
    let written = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
    match written {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => {
            eprintln!("queuebox: cannot write to standard output: {error}");
            std::process::exit(1);
        }
        Ok(()) => {}
    }
}

/// Prints a result as one line of JSON.
///
/// # Errors Never, because results are plain data.
pub fn print_json(result: &impl Serialize) -> anyhow::Result<()> {
    print_exact(&json_line(&serde_json::to_string(result)?));
    Ok(())
}

/// Prints a result as JSON with a line for each value.
///
/// # Errors Never, because results are plain data.
pub fn print_pretty_json(result: &impl Serialize) -> anyhow::Result<()> {
    print_exact(&String::from_iter(serde_json::to_string_pretty(result)?.lines().map(json_line)));
    Ok(())
}

/// Shows the progress of long work on standard error, if that is a terminal and the output is not JSON. Disappears at
/// the end.
pub struct Progress(ProgressBar);

impl Progress {
    /// Work that counts rows.
    pub fn of_rows(what: &'static str, output: Output) -> Self {
        Self::begin(what, output == Output::Text, "{spinner} {msg}: {human_pos} rows, {per_sec}, {elapsed}")
    }

    /// Work without a count, which only shows the time.
    pub fn of_time(what: &'static str, output: Output) -> Self {
        Self::begin(what, output == Output::Text, "{spinner} {msg}, {elapsed}")
    }

    fn begin(what: &'static str, shown: bool, template: &str) -> Self {
        let bar = if shown { ProgressBar::new_spinner() } else { ProgressBar::hidden() }.with_message(what);
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        bar.tick();
        bar.enable_steady_tick(Duration::from_millis(200));
        Self(bar)
    }

    /// Sets the number of rows so far.
    pub fn at(&self, rows: u64) {
        self.0.set_position(rows);
    }

    /// Begins a part of the work. Without a terminal this prints a line, so that a log shows the progress.
    pub fn part(&self, name: &str) {
        if self.0.is_hidden() {
            eprintln!("{name} …");
        } else {
            self.0.set_message(name.to_owned());
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_characters_are_shown_and_json_keeps_its_meaning() {
        assert_eq!(printable("a\u{202e}b\u{200b}\r"), r"a\u202eb\u200b\u000d");
        let key = "ü\\\u{202e}\u{7f}\u{92}";
        let json = serde_json::to_string(key).unwrap();
        assert_eq!(serde_json::from_str::<String>(&printable(&json)).unwrap(), key);
    }

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        assert_eq!(printable("a\tb\r\nc\n"), "a\tb\nc\n");
        assert_eq!(printable("ok\rdead \u{1b}[2J"), r"ok\u000ddead \u001b[2J");
    }
}
