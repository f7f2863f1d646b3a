//! Hands the messages of one request to a broker, which keeps them apart.
//!
//! A *run* is the messages among which the broker must keep the order. That is all messages of a key, or one run for each
//! of its topics at the broker. A key whose dead letter [would hold it](super::holds) has only one run, because no later
//! message may be stored before that one has failed.

use std::ops::Range;

use queuebox_core::ports::Delivery;

use crate::config::DestinationConfig;

/// What has become of a message of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// The result of the request is that of this message.
    Attempted,
    /// It has failed for a reason that is not known yet.
    Failed,
    Unsent,
}

pub struct Runs {
    /// The messages, one run after the other.
    deliveries: Vec<Delivery>,
    /// The place that each of them has in the request.
    places: Vec<usize>,
    /// What is still to be sent of each run. None of these is empty.
    rests: Vec<Range<usize>>,
}

impl Runs {
    /// Takes the messages of a request, in which those of a key are next to each other. The first one stays the first.
    pub fn new(deliveries: Vec<Delivery>, destination: &DestinationConfig) -> Self {
        // A run is known by the place of its first message.
        let mut run_of = Vec::with_capacity(deliveries.len());
        for of_key in deliveries.chunk_by(|it, next| it.key.is_some() && it.key == next.key) {
            let is_one_run = of_key.len() == 1 || of_key.iter().any(|it| destination.settings.holding.holds(&it.topic));
            let mut runs: Vec<(Option<String>, usize)> = Vec::new();
            for delivery in of_key {
                let topic = if is_one_run { None } else { destination.port.topic_of(delivery) };
                let known = runs.iter().find(|(of_run, _)| *of_run == topic).map(|(_, run)| *run);
                runs.extend(known.is_none().then_some((topic, run_of.len())));
                run_of.push(known.unwrap_or(run_of.len()));
            }
        }
        let mut sorted = Vec::from_iter(deliveries.into_iter().enumerate());
        sorted.sort_by_key(|(place, _)| run_of[*place]);
        let (places, deliveries): (Vec<usize>, _) = sorted.into_iter().unzip();
        let mut rests: Vec<Range<usize>> = Vec::new();
        for run in places.chunk_by(|place, next| run_of[*place] == run_of[*next]) {
            let start = rests.last().map_or(0, |last| last.end);
            rests.push(start..start + run.len());
        }
        Self { deliveries, places, rests }
    }

    /// What is still to be sent, or `None` if every run has ended.
    pub fn rests(&self) -> Option<Vec<&[Delivery]>> {
        (!self.rests.is_empty()).then(|| self.rests.iter().map(|rest| &self.deliveries[rest.clone()]).collect())
    }

    /// Takes how many messages of each [rest](Self::rests) are delivered. A run ends at a message that has failed.
    pub fn advance(&mut self, delivered: &[usize], fates: &mut [Fate]) {
        for (rest, &count) in self.rests.iter_mut().zip(delivered) {
            let places = &self.places[rest.clone()];
            if count == 0 {
                fates[places[0]] = Fate::Failed;
                rest.start = rest.end;
            } else {
                places[..count].iter().for_each(|place| fates[*place] = Fate::Attempted);
                rest.start += count;
            }
        }
        self.rests.retain(|rest| !rest.is_empty());
    }

    /// Notes that the next message of every run has failed.
    pub fn fail(&mut self, fates: &mut [Fate]) {
        self.advance(&vec![0; self.rests.len()], fates);
    }
}
