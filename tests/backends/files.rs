//! Tests the `file` backend against crashes and damaged files.

use std::{env, fs, path::PathBuf, process::Command};

use ringhold_node::backend::{Driver, Put, file::Files};

use crate::conformance::{key, row, stamp};

/// Returns the file of the only row below `root`.
pub fn file_of_the_row(root: &std::path::Path) -> PathBuf {
    let folders = fs::read_dir(root).unwrap().map(|entry| entry.unwrap().path());
    let mut files = folders.filter(|path| !path.ends_with("damaged")).flat_map(|folder| fs::read_dir(folder).unwrap());
    files.next().expect("a row").unwrap().path()
}

#[tokio::test]
async fn damaged_rows_are_set_aside_and_never_served() {
    let folder = tempfile::tempdir().unwrap();
    let (files, key) = (Files::new(folder.path()).unwrap(), key("default", "../../escape"));
    let row = row(&key, stamp(1, 1), "value", None);
    let whole = {
        files.put(std::slice::from_ref(&row)).await.unwrap();
        fs::read(file_of_the_row(folder.path())).unwrap()
    };
    let mut flipped = whole.clone();
    *flipped.last_mut().unwrap() ^= 1;
    for (number, damaged) in
        [&whole[..0], &whole[..5], &whole[..whole.len() - 1], &flipped, b"RINGHOLD"].iter().enumerate()
    {
        fs::write(file_of_the_row(folder.path()), damaged).unwrap();
        assert_eq!(files.get(std::slice::from_ref(&key)).await.unwrap(), [None], "{number}");
        assert_eq!(files.damaged(), number as u64 + 1);
        assert_eq!(files.put(std::slice::from_ref(&row)).await.unwrap(), [Put::Stored], "it is written anew");
        assert_eq!(files.get(std::slice::from_ref(&key)).await.unwrap(), [Some(row.body.clone())]);
    }
    assert_eq!(fs::read_dir(folder.path().join("damaged")).unwrap().count(), 5, "kept for a person to look at");
}

#[tokio::test]
async fn rows_outlive_the_process_and_nothing_leaves_the_folder() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().join("root");
    let (key, other) = (key("default", "../../../k"), key("default", "/etc/hosts"));
    let row = row(&key, stamp(1, 1), "value", None);
    Files::new(&root).unwrap().put(std::slice::from_ref(&row)).await.unwrap();
    let again = Files::new(&root).unwrap();
    assert_eq!(again.get(&[key, other]).await.unwrap(), [Some(row.body), None]);
    assert!(Files::new(&root).unwrap_err().to_string().contains("another node uses"), "it belongs to one node");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}

/// Scans a namespace. Returns the numbers of its rows and of the pages.
async fn scan(files: &Files, namespace: &str) -> (usize, usize) {
    let (mut rows, mut pages, mut after) = (0, 0, None);
    loop {
        let page = files.scan(namespace, after.as_deref(), 100).await.unwrap();
        (rows, pages, after) = (rows + page.rows.len(), pages + 1, page.next);
        if after.is_none() {
            return (rows, pages);
        }
    }
}

#[tokio::test]
async fn a_sweep_reads_no_subfolder_again_for_a_namespace_that_has_no_rows_there() {
    let folder = tempfile::tempdir().unwrap();
    let files = Files::new(folder.path()).unwrap();
    let put = async |namespace| files.put(&[row(&key(namespace, "k"), stamp(1, 1), "value", None)]).await.unwrap();
    put("early").await;
    let path = file_of_the_row(folder.path());
    files.begin_sweep();
    assert_eq!(scan(&files, "default").await, (0, 256));
    put("late").await;
    assert_eq!(
        [scan(&files, "idle").await, scan(&files, "early").await, scan(&files, "late").await],
        [(0, 1), (1, 2), (1, 2)]
    );

    // The next sweep finds a row that the driver has not written itself.
    let bytes = fs::read(&path).unwrap();
    fs::remove_file(&path).unwrap();
    files.begin_sweep();
    assert_eq!(scan(&files, "early").await.0, 0);
    fs::write(path, bytes).unwrap();
    files.begin_sweep();
    assert_eq!(scan(&files, "early").await.0, 1);
}

/// The environment variable that passes the backend's folder to the child process.
const CHILD: &str = "RINGHOLD_TEST_REMOVES_IN";

#[test]
#[cfg_attr(not(has_strace), ignore = "strace is not installed")]
fn a_new_folder_and_a_removal_are_on_the_disk_before_they_are_answered() {
    let folder = tempfile::tempdir().unwrap();
    let trace = folder.path().join("trace");
    let status = Command::new("strace")
        .args([
            "-f",
            "-y",
            "-e",
            "trace=mkdir,mkdirat,rename,renameat,renameat2,unlink,unlinkat,fsync,exit_group",
            "-o",
        ])
        .arg(&trace)
        .arg(env::current_exe().unwrap())
        .args(["--exact", "files::child_that_removes_a_row"])
        .env(CHILD, folder.path())
        .status()
        .unwrap();
    assert!(status.success(), "the traced child failed: {status}");
    let trace = fs::read_to_string(trace).unwrap();
    let lines: Vec<&str> = trace.lines().collect();
    let parent = folder.path().display();
    for (above, below) in [(format!("{parent}>"), "/rows\""), (format!("{parent}/rows>"), "/rows/")] {
        let made = lines.iter().position(|line| line.contains("mkdir") && line.contains(below)).expect("it is made");
        let mut before_the_row = lines[made..].iter().take_while(|line| !line.contains("rename"));
        let is_synced = before_the_row.any(|line| line.contains("fsync(") && line.contains(&above));
        assert!(is_synced, "{above} is synced before the row has its place: {trace}");
    }
    let removed = trace.lines().position(|line| line.contains("unlink") && line.contains("/rows/"));
    let after = trace.lines().skip(removed.expect("a row is removed"));
    assert!(after.into_iter().any(|line| line.contains("fsync(") && line.contains("/rows/")), "{trace}");
}

/// The body of the child process that the test above runs under `strace`. It does nothing when run as a test.
#[tokio::test]
async fn child_that_removes_a_row() {
    let Some(folder) = env::var_os(CHILD) else { return };
    let (files, key) = (Files::new(&PathBuf::from(folder).join("rows")).unwrap(), key("default", "k"));
    files.put(&[row(&key, stamp(1, 1), "value", None)]).await.unwrap();
    assert_eq!(files.delete(&[(key, stamp(1, 1))]).await.unwrap(), [Ok(true)]);
}

#[tokio::test]
async fn a_start_removes_unfinished_writes_and_keeps_damaged_rows() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("damaged")).unwrap();
    let paths = ["damaged/new-1-1", "damaged/row-1-2"].map(|name| folder.path().join(name));
    paths.iter().for_each(|path| fs::write(path, "a value").unwrap());
    Files::new(folder.path()).unwrap();
    assert_eq!(paths.map(|path| path.exists()), [false, true]);
}
