//! Renews the node's start token after rows on its disks have changed, so that the cluster refuses a volume snapshot with
//! older rows (rule C8). A node that writes no rows adds nothing to the Raft log.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use ringhold_rpc::Deadline;

use crate::tiering::{Store, Tiering};

/// The shortest interval between renewals, in seconds. Larger clusters wait one second per node, because every
/// renewal sends a new cluster state to all routers.
const INTERVAL_MIN_S: usize = 5;
/// The timeout of a periodic renewal. It allows for slow disks.
const RENEWAL_MAX: Duration = Duration::from_secs(10);
/// The longest delay of a stop by the last renewal. It allows for an election.
const LAST_RENEWAL_MAX: Duration = Duration::from_secs(2);

impl Tiering {
    /// Renews the token and the stores' progress rows periodically while rows change.
    pub(crate) async fn keep_renewing_token(&self) {
        while self.stores.disks().next().is_some() {
            let seconds = self.base.control.state().candidates().len().max(INTERVAL_MIN_S);
            tokio::time::sleep(Duration::from_secs(seconds as u64)).await;
            self.renew_token(RENEWAL_MAX).await;
            let mut progress = self.progress.lock().await;
            progress.record().await;
            progress.advance(self).await;
        }
    }

    /// Renews the token of a stopping node that has written its last row, unless the cluster has no leader.
    pub(crate) async fn renew_last_token(&self) {
        let recording = async {
            let mut progress = self.progress.lock().await;
            progress.advance(self).await;
            progress.record().await;
        };
        // A sick disk must not delay the stop.
        drop(tokio::time::timeout(LAST_RENEWAL_MAX, recording).await);
        if self.base.control.status().leader.is_some() {
            self.renew_token(LAST_RENEWAL_MAX).await;
        }
    }

    async fn renew_token(&self, timeout: Duration) {
        let changes = self.stores.disks().map(Store::changes).sum();
        if changes > self.renewed_changes.load(Relaxed) && self.base.control.renew_token(Deadline::after(timeout)).await
        {
            self.renewed_changes.store(changes, Relaxed);
            tracing::debug!("renewed the start token");
        }
    }
}
