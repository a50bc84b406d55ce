//! Uses `strace` to check that the log's file is synced between each append and its acknowledgement.

use std::{
    env, fs,
    io::{self, Write as _},
    path::Path,
    process::Command,
};

use super::{StoreKind, append, block_on, entry, opened};

/// The environment variable that passes the engine and the folder to the child process.
const CHILD: &str = "RINGHOLD_TEST_TRACE_CHILD";
const APPENDS: usize = 5;

#[test_with::executable(strace)]
#[test]
fn sled_is_synced_between_append_and_acknowledgement() {
    is_synced(StoreKind::Sled, "db");
}

#[test_with::executable(strace)]
#[test]
fn redb_is_synced_between_append_and_acknowledgement() {
    is_synced(StoreKind::Redb, "log.redb");
}

/// The body of the traced child process. As an ordinary test it does nothing.
#[test]
fn child_that_appends_between_marks() {
    let Ok(place) = env::var(CHILD) else { return };
    let (kind, folder) = place.split_once(' ').unwrap();
    let kind = if kind == "redb" { StoreKind::Redb } else { StoreKind::Sled };
    let mut store = opened(kind, &Path::new(folder).join("log")).unwrap();
    block_on(async {
        for index in 0..APPENDS as u64 {
            fs::write(Path::new(folder).join("mark"), format!("append-{index}")).unwrap();
            append(&mut store, [entry(index, 200)]).await.unwrap();
            fs::write(Path::new(folder).join("mark"), format!("acknowledged-{index}")).unwrap();
        }
    });
}

/// Returns whether `strace` may trace a child, which containers and hardened systems can forbid.
fn may_trace() -> bool {
    Command::new("strace").args(["-o", "/dev/null", "true"]).output().is_ok_and(|output| output.status.success())
}

fn is_synced(kind: StoreKind, file: &str) {
    if env::var_os("RINGHOLD_REQUIRE_TOOLS").is_none() && !may_trace() {
        // Unlike `eprintln!`, this is shown although the test passes.
        return writeln!(io::stderr(), "NOT RUN: strace may not trace on this machine").unwrap();
    }
    let dir = tempfile::tempdir().unwrap();
    let trace = dir.path().join("trace");
    let status = Command::new("strace")
        .args(["-f", "-y", "-s", "40", "-e", "trace=write,pwrite64,fsync,fdatasync", "-o"])
        .arg(&trace)
        .arg(env::current_exe().unwrap())
        .args(["--exact", "store::tests::trace::child_that_appends_between_marks", "--nocapture"])
        .env(CHILD, format!("{} {}", kind.name(), dir.path().display()))
        .status()
        .unwrap();
    assert!(status.success(), "the traced child failed: {status}");
    let trace = fs::read_to_string(trace).unwrap();
    let lines: Vec<_> = trace.lines().collect();
    let at = |mark: String| lines.iter().position(|line| line.contains(&mark)).unwrap_or_else(|| panic!("no {mark}"));
    for index in 0..APPENDS {
        let between = &lines[at(format!("append-{index}"))..at(format!("acknowledged-{index}"))];
        let synced = between.iter().rposition(|line| {
            (line.contains("fdatasync(") || line.contains("fsync(")) && line.contains(&format!("/log/{file}>"))
        });
        let written =
            between.iter().rposition(|line| line.contains("pwrite64(") && line.contains(&format!("/log/{file}>")));
        assert!(
            written.is_some() && synced > written,
            "{kind:?}: entry {index} was acknowledged without a sync after its write: {between:#?}"
        );
    }
}
