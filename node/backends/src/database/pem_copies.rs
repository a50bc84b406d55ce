//! Lets the TLS files of `DATABASE_URL` have the encodings that all other PEM files may have.
//!
//! sqlx takes only their paths, and reads only UTF-8 without a byte order mark. So it is given decoded copies, in anonymous files that exist
//! only in memory and only while a connection is opened.

use std::{
    fs::File,
    io::{self, Write},
    os::fd::AsRawFd,
    path::Path,
};

use ringhold_rpc::tls::{Fault, PemFile, Unfit};
use sqlx::any::AnyConnectOptions;

/// The options that name PEM files, as `ServerUrl` spells them.
const FILE_OPTIONS: [&str; 3] = ["ssl-ca", "ssl-cert", "ssl-key"];

/// Connection options that name the copies, which last as long as this value.
pub(super) struct PemCopies {
    pub(super) options: AnyConnectOptions,
    _files: Vec<File>,
}

impl PemCopies {
    /// Copies the files that `options` names. One that cannot be copied keeps its path, so that sqlx reports its fault
    /// if the connection needs it.
    ///
    /// # Errors
    /// A file holds PEM that sqlx would misread or quote.
    pub(super) async fn of(options: &AnyConnectOptions) -> sqlx::Result<Self> {
        let options = options.clone();
        if !options.database_url.query_pairs().any(|(name, _)| FILE_OPTIONS.contains(&&*name)) {
            return Ok(Self { options, _files: Vec::new() });
        }
        tokio::task::spawn_blocking(|| Self::make(options)).await.map_err(io::Error::other)?
    }

    fn make(mut options: AnyConnectOptions) -> sqlx::Result<Self> {
        let mut pairs: Vec<(String, String)> = options.database_url.query_pairs().into_owned().collect();
        let mut files = Vec::new();
        for (_, path) in pairs.iter_mut().filter(|(name, _)| FILE_OPTIONS.contains(&name.as_str())) {
            let text = match (PemFile { setting: "DATABASE_URL", path: Path::new(path) }).text() {
                Ok(text) => text,
                Err(Fault::Inline { .. } | Fault::File { fault: Unfit::Unreadable(_) | Unfit::NotPem, .. }) => continue,
                Err(fault) => return Err(sqlx::Error::Configuration(fault.into())),
            };
            if let Some((file, copy_path)) = copy(&text) {
                files.push(file);
                *path = copy_path;
            }
        }
        options.database_url.query_pairs_mut().clear().extend_pairs(pairs);
        Ok(Self { options, _files: files })
    }
}

/// Returns an anonymous file with this text, and the path at which this process can open it.
fn copy(text: &str) -> Option<(File, String)> {
    let mut file = anonymous_file()?;
    file.write_all(text.as_bytes()).ok()?;
    let copy_path = format!("/proc/self/fd/{}", file.as_raw_fd());
    File::open(&copy_path).is_ok().then_some((file, copy_path))
}

#[cfg(target_os = "linux")]
fn anonymous_file() -> Option<File> {
    rustix::fs::memfd_create("pem", rustix::fs::MemfdFlags::CLOEXEC).ok().map(File::from)
}

#[cfg(not(target_os = "linux"))]
fn anonymous_file() -> Option<File> {
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn sqlx_is_given_plain_pem_and_the_path_of_a_file_that_is_missing() {
        let (pem, file) =
            ("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", tempfile::NamedTempFile::new().unwrap());
        fs::write(&file, format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
            .unwrap();
        let url = format!("postgres://h/d?options=-c+a%3Db&ssl-ca={}&ssl-key=missing", file.path().display());
        let copies = PemCopies::of(&url.parse().unwrap()).await.unwrap();
        let values: Vec<String> = copies.options.database_url.query_pairs().map(|(_, value)| value.into()).collect();
        assert_eq!([&values[0], &fs::read_to_string(&values[1]).unwrap(), &values[2]], ["-c a=b", pem, "missing"]);

        fs::write(&file, pem.replace('\n', " ")).unwrap();
        let refusal = PemCopies::of(&url.parse().unwrap()).await.map(drop).unwrap_err().to_string();
        assert!(refusal.contains("a line of its own") && !refusal.contains("AAAA"), "{refusal}");
    }
}
