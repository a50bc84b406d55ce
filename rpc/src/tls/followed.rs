//! Reloads a TLS configuration when its files change, so that a process picks up a new certificate without a restart.

use std::{
    collections::BTreeMap,
    fmt, fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use tokio_rustls::rustls::pki_types::CertificateDer;

use super::{
    files::Fault,
    identity::{days_left_when_few, expires_at},
    pem::PemFile,
};

/// The interval at which the files are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between log warnings about a certificate that expires soon.
const REMINDER_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

/// [`certificate_warnings`] reports a certificate that expires within this many days. The Prometheus alert has the same
/// threshold.
const EXPIRY_WARNING_DAYS: i64 = 14;

/// The expiry time of each loaded certificate, by the name of its owner. It is global to the process, like the metrics
/// that expose it.
static EXPIRY_TIMES: Mutex<BTreeMap<&'static str, i64>> = Mutex::new(BTreeMap::new());

/// Returns the owner's name and the expiry time, in Unix seconds, of each certificate that this process presents.
pub fn certificate_ends() -> Vec<(&'static str, i64)> {
    EXPIRY_TIMES.lock().iter().map(|(name, end)| (*name, *end)).collect()
}

/// Returns a warning for each certificate that has expired or expires within two weeks.
pub fn certificate_warnings() -> Vec<String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs() as i64);
    certificate_ends()
        .into_iter()
        .filter_map(|(name, end)| expiry_warning(name, (end - now).div_euclid(24 * 3_600)))
        .collect()
}

fn expiry_warning(name: &str, days: i64) -> Option<String> {
    let when = match days {
        ..0 => "has ended".to_owned(),
        0..=EXPIRY_WARNING_DAYS => format!("ends in {days} days"),
        _ => return None,
    };
    Some(format!("the certificate of {name} {when}; put a new one in its place, which needs no restart"))
}

/// A value, such as a TLS configuration, that is built from files and rebuilt when they change.
pub struct Followed<T> {
    /// The name of the certificate's owner, for logs and metrics.
    name: &'static str,
    /// The files to monitor. The first is the certificate.
    files: Vec<PathBuf>,
    make: Box<dyn Fn() -> Result<T, Fault> + Send + Sync>,
    /// The current value. [`Self::follow`] replaces it, and every new connection reads it.
    current: ArcSwap<T>,
}

impl<T> fmt::Debug for Followed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Followed").field("files", &self.files).finish_non_exhaustive()
    }
}

impl<T> Followed<T> {
    /// Builds the initial value with `make`. The first of `files` must be the certificate, and `name` names its owner
    /// in logs.
    pub fn load(
        name: &'static str,
        files: Vec<PathBuf>,
        make: impl Fn() -> Result<T, Fault> + Send + Sync + 'static,
    ) -> Result<Self, Fault> {
        let current = ArcSwap::from_pointee(make()?);
        let followed = Self { name, files, make: Box::new(make), current };
        followed.record_expiry();
        Ok(followed)
    }

    /// Returns the current value.
    pub fn current(&self) -> Arc<T> {
        self.current.load_full()
    }

    /// Rebuilds the value whenever the files change, for as long as this future is polled. Unusable files leave the
    /// current value in place. It also logs a daily warning when the certificate expires soon.
    pub async fn follow(&self) {
        tokio::join!(self.reload_on_change(), self.remind());
    }

    fn certificate(&self) -> Option<CertificateDer<'static>> {
        PemFile { setting: self.name, path: self.files.first()? }.certificates().ok()?.into_iter().next()
    }

    fn record_expiry(&self) {
        if let Some(end) = self.certificate().and_then(|certificate| expires_at(&certificate)) {
            EXPIRY_TIMES.lock().insert(self.name, end);
        }
    }

    async fn remind(&self) {
        loop {
            if let Some(days) = self.certificate().and_then(|certificate| days_left_when_few(&certificate)) {
                tracing::warn!(days, "the certificate of {} must be renewed", self.name);
            }
            tokio::time::sleep(REMINDER_INTERVAL).await;
        }
    }

    async fn reload_on_change(&self) {
        let mut seen = self.file_versions();
        let mut was_unfit = false;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let now = self.file_versions();
            let is_settled = now == seen;
            if is_settled && !was_unfit {
                continue;
            }
            was_unfit = match (self.make)() {
                Ok(made) => {
                    self.current.store(Arc::new(made));
                    self.record_expiry();
                    tracing::info!("{} has a new certificate", self.name);
                    false
                }
                // The files have just changed, so the key is probably still being written. Retry once before logging an
                // error.
                Err(_) if !is_settled => true,
                Err(error) => {
                    tracing::error!(
                        %error,
                        "the new certificate cannot be used; {} goes on with the present one",
                        self.name
                    );
                    false
                }
            };
            seen = now;
        }
    }

    /// Returns the modification time and the size of each file.
    fn file_versions(&self) -> Vec<Option<(SystemTime, u64)>> {
        let version_of = |path: &Path| {
            let known = fs::metadata(path).ok()?;
            Some((known.modified().ok()?, known.len()))
        };
        self.files.iter().map(|path| version_of(path)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::expiry_warning;

    #[test]
    fn a_certificate_that_expires_within_two_weeks_causes_a_warning() {
        assert_eq!(expiry_warning("the API", 15), None);
        for (days, when) in [(14, " the API ends in 14 days;"), (0, "in 0 days"), (-1, "has ended")] {
            assert!(expiry_warning("the API", days).is_some_and(|told| told.contains(when)), "{days}");
        }
    }
}
