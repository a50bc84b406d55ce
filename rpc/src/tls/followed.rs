//! Reloads a TLS configuration when its files change, so that a process picks up a new certificate without a restart.

use std::{
    fmt, fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use arc_swap::ArcSwap;

use super::{
    expiry::{self, DAY, Validity, unix_now},
    files::Fault,
    pem::PemFile,
};

/// The interval at which the files are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The modification time and the size of each file.
type Versions = Vec<Option<(SystemTime, u64)>>;
/// Given the present value and a new one, returns the reason to keep the present one.
type Veto<T> = Box<dyn Fn(&T, &T) -> Option<String> + Send + Sync>;

/// A value, such as a TLS configuration, that is built from files and rebuilt when they change.
pub struct Followed<T> {
    /// The name of the certificate's owner, for logs and metrics.
    name: &'static str,
    /// The files to monitor. The first is the certificate.
    files: Vec<PathBuf>,
    /// The versions of the files from which the first value was built.
    first_versions: Versions,
    make: Box<dyn Fn() -> Result<T, Fault> + Send + Sync>,
    veto: Veto<T>,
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
        let first_versions = versions_of(&files);
        let current = ArcSwap::from_pointee(make()?);
        let followed = Self { name, files, first_versions, make: Box::new(make), veto: Box::new(|_, _| None), current };
        followed.record_expiry();
        Ok(followed)
    }

    /// Keeps the present value whenever `veto` returns a reason against a new one.
    pub(super) fn with_veto(self, veto: impl Fn(&T, &T) -> Option<String> + Send + Sync + 'static) -> Self {
        Self { veto: Box::new(veto), ..self }
    }

    /// Returns the current value.
    pub fn current(&self) -> Arc<T> {
        self.current.load_full()
    }

    /// Rebuilds the value whenever the files change, for as long as this future is polled. Unusable files leave the
    /// current value in place, and [`certificate_warnings`](super::certificate_warnings) reports them. It also logs
    /// reminders when the certificate expires soon.
    pub async fn follow(&self) {
        tokio::join!(self.reload_on_change(), self.remind());
    }

    fn record_expiry(&self) {
        let certificates = self.files.first().and_then(|path| PemFile { setting: self.name, path }.certificates().ok());
        if let Some(validity) = certificates.and_then(|certificates| Validity::of(certificates.first()?)) {
            expiry::record(self.name, validity);
        }
    }

    async fn remind(&self) {
        let mut reminded_at = None;
        loop {
            let (now, validity) = (unix_now(), expiry::validity_of(self.name));
            if let Some(validity) = validity.filter(|validity| validity.is_reminder_due(now, reminded_at)) {
                tracing::warn!(
                    days = (validity.end - now) / DAY,
                    "the certificate of {} is near or past its expiry, and must be renewed",
                    self.name
                );
                reminded_at = Some(now);
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Unusable files are tried again and again, because they may become usable without a new modification time: their
    /// permissions may be corrected, or their validity may begin.
    async fn reload_on_change(&self) {
        let mut seen = self.first_versions.clone();
        let (mut is_pending, mut logged) = (false, None);
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let versions = versions_of(&self.files);
            if versions != seen {
                // The key may still be being written, so a failure is not reported yet.
                (seen, is_pending, logged) = (versions, self.reload().is_err(), None);
            } else if is_pending {
                let refusal = self.reload().err();
                if let Some(error) = refusal.as_ref().filter(|_| refusal != logged) {
                    expiry::record_refusal(self.name, error);
                    tracing::error!(
                        error,
                        "the new certificate cannot be used; {} keeps the current one until the files are corrected",
                        self.name
                    );
                }
                (is_pending, logged) = (refusal.is_some(), refusal);
            }
        }
    }

    fn reload(&self) -> Result<(), String> {
        let made = (self.make)().map_err(|fault| fault.to_string())?;
        if let Some(reason) = (self.veto)(&self.current(), &made) {
            return Err(reason);
        }
        self.current.store(Arc::new(made));
        self.record_expiry();
        tracing::info!("{} has a new certificate", self.name);
        Ok(())
    }
}

fn versions_of(files: &[PathBuf]) -> Versions {
    let version_of = |path: &Path| {
        let known = fs::metadata(path).ok()?;
        Some((known.modified().ok()?, known.len()))
    };
    files.iter().map(|path| version_of(path)).collect()
}
