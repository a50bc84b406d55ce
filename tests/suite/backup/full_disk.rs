//! Commands that write files, run on a full disk.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use ringhold_harness::{cluster::Cluster, process::binary};

use super::{Shell, assert_says, fill, one_node};

/// Returns the contents of every file below a folder.
fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    let contents = |path: PathBuf| match fs::read(&path) {
        Ok(content) => [(path, content)].into(),
        Err(_) => files(&path),
    };
    paths.flat_map(contents).collect()
}

#[tokio::test]
#[cfg_attr(not(has_prlimit), ignore = "prlimit is not installed")]
async fn a_command_that_cannot_write_its_file_leaves_every_file_as_it_was() {
    let (cluster, shell) = (Cluster::start_with(one_node()).await, Shell::new());
    let api = cluster.api();
    fill(&api, 50).await;
    for line in ["export old", "cluster backup state", "certs init node-0 --dir tls"] {
        shell.run(&api, line, 0).await;
    }
    let before = files(shell.folder.path());
    for line in [
        "export old",
        "export . --keep 1",
        "backup new",
        "cluster backup state",
        "cluster restore state --data node",
        "certs init node-0 --dir other",
        "certs node node-1 --dir tls",
        "certs renew --dir tls",
    ] {
        // With a file size limit and SIGXFSZ ignored, writes fail as on a full disk. A private key still fits, but a
        // certificate does not.
        let mut command = Command::new("sh");
        command.args(["-c", &format!("trap '' XFSZ; exec prlimit --fsize=300 \"$0\" {line}"), binary()]);
        let output = command.current_dir(shell.folder.path()).env("RINGHOLD_URL", api.base()).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{line}: {said}");
        assert_says(&said, &["too large"]);
        let after = files(shell.folder.path());
        let changed: Vec<_> =
            before.keys().chain(after.keys()).filter(|path| before.get(*path) != after.get(*path)).collect();
        assert!(changed.is_empty(), "{line} changed {changed:?}");
    }
}
