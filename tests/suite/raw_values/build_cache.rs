//! The cluster as ccache's remote storage, set up as the manual says.

use std::{collections::BTreeMap, fs, path::Path, process::Command};

use ringhold_harness::cluster::{Cluster, Options};
use serde_json::json;
use tempfile::TempDir;

use crate::access::{admin, made, require_credentials};

const RECIPE: &str = include_str!("../../../docs/reference/raw.md");
/// The number of source files. With two entries for each, every node is all but certain to be the primary of some.
const FILES: u64 = 16;

#[tokio::test]
#[cfg_attr(not(has_ccache), ignore = "ccache is not installed")]
async fn a_second_build_gets_only_hits_after_a_node_is_killed() {
    let mut cluster = Cluster::start_with(Options { router: require_credentials, ..Options::for_faults() }).await;
    cluster.settled().await;
    let (_, key) = made(&admin(&cluster), json!({"scopes": ["read", "write"], "namespaces": ["builds"]})).await;
    let setting = RECIPE.lines().find(|line| line.starts_with("export CCACHE_REMOTE_STORAGE=")).expect("the recipe");
    let setting =
        format!("KEY={key}; {}", setting.replace("cache.example.com:8000", &cluster.router_address().to_string()));
    let project = TempDir::new().expect("a folder");
    for number in 0..FILES {
        let source = format!("int function_{number}(int x) {{ return x * {number}; }}\n");
        fs::write(project.path().join(format!("{number}.c")), source).expect("it is written");
    }

    let (first, compiled) = build(project.path(), &setting);
    assert_eq!((first["cache_miss"], first["remote_storage_error"]), (FILES, 0), "{first:?}");
    cluster.nodes[0].kill();
    let (second, fetched) = build(project.path(), &setting);
    let counts = ["direct_cache_hit", "cache_miss", "remote_storage_error", "remote_storage_timeout"];
    assert_eq!(counts.map(|name| second[name]), [FILES, 0, 0, 0], "{second:?}");
    assert!(fetched == compiled);
}

/// Compiles all files with an empty local cache. Returns ccache's counters and the object files.
fn build(project: &Path, setting: &str) -> (BTreeMap<String, u64>, Vec<Vec<u8>>) {
    let local_cache = TempDir::new().expect("a folder");
    let script = format!("{setting}; rm -f *.o; for file in *.c; do ccache cc -c $file; done; ccache --print-stats");
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).current_dir(project).env_clear();
    let output = shell
        .env("PATH", std::env::var_os("PATH").unwrap_or_default())
        .env("CCACHE_DIR", local_cache.path())
        .output()
        .expect("a shell");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let counter =
        |line: &str| line.split_once('\t').and_then(|(name, count)| Some((name.to_owned(), count.parse().ok()?)));
    let objects = (0..FILES).map(|number| fs::read(project.join(format!("{number}.o"))).expect("an object file"));
    (String::from_utf8_lossy(&output.stdout).lines().filter_map(counter).collect(), objects.collect())
}
