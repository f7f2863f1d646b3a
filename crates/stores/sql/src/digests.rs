//! Reads the digests by which the intake recognizes true repeats.

use queuebox_core::{
    Fault,
    ports::{erasure::BODY_DIGEST, inbox::StoredDigest},
};

use crate::{
    portable::{Portable, texts},
    template::fill,
};

const DIGESTS: &str = "
SELECT {readable {i.idempotency_key}}, {only_member {i.headers} | {digest}}
  FROM {inbox} WHERE {i.source} = {?} AND {i.idempotency_key} IN ({keys})";

/// Implements [`Inbox::stored_digests`](queuebox_core::ports::Inbox::stored_digests).
///
/// # Errors
/// The database failed.
pub async fn read<P: Portable>(store: &P, source: &str, keys: &[&str]) -> Result<Vec<StoredDigest>, Fault> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let query = fill(DIGESTS, &[("digest", BODY_DIGEST), ("keys", &vec!["{?}"; keys.len()].join(", "))]);
    let rows = texts(store, &query, &[&[source], keys].concat()).await?;
    Ok(rows.into_iter().map(|[key, headers]| StoredDigest::in_headers(key, &headers)).collect())
}
