//! Fetches an identity provider's JSON Web Key Set from a URL or a file.
//!
//! Whoever can change the keys on their way can make tokens, so they travel unencrypted only on loopback. The messages of
//! errors appear in the public `/health`, and therefore never contain the URL or the response.

use std::{
    error::Error,
    fmt,
    fs::File,
    io::Read,
    net::IpAddr,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use reqwest::{
    Certificate, Client, Url,
    dns::{Addrs, Name, Resolve, Resolving},
    header::ACCEPT,
    redirect::Policy,
};
use ringhold_rpc::{
    names,
    tls::{PemFile, crypto_provider},
};

/// The timeout of a whole fetch, including its redirects.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Kubernetes offers only the registered type of a key set, and other providers only plain JSON.
const MEDIA_TYPES: &str = "application/jwk-set+json, application/json, */*;q=0.1";
const REDIRECTS_MAX: usize = 5;
/// The maximum size of a key set, in bytes. Those of the large providers have a few tens of kilobytes.
const DOCUMENT_BYTES_MAX: usize = 1 << 20;
const TOO_LARGE: &str = "it is larger than 1 MiB, which no key set is";

/// The place of a provider's keys: an HTTPS URL, an HTTP URL on loopback, or the path of a file.
#[derive(Clone, PartialEq, Eq)]
pub struct JwksSource(Place);

#[derive(Clone, PartialEq, Eq)]
enum Place {
    Url(Url),
    File(PathBuf),
}

/// The error for a URL that is malformed, or that lacks HTTPS outside loopback.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the keys must be at an https URL, at an http URL on loopback, or in a file")]
pub struct InvalidJwksSource;

impl JwksSource {
    /// Returns whether the keys are in a file.
    pub const fn is_file(&self) -> bool {
        matches!(self.0, Place::File(_))
    }
}

impl FromStr for JwksSource {
    type Err = InvalidJwksSource;

    fn from_str(text: &str) -> Result<Self, InvalidJwksSource> {
        if !text.contains("://") {
            return Ok(Self(Place::File(text.into())));
        }
        Url::parse(text).ok().filter(|url| is_safe(url, &[])).map(|url| Self(Place::Url(url))).ok_or(InvalidJwksSource)
    }
}

impl fmt::Debug for JwksSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            // The rest of the URL may hold a password.
            Place::Url(url) => f.write_str(&url.origin().ascii_serialization()),
            Place::File(path) => path.fmt(f),
        }
    }
}

/// Fetches the keys from their source.
#[derive(Debug)]
pub(crate) struct Fetcher {
    source: JwksSource,
    ca_file: Option<PathBuf>,
}

impl Fetcher {
    pub(crate) const fn new(source: JwksSource, ca_file: Option<PathBuf>) -> Self {
        Self { source, ca_file }
    }

    /// Checks the local files that a fetch needs. Returns the key set if it is one of them.
    pub(crate) fn check(&self) -> Result<Option<Vec<u8>>, String> {
        match &self.source.0 {
            Place::File(path) => read(path).map(Some).map_err(|cause| format!("{}: {cause}", path.display())),
            Place::Url(url) => client(url, self.ca_file.as_deref()).map(|_| None),
        }
    }

    /// Returns the key set, or the cause of the failure.
    pub(crate) async fn fetch(&self) -> Result<Vec<u8>, String> {
        let fetching = async {
            match self.source.0.clone() {
                Place::File(path) => off_thread(move || read(&path)).await,
                Place::Url(url) => {
                    // A new client for each fetch picks up renewed CA certificates.
                    let (target, ca_file) = (url.clone(), self.ca_file.clone());
                    download(&off_thread(move || client(&target, ca_file.as_deref())).await?, url).await
                }
            }
        };
        let late = |_| Err(format!("no response within {} seconds", TIMEOUT.as_secs()));
        tokio::time::timeout(TIMEOUT, fetching).await.unwrap_or_else(late)
    }
}

/// Lets a router fetch rotated keys while DNS is slow or down. TLS verifies that the address still belongs to the provider.
struct LastGoodAddresses;

impl Resolve for LastGoodAddresses {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            // The resolver's own message names the host.
            let found = names::resolve(&names::host_and_port(name.as_str(), 0), TIMEOUT * 4 / 5).await;
            Ok(Box::new(found.map_err(|_| "the DNS lookup of its host is slow or fails")?.into_iter()) as Addrs)
        })
    }
}

/// Runs work that reads files on another thread, because this one also follows the cluster state.
async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> Result<T, String> + Send + 'static) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.map_err(|error| error.to_string())?
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut document = Vec::new();
    File::open(path)
        .and_then(|file| file.take(DOCUMENT_BYTES_MAX as u64 + 1).read_to_end(&mut document))
        .map_err(|error| format!("the file cannot be read: {error}"))?;
    if document.len() > DOCUMENT_BYTES_MAX { Err(TOO_LARGE.to_owned()) } else { Ok(document) }
}

