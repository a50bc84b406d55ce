//! The minimum versions of backend servers. They are checked on connecting, so that an old server gives a clear error
//! at startup instead of an obscure command failure later.

use super::error::Error;

#[derive(Clone, Copy, Debug)]
pub(super) struct MinVersion {
    pub(super) server: &'static str,
    pub(super) version: [u32; 3],
    /// The setting that holds the server's address, for the error message.
    pub(super) setting: &'static str,
}

impl MinVersion {
    /// Checks the version that a server reports. Any suffix is ignored, and a version without numbers is accepted.
    ///
    /// # Errors
    /// `Down` if the server is too old.
    pub(super) fn check(&self, found: &str) -> Result<(), Error> {
        let Self { server, version, setting } = self;
        let number = |part: &str| {
            let end = part.find(|digit: char| !digit.is_ascii_digit()).unwrap_or(part.len());
            part[..end].parse().ok()
        };
        let mut parts = found.trim().splitn(3, '.').map(number);
        let Some(Some(first)) = parts.next() else { return Ok(()) };
        let numbers = [first, parts.next().flatten().unwrap_or(0), parts.next().flatten().unwrap_or(0)];
        if numbers >= *version {
            return Ok(());
        }
        let [major, minor, patch] = version;
        let wanted = if *patch == 0 { format!("{major}.{minor}") } else { format!("{major}.{minor}.{patch}") };
        Err(Error::Down(format!(
            "it is {server} {}, and {wanted} or newer is needed: update it, or name another server in {setting}",
            found.trim()
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_server_is_refused_with_what_to_do() {
        let oldest = MinVersion { server: "memcached", version: [1, 6, 13], setting: "MEMCACHED_URL" };
        for found in ["1.6.13", "1.6.18_2_gabc", "1.7", "2", "10.11.6-MariaDB-0+deb12u1", "unknown", ""] {
            assert_eq!(oldest.check(found), Ok(()), "{found}");
        }
        for found in ["1.6.12", "1.5.22", "1.6-rc", "0.9"] {
            let Err(Error::Down(text)) = oldest.check(found) else { panic!("{found} is too old") };
            assert!([found, "1.6.13", "MEMCACHED_URL"].iter().all(|part| text.contains(part)), "{text}");
        }
    }
}
