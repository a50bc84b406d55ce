//! A fixture that runs `ringhold dev`, which is a whole cluster in one process.

use ringhold_harness::{client::Api, process::Process, status::wait_healthy, wait};
use tempfile::TempDir;

/// A development cluster on free ports.
#[derive(Debug)]
pub(crate) struct Dev {
    pub(crate) process: Process,
    pub(crate) url: String,
    /// Declared last so that it is dropped last: when a test fails, the process prints its log from this folder as it
    /// is dropped.
    pub(crate) folder: TempDir,
}

impl Dev {
    /// Starts a cluster with extra flags, and waits until it is healthy.
    pub(crate) async fn start(flags: &[&str]) -> Self {
        let arguments = [&["dev", "--port", "0", "--data", "data"], flags].concat();
        Self::start_in(TempDir::new().expect("a temporary folder"), &arguments).await
    }

    /// Starts a cluster in a prepared folder, and waits until it is healthy. The arguments or the folder's files must
    /// select a free port.
    pub(crate) async fn start_in(folder: TempDir, arguments: &[&str]) -> Self {
        Self::start_with(folder, arguments, &[]).await
    }

    /// Like [`Self::start_in`], with the given environment variables.
    pub(crate) async fn start_with(folder: TempDir, arguments: &[&str], environment: &[(&str, &str)]) -> Self {
        let dev = Self::begin(folder, arguments, environment).await;
        wait_healthy(&dev.api()).await;
        dev
    }

    /// Like [`Self::start_with`], but waits only until the banner shows the API's URL.
    pub(crate) async fn begin(folder: TempDir, arguments: &[&str], environment: &[(&str, &str)]) -> Self {
        let process = Process::start_with("dev", folder.path(), arguments, environment);
        let url = wait::until("the banner", async || {
            let printed = process.printed();
            let line = printed.lines().find_map(|line| line.trim().strip_prefix("API "))?;
            // `localhost` may resolve to an IPv6 address first.
            printed.contains("Ctrl-C").then(|| line.trim().replace("localhost", "127.0.0.1"))
        });
        let url = url.await;
        Self { folder, process, url }
    }

    pub(crate) fn api(&self) -> Api {
        Api::new(&self.url)
    }
}
