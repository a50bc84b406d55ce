//! Kills a process at arbitrary points while it appends, votes and purges, and checks that no acknowledged write is
//! lost.

use std::{
    env,
    io::{BufRead as _, BufReader, Write as _},
    path::Path,
    process::{Child, Command, Stdio},
};

use openraft::{RaftLogReader as _, storage::RaftLogStorage as _};

use super::{KINDS, StoreKind, append, block_on, entry, log_id, opened};
use crate::types::Vote;

/// The environment variable that passes the engine and the folder to the child process.
const CHILD: &str = "RINGHOLD_TEST_CRASH_CHILD";
const ROUNDS: u64 = 6;
/// The number of entries that the child process keeps when it purges.
const KEPT: u64 = 50;

#[test]
fn what_was_acknowledged_survives_the_kill_of_the_process() {
    for kind in KINDS {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("log");
        for round in 1..=ROUNDS {
            let acknowledged = append_until_killed(kind, &folder, 20 + round * 13);
            let mut store = opened(kind, &folder).unwrap();
            block_on(async {
                let state = store.get_log_state().await.unwrap();
                let last = state.last_log_id.unwrap().index;
                assert!(last >= acknowledged, "{kind:?}: entry {acknowledged} was acknowledged, the last is {last}");
                let first = state.last_purged_log_id.map_or(0, |id| id.index + 1);
                let entries = store.try_get_log_entries(..).await.unwrap();
                let indexes: Vec<_> = entries.iter().map(|entry| entry.log_id.index).collect();
                assert_eq!(indexes, (first..=last).collect::<Vec<_>>(), "{kind:?}");
                assert!(entries.iter().all(|found| *found == entry(found.log_id.index, 200)));
                let vote = store.read_vote().await.unwrap().expect("it voted");
                assert!(vote.leader_id().term * 10 + 10 > acknowledged, "{kind:?}: {vote} after {acknowledged}");
            });
        }
    }
}

#[test]
fn a_store_whose_creation_was_interrupted_is_created_again() {
    // These are the files that an interrupted creation can leave: sled's settings without their checksum, and a redb
    // file without its magic number, which redb writes last.
    let settings = b"segment_size: 8388608\nuse_compression: false\nversion: 0.34\n";
    for (kind, file, bytes) in [(StoreKind::Sled, "conf", &settings[..]), (StoreKind::Redb, "log.redb", &[0; 4_096])] {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("log");
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(folder.join(file), bytes).unwrap();
        assert!(opened(kind, &folder).is_err(), "{kind:?}: without the marker, this is damage");

        std::fs::write(dir.path().join("log.creating"), b"").unwrap();
        block_on(append(&mut opened(kind, &folder).unwrap(), [entry(0, 10)])).unwrap();
        assert!(!opened(kind, &folder).unwrap().is_empty().unwrap(), "{kind:?}: it is created only once");
    }
}

#[test]
fn a_purge_waits_until_its_snapshot_is_durable() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = opened(StoreKind::Sled, &dir.path().join("log")).unwrap();
    let (mut observer, durability) = (store.clone(), store.durability());
    durability.note_snapshot(Some(8));
    block_on(async {
        let mut purge = std::pin::pin!(store.purge(log_id(9)));
        tokio::select! {
            biased;
            _ = &mut purge => panic!("the purge did not wait"),
            // `get_log_state` waits for all writes that were queued before it. So if the purge had written its marker
            // without waiting for the snapshot, the marker would show here.
            state = observer.get_log_state() => assert_eq!(state.unwrap().last_purged_log_id, None),
        }
        durability.note_snapshot(Some(9));
        purge.await.unwrap();
    });
    assert_eq!(observer.purged().unwrap(), Some(9));
}

/// The body of the child process. As an ordinary test it does nothing.
#[test]
fn child_that_appends_for_ever() {
    let Ok(place) = env::var(CHILD) else { return };
    let (kind, folder) = place.split_once(' ').unwrap();
    let kind = if kind == "redb" { StoreKind::Redb } else { StoreKind::Sled };
    let mut store = opened(kind, Path::new(folder)).unwrap();
    block_on(async {
        let mut next = store.get_log_state().await.unwrap().last_log_id.map_or(0, |id| id.index + 1);
        loop {
            append(&mut store, [entry(next, 200), entry(next + 1, 200)]).await.unwrap();
            next += 2;
            if next.is_multiple_of(10) {
                store.save_vote(&Vote::new(next / 10, 1)).await.unwrap();
                store.save_committed(Some(log_id(next - 1))).await.unwrap();
                if next > KEPT {
                    store.purge(log_id(next - KEPT)).await.unwrap();
                }
            }
            println!("\nacknowledged {}", next - 1);
            std::io::stdout().flush().unwrap();
        }
    });
}

/// Runs a child process and kills it. Returns the highest index that the child reported as acknowledged.
fn append_until_killed(kind: StoreKind, folder: &Path, times: u64) -> u64 {
    let mut child = spawn_child(kind, folder);
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut acknowledged = 0;
    let mut heard = 0;
    while heard < times {
        let line = lines.next().expect("the child lives").unwrap();
        if let Some(index) = line.strip_prefix("acknowledged ") {
            acknowledged = index.parse().unwrap();
            heard += 1;
        }
    }
    // This sends SIGKILL, so the child cannot flush anything.
    child.kill().unwrap();
    for line in lines.map_while(Result::ok) {
        if let Some(index) = line.strip_prefix("acknowledged ").and_then(|index| index.parse().ok()) {
            acknowledged = index;
        }
    }
    child.wait().unwrap();
    acknowledged
}

fn spawn_child(kind: StoreKind, folder: &Path) -> Child {
    Command::new(env::current_exe().unwrap())
        .args(["--exact", "store::tests::crash::child_that_appends_for_ever", "--nocapture"])
        .env(CHILD, format!("{} {}", kind.name(), folder.display()))
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .spawn()
        .unwrap()
}
