//! Lets a pod follow its Secret to another database before the other pods do.
//!
//! Kubernetes updates the Secret in each pod at another time. The first worker to restart would find the others on
//! other [tables](super::tables), and report a blocked rollout. So a ready worker that stops for a new address leaves a
//! marker in the pod's temporary directory, which outlives the container.

use std::path::PathBuf;

use crate::serve::host_name;

fn marker() -> PathBuf {
    std::env::temp_dir().join(format!("queuebox-new-address-{}", host_name()))
}

/// Tells the next worker of this pod that it need not compare its tables.
pub fn begin() {
    if let Err(error) = std::fs::File::create_new(marker()) {
        tracing::warn!(%error, "cannot leave a marker for the next start, which may wait for the other workers");
    }
}

/// Whether the last ready worker of this pod has stopped for a new address.
pub fn has_begun() -> bool {
    marker().exists()
}

/// Removes the marker, if there is one.
pub fn end() {
    let _ = std::fs::remove_file(marker());
}
