//! The part of a Source's activity that must outlive a worker, and that every worker must know.
//!
//! Workers exchange it through the database without a lock. So merging the same history twice changes nothing, and a
//! worker whose write was overwritten can write again.

use std::time::Duration;

use jiff::Timestamp;

use super::REMEMBERED;

/// Webhooks that were not stored, and that their sender must deliver again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LostWebhooks {
    /// A lower bound, because the counts of workers that lose webhooks at the same time are not added.
    pub count: u64,
    /// When the first one was received.
    pub first: Timestamp,
    /// When the last one was received.
    pub last: Timestamp,
}

/// When a Source received its last message, and what it has lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct History {
    /// When the last message arrived, whatever became of it.
    pub last_arrival: Option<Timestamp>,
    /// The recent losses.
    pub lost: Option<LostWebhooks>,
}

impl History {
    /// Records a webhook that was not stored.
    pub fn add_lost(&mut self, received_at: Timestamp) {
        self.expire();
        let count = self.lost.map_or(0, |lost| lost.count) + 1;
        self.add_period(LostWebhooks { count, first: received_at, last: received_at });
    }

    pub(crate) fn merge(&mut self, mut other: Self) {
        self.expire();
        other.expire();
        self.last_arrival = self.last_arrival.max(other.last_arrival);
        if let Some(lost) = other.lost {
            self.add_period(lost);
        }
    }

    fn add_period(&mut self, other: LostWebhooks) {
        let lost = self.lost.get_or_insert(other);
        lost.count = lost.count.max(other.count);
        lost.first = lost.first.min(other.first);
        lost.last = lost.last.max(other.last);
    }

    pub(super) fn expire(&mut self) {
        self.lost.take_if(|lost| age(lost.last) >= REMEMBERED);
    }

    /// The stored form: `LAST_ARRIVAL`, and after a loss `COUNT FIRST LAST`.
    pub(crate) fn text(&self) -> String {
        let last_arrival = self.last_arrival.map_or("-".to_owned(), |at| at.to_string());
        match self.lost {
            Some(LostWebhooks { count, first, last }) => format!("{last_arrival} {count} {first} {last}"),
            None => last_arrival,
        }
    }

    pub(crate) fn parse(text: &str) -> Self {
        let words: Vec<&str> = text.split(' ').collect();
        let time = |index: usize| words.get(index)?.parse::<Timestamp>().ok();
        let lost = || Some(LostWebhooks { count: words.get(1)?.parse().ok()?, first: time(2)?, last: time(3)? });
        Self { last_arrival: time(0), lost: lost() }
    }
}

/// Zero for a time in the future, which the clock of another worker may give.
pub(super) fn age(time: Timestamp) -> Duration {
    Timestamp::now().duration_since(time).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_covers_the_losses_of_all_workers_but_not_old_ones() {
        let now = Timestamp::now();
        let ago = |hours: u64| now - Duration::from_secs(hours * 3600);
        let stored = |hours: &[u64]| {
            let mut history = History::default();
            hours.iter().for_each(|hours| history.add_lost(ago(*hours)));
            History::parse(&history.text())
        };
        let mut history = stored(&[30, 3, 5]);
        for other in [stored(&[1]), stored(&[1]), stored(&[25]), History::parse("")] {
            history.merge(other);
        }
        assert_eq!(history.lost, Some(LostWebhooks { count: 2, first: ago(5), last: ago(1) }));
    }
}
