//! Logs a failure of a Source or Destination a few times, and then only counts it.
//!
//! A failure is a warning, an error or a failed attempt with the field `source` or `destination`. Two are alike if they
//! have the same value there, and come from the same place in the code.

use std::{collections::HashMap, fmt};

use parking_lot::Mutex;
use tracing::{Event, Level, Subscriber, callsite::Identifier, field::Field};
use tracing_subscriber::layer::{Context, Layer};

/// This many alike failures are logged between two reports.
const LINES_MAX: u64 = 10;

#[derive(Default)]
pub struct Repeats(Mutex<HashMap<(Identifier, String), Repeat>>);

#[derive(Default)]
struct Repeat {
    logged: u64,
    skipped: u64,
    last_skipped: String,
}

impl Repeats {
    /// Logs the counts. A failure that is still frequent gets no lines of its own until the next report.
    pub fn report(&self) {
        let mut counts = Vec::new();
        self.0.lock().retain(|(_, name), repeat| {
            let skipped = std::mem::take(&mut repeat.skipped);
            counts.extend((skipped > 0).then(|| (name.clone(), skipped, std::mem::take(&mut repeat.last_skipped))));
            skipped > LINES_MAX
        });
        for (connector, count, last) in counts {
            tracing::warn!(connector, count, "similar lines were skipped, the last one: {last}");
        }
    }
}

impl<S: Subscriber> Layer<S> for &'static Repeats {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if *metadata.level() > Level::WARN && metadata.fields().field("failed_attempts").is_none() {
            return true;
        }
        let Some(name) = value_of(event, &["source", "destination"]) else { return true };
        let mut repeats = self.0.lock();
        let repeat = repeats.entry((metadata.callsite(), name.trim_matches('"').to_owned())).or_default();
        if repeat.logged < LINES_MAX {
            repeat.logged += 1;
            return true;
        }
        repeat.skipped += 1;
        repeat.last_skipped = value_of(event, &["message"]).unwrap_or_default();
        false
    }
}

fn value_of(event: &Event<'_>, names: &[&str]) -> Option<String> {
    let mut found = None;
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        if names.contains(&field.name()) {
            found = Some(format!("{value:?}"));
        }
    });
    found
}