async fn download(client: &Client, url: Url) -> Result<Vec<u8>, String> {
    let mut response = client.get(url).header(ACCEPT, MEDIA_TYPES).send().await.map_err(explain)?;
    if !response.status().is_success() {
        return Err(format!("the server responds with {}", response.status()));
    }
    let mut document = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(explain)? {
        if document.len() + chunk.len() > DOCUMENT_BYTES_MAX {
            return Err(TOO_LARGE.to_owned());
        }
        document.extend_from_slice(&chunk);
    }
    Ok(document)
}

fn client(url: &Url, ca_file: Option<&Path>) -> Result<Client, String> {
    // This fails harmlessly if a provider is already installed.
    let _ = crypto_provider().install_default();
    let builder = || {
        let redirects = Policy::custom(|attempt| match attempt.previous().len() {
            count if count > REDIRECTS_MAX => attempt.error("the server redirects too often"),
            _ if is_safe(attempt.url(), attempt.previous()) => attempt.follow(),
            _ => attempt.error("the server redirects to a URL without HTTPS"),
        });
        // The timeout for connecting is divided among the host's addresses, so that a dead one does not use all of it.
        let agent = concat!("ringhold/", env!("CARGO_PKG_VERSION"));
        let builder = Client::builder()
            .redirect(redirects)
            .referer(false)
            .user_agent(agent)
            .dns_resolver(LastGoodAddresses)
            .connect_timeout(TIMEOUT);
        // HTTPS_PROXY applies to a remote provider. A proxy would take a request for loopback off this machine.
        if is_loopback(url) { builder.no_proxy() } else { builder }
    };
    let built = match ca_file {
        Some(path) => {
            let found = PemFile { setting: "CACHE_JWT_JWKS_CA_FILE", path }.certificates();
            let found = found.map_err(|fault| fault.to_string())?;
            let roots: Result<Vec<_>, _> = found.iter().map(|found| Certificate::from_der(found)).collect();
            roots.and_then(|roots| builder().tls_certs_only(roots).build())
        }
        None if url.scheme() == "https" => builder().build(),
        // A container may have no CA certificates, and plain HTTP needs none.
        None => builder().build().or_else(|_| builder().tls_certs_only([]).build()),
    };
    built.map_err(|error| format!("{}; check the system's CAs or CACHE_JWT_JWKS_CA_FILE", innermost(&error)))
}

/// Returns whether keys may be fetched from `url` after redirects from `previous`. A remote server cannot redirect to plain
/// HTTP on the router's own machine.
fn is_safe(url: &Url, previous: &[Url]) -> bool {
    url.scheme() == "https" || (url.scheme() == "http" && is_loopback(url) && previous.iter().all(is_loopback))
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn explain(error: reqwest::Error) -> String {
    match innermost(&error.without_url()) {
        cause if cause.contains("UnknownIssuer") => format!("{cause}; name the server's CA in CACHE_JWT_JWKS_CA_FILE"),
        cause => cause,
    }
}

fn innermost(error: &(dyn Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), innermost)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_needs_https_outside_loopback() {
        for text in ["https://idp.example/keys", "http://localhost:1/k", "http://127.0.0.2/k", "http://[::1]:1/k"] {
            assert!(!text.parse::<JwksSource>().unwrap().is_file(), "{text}");
        }
        for text in [
            "http://idp.example/keys",
            "HTTP://192.0.2.1/keys",
            "http://localhost.example/keys",
            "http://127.0.0.1.example/keys",
            "http://localhost@idp.example/keys",
            "ftp://localhost/keys",
            "file:///keys.json",
            "https://",
        ] {
            assert_eq!(text.parse::<JwksSource>(), Err(InvalidJwksSource), "{text}");
        }
        assert!("keys.json".parse::<JwksSource>().unwrap().is_file());
    }

    #[test]
    fn a_remote_server_cannot_redirect_to_plain_http() {
        let [remote, plain, local] =
            ["https://idp.example", "http://idp.example", "http://localhost"].map(|text| Url::parse(text).unwrap());
        let (from_local, from_remote) = ([local.clone()], [local.clone(), remote.clone()]);
        assert_eq!([&remote, &plain, &local].map(|url| is_safe(url, &from_local)), [true, false, true]);
        assert_eq!([&remote, &plain, &local].map(|url| is_safe(url, &from_remote)), [true, false, false]);
    }

    #[test]
    fn the_debug_text_hides_a_password() {
        let source: JwksSource = "https://me:hush@idp.example/keys?key=hush".parse().unwrap();
        assert_eq!(format!("{source:?}"), "https://idp.example");
    }
}
