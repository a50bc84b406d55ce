//! Clusters that many tests share, with separate namespaces for each test. They run on their own threads, so that they
//! outlive the runtime of the test that started them.

use std::{
    process::{Child, Command, Stdio},
    sync::{
        LazyLock,
        atomic::{AtomicU64, Ordering},
    },
    thread,
};

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
};

/// A cluster that lives as long as this process.
pub struct Shared {
    cluster: Cluster,
    /// A child process that deletes the data folder after this process has exited, because statics are never dropped.
    _broom: Child,
}

/// Three nodes and a router with the default options.
static CALM: LazyLock<Shared> = LazyLock::new(|| Shared::start(Options::default()));

/// Returns the shared cluster. Tests must not stop its nodes or change the configuration of its default namespace.
pub fn calm() -> &'static Cluster {
    &CALM.cluster
}

/// Returns a client for a new namespace in the shared cluster.
pub fn api() -> Api {
    calm().api().in_namespace(&namespace())
}

/// Returns a namespace name that no other test uses.
pub fn namespace() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    format!("test-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

impl Shared {
    /// Starts a cluster from a new thread, because the caller may already be inside a runtime.
    pub fn start(options: Options) -> Self {
        let start = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(Cluster::start_with(options))
        };
        let cluster = thread::spawn(start).join().expect("the cluster starts");
        let broom = Command::new("sh")
            .args(["-c", "read -r _; rm -rf \"$1\"", "broom"])
            .arg(cluster.folder())
            .stdin(Stdio::piped())
            .spawn()
            .expect("a shell");
        Self { cluster, _broom: broom }
    }

    /// Returns the cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }
}
