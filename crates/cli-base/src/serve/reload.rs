//! SIGHUP: runs the manifests as they are now.
//!
//! Everything that can fail happens while the old Relay still runs. Then its worker and its broker sources stop as they
//! would on SIGTERM, and the new ones start. The old data port takes webhooks until the new one does.

use std::{path::Path, time::Duration};

use anyhow::bail;
use queuebox_admin::Readiness;
use queuebox_api::text_file::STANDARD_INPUT;

use super::{Parts, Prepared, Server, database, fit_into_memory, load, ports::Ports, secrets};
use crate::manifests::RunOptions;

/// How long the old data port still serves the connections that it has.
const HAND_OVER: Duration = Duration::from_secs(2);

/// Builds the Relay of the current manifests, and opens its database.
pub(super) async fn prepare(options: &RunOptions, ports: &Ports) -> anyhow::Result<Prepared> {
    let mut paths = options.given.files.iter().chain(options.given.config.iter().flatten());
    if paths.any(|path| path == Path::new(STANDARD_INPUT)) {
        bail!("the manifests came from standard input, which cannot be read again: use a file");
    }
    // A named pipe may block.
    let options = options.clone();
    let mut loaded = tokio::task::spawn_blocking(move || load(&options)).await??;
    fit_into_memory(&mut loaded);
    if !ports.suit(&loaded.relay) {
        bail!("a change of the ports or addresses in Relay.spec.http requires a restart");
    }
    database::check_local_file(&loaded.relay)?;
    secrets::check(&loaded.relay, &loaded.references, &loaded.secrets, false)?;
    let parts = Parts::build(&loaded, ports)?;
    let database = database::try_open(&loaded.relay, &loaded.secrets, &ports.startup, None).await?;
    Ok(Prepared { loaded, parts, database })
}

/// Replaces `old`, and returns when nothing of it runs any more.
pub(super) async fn replace(old: Server, new: Prepared, ports: &Ports) -> anyhow::Result<Server> {
    let Server { working, serving, .. } = old;
    working.stop().await;
    let server = Server::launch(new, None, ports, Vec::new())?;
    serving.port.hand_over();
    // Ends what follows the old worker, such as `queuebox tail`. Health checks already ask the new one.
    serving.ready.send_replace(Readiness::Stopping);
    tokio::time::sleep(HAND_OVER).await;
    serving.stop(async {}).await;
    Ok(server)
}
