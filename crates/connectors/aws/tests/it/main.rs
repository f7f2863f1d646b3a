//! The connector against the emulator moto, and against scripted responses for what that never says.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "helpers of tests")]

mod destination;
mod outcomes;
mod source;
mod tokens;

use queuebox_aws::{Credentials, Identity, Service};
use queuebox_conformance::destination::Trouble;
use queuebox_testkit::{AWS_REGION, CANARY, Proxy, ProxyMode};

/// With made-up credentials, so that the SDK's chain is never asked.
fn service(endpoint: String) -> Service {
    let identity = Identity::with_credentials(AWS_REGION, Credentials::new("test", CANARY, None, None, "test"));
    Service { identity, endpoint: Some(endpoint) }
}

fn disturb(proxy: &Proxy, trouble: Trouble) {
    match trouble {
        Trouble::None => proxy.set(ProxyMode::Pass),
        Trouble::Cut => proxy.cut(),
        Trouble::Away => {
            proxy.set(ProxyMode::Refuse);
            proxy.cut();
        }
        Trouble::Silent => proxy.set(ProxyMode::Stall),
        Trouble::Deaf => proxy.set(ProxyMode::HoldReplies),
    }
}
