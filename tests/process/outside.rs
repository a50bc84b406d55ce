//! Third-party programs that the tests start.

use std::process::{Child, Command};

use ringhold_harness::process::free_address;

/// A process that is killed when it is dropped.
pub(crate) struct Killed(pub(crate) Child);

impl Drop for Killed {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a memcached server. Returns its process and its URL.
pub(crate) fn memcached() -> (Killed, String) {
    let address = free_address();
    let port = address.port().to_string();
    // memcached requires `-u` when it runs as root, and ignores it otherwise.
    let child = Command::new("memcached").args(["-p", &port, "-l", "127.0.0.1", "-U", "0", "-u", "root"]).spawn();
    (Killed(child.expect("memcached is installed")), format!("memcached://{address}"))
}
