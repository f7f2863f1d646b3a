//! Finds a broker message whose expressions end every worker, and makes it a dead letter.
//!
//! Such a message has no row yet that could count its crashes. But it comes again, so only batches with a redelivered
//! message pay for this: a mark is saved before they are evaluated, and removed afterwards. A mark that is still there
//! shows a crash. From then on each message is marked by itself, until one has [`CRASHES_MAX`].
//!
//! Workers share the mark of a source. One that overwrites it by accident only delays the count.

use queuebox_core::{
    Fault,
    ports::{Admission, Received, Record},
};

use super::{SourceIntake, prepare::Prepared};
use crate::inbox::attributes::digest;

pub(super) const CRASHES_MAX: u32 = 3;

/// An older mark is that of a message that no longer comes.
pub(super) const MARK_LASTS_US: i64 = 3_600_000_000;

/// The marked message if it is not known which one of a batch it is.
const ANY: &str = "any";

const NO_MARK: &str = "none";

pub(super) fn too_many_crashes(crashes: u32) -> String {
    format!(
        "workers crashed {crashes} times during the expressions for this message: simplify them, or give the worker \
         more memory"
    )
}

impl SourceIntake {
    /// If the database fails, nothing is counted. Then nothing is stored either.
    pub(super) async fn prepare_counting_crashes(&self, batch: Vec<Received>) -> Vec<Prepared> {
        let Ok(mark) = self.read_mark().await else { return self.prepare_all(batch).await };
        let prepared = match mark {
            None => {
                self.mark(ANY, 1).await;
                self.prepare_all(batch).await
            }
            Some((marked, _)) if marked != ANY && !batch.iter().any(|received| digest(&received.body) == marked) => {
                return self.prepare_all(batch).await;
            }
            Some((marked, crashes)) => self.prepare_singly(batch, &marked, crashes).await,
        };
        self.save_mark(NO_MARK).await;
        prepared
    }

    async fn prepare_singly(&self, batch: Vec<Received>, mut marked: &str, mut crashes: u32) -> Vec<Prepared> {
        let (mut prepared, mut batch) = (Vec::with_capacity(batch.len()), batch.into_iter());
        let mut can_mark = true;
        while let Some(received) = batch.next() {
            let own = digest(&received.body);
            if own == marked && crashes >= CRASHES_MAX {
                prepared.push(self.rejected_unread(received, &too_many_crashes(crashes)));
                // This one must be acknowledged before another one can end the worker.
                let fault = Fault::transient("crashes", "a message before it has crashed workers");
                prepared.extend(batch.map(|_| Prepared::Answered(Admission::Failed(fault.clone()))));
                break;
            }
            // Messages before the marked one have passed already.
            if can_mark && (marked == ANY || own == marked) {
                can_mark = self.mark(&own, crashes + 1).await;
                (marked, crashes) = (ANY, 1);
            }
            prepared.push(self.prepare(received).await);
        }
        prepared
    }

    /// The digest of the marked body or [`ANY`], and the crashes so far.
    async fn read_mark(&self) -> Result<Option<(String, u32)>, Fault> {
        let saved = self.parts.admissions.inbox().record(self.record_of_marks()).await?;
        Ok(saved.and_then(|saved| {
            let [marked, crashes, at_us] = *saved.split(' ').collect::<Vec<_>>() else { return None };
            let age_us = self.parts.ids.now_us().saturating_sub(at_us.parse().ok()?);
            (age_us < MARK_LASTS_US).then_some((marked.to_owned(), crashes.parse().ok()?))
        }))
    }

    /// `crashes`: what counts if the process ends now.
    async fn mark(&self, marked: &str, crashes: u32) -> bool {
        self.save_mark(&format!("{marked} {crashes} {}", self.parts.ids.now_us())).await
    }

    pub(super) async fn save_mark(&self, mark: &str) -> bool {
        let saved = self.parts.admissions.inbox().save_record(self.record_of_marks(), mark).await;
        saved.inspect_err(|fault| tracing::debug!(source = self.config.name, %fault, "cannot count crashes")).is_ok()
    }

    pub(super) fn record_of_marks(&self) -> Record<'_> {
        Record::Crashes { source: &self.config.name }
    }
}
