//! Renews a running node's start token, which outdates all earlier copies of its data folder (rule C8).
//!
//! A renewal is durable in the identity file before it is proposed, so a crash never leaves the folder behind the log.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use ringhold_model::cluster::Command;
use ringhold_rpc::Deadline;
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout_at},
};

use crate::{folder::Folder, handle::ProposeError, identity::Identity, shared::Shared};

/// The timeout of one attempt to record a missing token. It allows for slow disks.
const ATTEMPT_MAX: Duration = Duration::from_secs(10);
/// The pause between those attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Passes renewals to the lifecycle task, which alone writes the identity file.
#[derive(Default)]
pub(crate) struct TokenRenewals {
    /// The number of the latest renewal that was asked for.
    wanted: AtomicU64,
    /// Wakes the lifecycle task, which then calls [`Self::store`].
    pub(crate) due: Notify,
    /// The number of the latest renewal in the identity file.
    stored: watch::Sender<u64>,
}

impl TokenRenewals {
    /// Writes the latest renewal to the identity file. A failure is only logged, because the former token stays valid.
    pub(crate) async fn store(&self, identity: &mut Identity, folder: &Folder) {
        let number = self.wanted.load(SeqCst);
        identity.lineage.starts.renew(number);
        match identity.save_in_background(folder).await {
            Ok(()) => drop(self.stored.send_replace(number)),
            Err(error) => {
                tracing::warn!(%error, "cannot write a new start token to the identity file, so an outdated copy of the data folder may go unnoticed")
            }
        }
    }
}

/// Renews the token in the folder and then in the log. Returns false if the caller should try again later.
pub(crate) async fn renew(shared: &Shared, deadline: Deadline) -> bool {
    let (renewals, me) = (&shared.token_renewals, shared.me());
    let Some(node) = me.node.filter(|_| shared.incarnation().is_some()) else { return false };
    let (number, mut stored) = (renewals.wanted.fetch_add(1, SeqCst) + 1, renewals.stored.subscribe());
    renewals.due.notify_one();
    let storing = timeout_at(deadline.instant(), async { stored.wait_for(|stored| *stored >= number).await.is_ok() });
    if shared.cancel.run_until_cancelled(storing).await != Some(Ok(true)) {
        return false;
    }
    let command = Command::NoteStart { node, birth: me.birth, starts: me.starts.clone().renew(number) };
    // Only a removed node is rejected, and no copy of its folder can start again.
    matches!(shared.submit(shared.name(command), deadline).await, Ok(_) | Err(ProposeError::Rejected(_)))
}

/// Records the token of a first start, which the check of the folder skips.
pub(crate) async fn record_missing_token(shared: Arc<Shared>) {
    let mut states = shared.view.subscribe();
    let recording = async {
        while shared.incarnation().is_none() {
            // The wait cannot fail, because `shared` holds the sender.
            drop(states.changed().await);
        }
        let recorded = shared.me().node.and_then(|node| Some(shared.view.own_state().starts.get(&node)?.boot));
        while recorded != Some(shared.me().boot) && !renew(&shared, Deadline::after(ATTEMPT_MAX)).await {
            sleep(PAUSE).await;
        }
    };
    shared.cancel.run_until_cancelled(recording).await;
}
