//! Finds out whether nodes would still accept a new connection from this process.
//!
//! An open connection is never verified again, so it hides a renewal that the other side does not trust, until the next
//! restart. Only the peer knows which CAs it trusts. So each check makes a TLS handshake and closes the connection.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{Instant, timeout},
};

use super::{inside::Tls, mismatch::explained};
use crate::transport::TcpConnector;

/// The interval at which it is decided whether a round of checks is due.
const TICK: Duration = Duration::from_secs(1);
/// The interval between rounds while a check fails, so that the warning ends soon after its cause.
const FAILING_INTERVAL: Duration = Duration::from_secs(3);
/// The timeout of one check. A node that does not respond is not reported here.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// The most checks that run at once.
const CHECKS_MAX: usize = 8;

/// The results of the last round of checks.
#[derive(Debug, Default)]
pub(super) struct PeerChecks {
    /// The explanation of each failure, by address. [`Self::run`] replaces it as a whole.
    failures: Mutex<BTreeMap<String, String>>,
}

impl PeerChecks {
    /// Checks `nodes` when `tls` has loaded new files, while a check fails, and otherwise once per `interval`.
    pub(super) async fn run(&self, tls: &Tls, nodes: impl Fn() -> Vec<String>, interval: Duration) {
        let (mut checked, mut checked_at) = (tls.configs(), Instant::now());
        loop {
            tokio::time::sleep(TICK).await;
            let pause = if self.failures.lock().is_empty() { interval } else { FAILING_INTERVAL };
            let current = tls.configs();
            if Arc::ptr_eq(&current, &checked) && checked_at.elapsed() < pause {
                continue;
            }
            (checked, checked_at) = (current, Instant::now());
            let checks = stream::iter(nodes()).map(|address| failure_at(tls, address)).buffer_unordered(CHECKS_MAX);
            let failures: Vec<_> = checks.collect().await;
            self.record(failures.into_iter().flatten().collect());
        }
    }

    /// Returns the explanation of each failure, by address.
    pub(super) fn failures(&self) -> BTreeMap<String, String> {
        self.failures.lock().clone()
    }

    fn record(&self, failures: BTreeMap<String, String>) {
        let former = std::mem::replace(&mut *self.failures.lock(), failures.clone());
        for (address, error) in failures.iter().filter(|(address, error)| former.get(*address) != Some(*error)) {
            tracing::warn!(
                address,
                error,
                "new connections to a node fail the TLS handshake, though open ones still work; correct the certificates before any process restarts"
            );
        }
        if failures.is_empty() && !former.is_empty() {
            tracing::info!("no node refuses new connections any more");
        }
    }
}

/// Returns one warning for each cause in `failures`, which are explanations by address.
pub fn connection_warnings(failures: &BTreeMap<String, String>) -> Vec<String> {
    let mut addresses_by_cause: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (address, cause) in failures {
        addresses_by_cause.entry(cause).or_default().push(address);
    }
    let warning =
        |(cause, addresses): (&str, Vec<&str>)| format!("new connections to {} fail: {cause}", addresses.join(", "));
    addresses_by_cause.into_iter().map(warning).collect()
}

/// Returns the address with the explanation, if the node there and this process do not accept each other.
async fn failure_at(tls: &Tls, address: String) -> Option<(String, String)> {
    let error = timeout(CHECK_TIMEOUT, handshake(tls, &address)).await.ok()?.err()?;
    (error.kind() == io::ErrorKind::InvalidData).then(|| (address, error.to_string()))
}

async fn handshake(tls: &Tls, address: &str) -> io::Result<()> {
    let mut stream = tls.configs().connect(address, TcpConnector::default().open(address).await?).await?;
    // In TLS 1.3, a client learns only by reading whether the server has accepted its certificate. If it has not, the
    // shutdown may fail, and the alert is still there to read.
    let _ = stream.shutdown().await;
    stream.read(&mut [0]).await.map(drop).map_err(explained)
}
