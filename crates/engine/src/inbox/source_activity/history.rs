//! The part of a Source's activity that must outlive a worker, and that every worker must know.
//!
//! Workers exchange it through the database without a lock. So merging the same history twice changes nothing, and a
//! worker whose write was overwritten can write again.

use jiff::{SignedDuration, Timestamp};

use crate::source_events::{REMEMBERED, age};

/// This many rejections in a row are no stray requests, and neither are two that are this far apart.
const REJECTIONS_MIN: u64 = 3;
const REJECTING_MIN: SignedDuration = SignedDuration::from_secs(10);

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
    /// The recent webhooks that the database did not take.
    pub lost: Option<LostWebhooks>,
    /// From the first to the last recent time in which it rejected every webhook, or refused one without keeping it.
    pub rejected: Option<LostWebhooks>,
    /// The rejections since the last message.
    rejecting: Option<LostWebhooks>,
}

impl History {
    /// Records a webhook that was not stored.
    pub fn add_lost(&mut self, received_at: Timestamp) {
        self.expire();
        add_one(&mut self.lost, received_at);
    }

    /// Records a request that was rejected as wrong.
    pub fn add_rejected(&mut self, received_at: Timestamp) {
        self.expire();
        add_one(&mut self.rejecting, received_at);
        self.keep_rejections();
    }

    /// Records a verified webhook that was refused and not kept. It is no stray request, even between good ones.
    pub fn add_refused(&mut self, received_at: Timestamp) {
        self.expire();
        add_one(&mut self.rejected, received_at);
    }

    /// The rejections since the last message, unless they may be stray requests.
    pub fn rejects_all(&self) -> Option<LostWebhooks> {
        let is_lasting =
            |it: &LostWebhooks| it.count >= REJECTIONS_MIN || it.last.duration_since(it.first) >= REJECTING_MIN;
        self.rejecting.filter(is_lasting)
    }

    fn keep_rejections(&mut self) {
        let lasting = self.rejects_all();
        add_period(&mut self.rejected, lasting);
    }

    pub(crate) fn merge(&mut self, mut other: Self) {
        self.last_arrival = self.last_arrival.max(other.last_arrival);
        other.last_arrival = self.last_arrival;
        self.expire();
        other.expire();
        add_period(&mut self.lost, other.lost);
        add_period(&mut self.rejected, other.rejected);
        add_period(&mut self.rejecting, other.rejecting);
        self.keep_rejections();
    }

    pub(super) fn expire(&mut self) {
        for period in [&mut self.lost, &mut self.rejected, &mut self.rejecting] {
            period.take_if(|it| age(it.last) >= REMEMBERED);
        }
        self.rejecting.take_if(|it| self.last_arrival > Some(it.first));
    }

    /// The stored form: `LAST_ARRIVAL`, and then `COUNT FIRST LAST` for each of the three periods. Dashes stand for what is
    /// missing, and are left out at the end. Earlier releases read and write only the first period.
    pub(crate) fn text(&self) -> String {
        let last_arrival = self.last_arrival.map_or("-".to_owned(), |at| at.to_string());
        let periods = [self.lost, self.rejected, self.rejecting].map(|period| match period {
            Some(LostWebhooks { count, first, last }) => format!(" {count} {first} {last}"),
            None => " - - -".to_owned(),
        });
        last_arrival + periods.concat().trim_end_matches(" -")
    }

    pub(crate) fn parse(text: &str) -> Self {
        let words: Vec<&str> = text.split(' ').collect();
        let time = |index: usize| words.get(index)?.parse::<Timestamp>().ok();
        let period = |at: usize| {
            Some(LostWebhooks { count: words.get(at)?.parse().ok()?, first: time(at + 1)?, last: time(at + 2)? })
        };
        Self { last_arrival: time(0), lost: period(1), rejected: period(4), rejecting: period(7) }
    }
}

fn add_one(period: &mut Option<LostWebhooks>, at: Timestamp) {
    let count = period.map_or(0, |it| it.count) + 1;
    add_period(period, Some(LostWebhooks { count, first: at, last: at }));
}

fn add_period(period: &mut Option<LostWebhooks>, other: Option<LostWebhooks>) {
    let Some(other) = other else { return };
    let period = period.get_or_insert(other);
    period.count = period.count.max(other.count);
    period.first = period.first.min(other.first);
    period.last = period.last.max(other.last);
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn rejections_count_only_without_a_message_between_them() {
        let now = Timestamp::now();
        let ago = |seconds: u64| now - Duration::from_secs(seconds);
        let mut history = History::default();
        for seconds in [90, 60, 30] {
            history.add_rejected(ago(seconds));
            history.last_arrival = Some(ago(seconds - 1));
        }
        assert_eq!(history.rejected, None);
        // Two workers get one each.
        let mut other = History::default();
        history.add_rejected(ago(20));
        other.add_rejected(ago(5));
        history.merge(History::parse(&other.text()));
        let period = Some(LostWebhooks { count: 1, first: ago(20), last: ago(5) });
        assert_eq!((history.rejects_all(), history.rejected), (period, period));
        history.merge(History { last_arrival: Some(now), ..History::default() });
        let history = History::parse(&history.text());
        assert_eq!((history.rejects_all(), history.rejected), (None, period));
    }

    #[test]
    fn stored_form_fits_its_record_and_begins_as_earlier_releases_read_it() {
        let at: Timestamp = "2027-01-04T10:00:00.123456789Z".parse().unwrap();
        let period = Some(LostWebhooks { count: 9_999_999_999, first: at, last: at });
        let full = History { last_arrival: Some(at), lost: period, rejected: period, rejecting: period };
        assert!(full.text().len() <= queuebox_core::ports::records::RECORD_MAX);
        assert_eq!(History::default().text(), "-");
        assert_eq!(History { rejected: None, rejecting: None, ..full }.text(), format!("{at} 9999999999 {at} {at}"));
    }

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
