//! Stores certificates and their private keys in this layout:
//!
//! ```text
//! ca.crt  ca.key                       the CA
//! NAME/tls.crt  NAME/tls.key           the certificate and key of one node, router or client
//! NAME/client.pem                      both of them in one file, only for a client
//! NAME/ca.crt                          a copy of the CA certificate, for verifying peers
//! ```

use std::{
    fs,
    io::Write,
    os::unix::fs::{MetadataExt, fchown},
    path::{Path, PathBuf},
};

use anyhow::Context;

use crate::commands::partial_file::PartialFile;

/// The file with a client's certificate and key, as `--client-cert-file` and curl take them.
pub(super) const CLIENT_FILE: &str = "client.pem";

/// A certificate and its private key, in PEM format.
pub(super) struct PemPair {
    pub(super) certificate: String,
    pub(super) key: String,
    /// Whether they belong to a client of the API.
    pub(super) is_client: bool,
}

pub(super) struct PemPaths {
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
}

/// Returns the paths of all node, router and client certificates in the subfolders of `folder`.
pub(super) fn pairs(folder: &Path) -> anyhow::Result<Vec<PemPaths>> {
    let entries = fs::read_dir(folder).with_context(|| format!("{} cannot be read", folder.display()))?;
    let mut found = Vec::new();
    for entry in entries {
        let pair = PemPaths::in_folder(entry?.path());
        if pair.certificate.exists() && pair.key.exists() {
            found.push(pair);
        }
    }
    found.sort_by(|one, other| one.certificate.cmp(&other.certificate));
    Ok(found)
}

impl PemPaths {
    pub(super) fn of_authority(folder: &Path) -> Self {
        Self { certificate: folder.join("ca.crt"), key: folder.join("ca.key") }
    }

    /// Returns the paths in the folder of one node or router.
    pub(super) fn in_folder(folder: PathBuf) -> Self {
        Self { certificate: folder.join("tls.crt"), key: folder.join("tls.key") }
    }

    pub(super) fn read(&self) -> anyhow::Result<(String, String)> {
        let decoded = |path: &Path| anyhow::Ok(ringhold_model::text::decode(&fs::read(path)?)?.into_owned());
        let text = |path: &Path| decoded(path).with_context(|| format!("{} cannot be read", path.display()));
        Ok((text(&self.certificate)?, text(&self.key)?))
    }

    /// Writes both files, neither of which may exist, together with `others`.
    pub(super) fn create(&self, made: &PemPair, others: &[(&Path, &str)]) -> anyhow::Result<()> {
        if let Some(taken) = [&self.key, &self.certificate].into_iter().find(|path| path.exists()) {
            anyhow::bail!("{} exists; choose another --dir, or renew it with `ringhold certs renew`", taken.display());
        }
        self.write(made, others)
    }

    /// Replaces both files, each atomically, so that a concurrent reader never sees a partial file.
    pub(super) fn replace(&self, made: &PemPair) -> anyhow::Result<()> {
        self.write(made, &[])
    }

    fn write(&self, made: &PemPair, others: &[(&Path, &str)]) -> anyhow::Result<()> {
        let (path, both) = (self.certificate.with_file_name(CLIENT_FILE), format!("{}{}", made.certificate, made.key));
        let mut files = [others, &[(&self.key, &made.key), (&self.certificate, &made.certificate)]].concat();
        files.extend(made.is_client.then_some((path.as_path(), both.as_str())));
        write_together(&files)
    }
}

/// Atomically writes a file that only its owner can read. An existing file keeps its owner, because containers often
/// run as another user than the one who renews certificates.
pub(in crate::commands) fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    write_together(&[(path, text)])
}

/// Renames the files only when all of them are on disk, so that a full disk cannot leave a new key beside an old certificate.
fn write_together(files: &[(&Path, &str)]) -> anyhow::Result<()> {
    let unwritable = |path: &Path| format!("{} cannot be written", path.display());
    let stage = |path: &Path, text: &str| -> std::io::Result<PartialFile> {
        let mut partial = PartialFile::create(path)?;
        if let Ok(former) = fs::metadata(path) {
            fchown(&partial.file, Some(former.uid()), Some(former.gid()))?;
        }
        partial.file.write_all(text.as_bytes())?;
        partial.file.sync_all()?;
        Ok(partial)
    };
    let staged = files.iter().map(|(path, text)| stage(path, text).with_context(|| unwritable(path)));
    for mut partial in staged.collect::<anyhow::Result<Vec<_>>>()? {
        partial.publish().with_context(|| unwritable(&partial.path))?;
    }
    Ok(())
}
