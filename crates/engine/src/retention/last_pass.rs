//! The [record](queuebox_core::ports::Record::Cleanup) by which all workers know when and how a table was cleaned up.

use std::time::Duration;

use queuebox_core::ports::{outbox::PruneRule, records::RECORD_MAX};

use super::{CleanupProblem, TableRetention};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LastPass {
    /// When the last complete pass ended, by the database's clock. 0 if none has.
    pub ended_at_us: i64,
    /// The rules that it applied, as [`rules_of`] writes them.
    pub rules: String,
    pub problem: Option<CleanupProblem>,
}

pub fn rules_of(keep: &TableRetention) -> String {
    let write = |rule: Option<PruneRule>| match rule {
        None => "all".to_owned(),
        Some(PruneRule::OlderThan(age_ms)) => format!("{age_ms}ms"),
        Some(PruneRule::Beyond(count)) => count.to_string(),
    };
    format!("{}/{}", write(keep.rule), write(keep.dead_rule))
}

impl LastPass {
    pub fn parse(content: &str) -> Option<Self> {
        let mut words = content.splitn(4, ' ');
        let ended_at_us = words.next()?.parse().ok()?;
        let rules = words.next()?.to_owned();
        let has_stopped = words.next()? == "failed";
        let problem = words.next().map(|detail| CleanupProblem { detail: detail.to_owned(), has_stopped });
        Some(Self { ended_at_us, rules, problem })
    }

    pub fn content(&self) -> String {
        let outcome = match &self.problem {
            None => "done".to_owned(),
            Some(CleanupProblem { detail, has_stopped: false }) => format!("skipped {detail}"),
            Some(CleanupProblem { detail, has_stopped: true }) => format!("failed {detail}"),
        };
        let mut content = format!("{} {} {outcome}", self.ended_at_us, self.rules);
        content.truncate(content.floor_char_boundary(RECORD_MAX));
        content
    }

    /// The time until the next pass. It is due at once after a failure, with other rules, or if the clock was set back.
    pub fn due_in(&self, keep: &TableRetention, now_us: i64) -> Duration {
        let has_failed = self.problem.as_ref().is_some_and(|problem| problem.has_stopped);
        if has_failed || self.rules != rules_of(keep) || now_us < self.ended_at_us {
            return Duration::ZERO;
        }
        keep.cleanup_interval.saturating_sub(Duration::from_micros(now_us.abs_diff(self.ended_at_us)))
    }
}
