//! End-to-end tests on a real Kubernetes node, under the load of a prober that counts: every accepted message arrives, in order per
//! key, and repeats are counted. `./dev test gate-node node` starts the node and stops it.

mod autoscaling;
mod init;
mod installation;
mod keda;
mod kubernetes_page;
mod layer;
mod node;
mod outages;
#[cfg(target_os = "linux")]
mod partitions;
mod plugin;
mod prober;
mod relays;
mod renaming;
mod rollouts;
mod soak;
mod stalled;
mod team;
mod terminal;
