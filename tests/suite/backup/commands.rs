//! Backup retention and schedules, and the older commands that save only part of a cluster.

use std::fs;

use ringhold_harness::{cluster::Cluster, wait};
use serde_json::json;

use super::{Shell, assert_says, finish, one_node, with_files};

#[tokio::test]
async fn a_folder_keeps_the_newest_backups_and_restores_the_newest() {
    let (cluster, shell) = (Cluster::start_with(one_node()).await, Shell::new());
    let api = cluster.api();
    assert_says(&shell.run(&api, "backup backups --keep 2", 2).await, &["existing folder"]);
    assert_says(&shell.run(&api, "backup backups/", 2).await, &["no folder backups/"]);
    fs::create_dir(shell.path("backups")).unwrap();
    assert_says(&shell.run(&api, "restore backups", 3).await, &["holds no backup"]);
    fs::write(shell.path("backups/notes.backup"), "not ours").unwrap();
    // Run the systemd unit's command, with another folder and retention count.
    let unit = include_str!("../../../deploy/systemd/ringhold-backup.service");
    let command = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/local/bin/ringhold ")).unwrap();
    for round in 0..3 {
        api.set("round", json!(round)).await;
        shell.run(&api, &command.replace("/var/lib/ringhold-backup", "backups").replace('7', "2"), 0).await;
    }
    let count = || fs::read_dir(shell.path("backups")).unwrap().count();
    assert_eq!(count(), 3, "two backups and the other file");
    api.set("round", json!("later")).await;
    shell.run(&api, "restore backups --on-conflict replace", 0).await;
    assert_eq!(api.value("round").await, Some(json!(2)));

    for (every, expected) in [("1h", "the next backup is due in"), ("1s", "Saved 1 item,")] {
        let series = shell.start(api.base(), &format!("backup backups --every {every}"));
        wait::until(expected, async || (series.printed() + &series.logged()).contains(expected).then_some(())).await;
        assert_eq!(count() == 3, every == "1h");
        if every == "1s" {
            series.signal(rustix::process::Signal::TERM);
            finish(series, 0).await;
        }
    }
}

#[tokio::test]
async fn empty_files_neither_push_out_nor_hide_the_last_one_that_holds_items() {
    let (cluster, shell) = (Cluster::start_with(one_node()).await, Shell::new());
    let api = cluster.api();
    for (folder, save, load) in
        [("a", "backup", "restore"), ("b", "export", "import"), ("c", "export --format json", "import")]
    {
        fs::create_dir(shell.path(folder)).unwrap();
        let files = || fs::read_dir(shell.path(folder)).unwrap().map(|file| file.unwrap().path()).collect::<Vec<_>>();
        let save = format!("{save} {folder} --keep 1");
        api.set("total_items", json!({"total_items": 0, "coverage": {}})).await;
        shell.run(&api, &save, 0).await;
        let good = files().remove(0);
        shell.run(&api, "clear --all", 0).await;
        for _ in 0..2 {
            let said = shell.run(&api, &save, 0).await;
            assert!(good.exists() && files().len() == 2, "{save}: {:?}", files());
            assert_says(&said, &["is kept beyond --keep 1"]);
        }
        let refusal = shell.run(&api, &format!("{load} {folder}"), 1).await;
        assert_says(&refusal, &["is empty", good.file_name().unwrap().to_str().unwrap()]);
        shell.run(&api, &format!("{load} {}", good.display()), 0).await;
        shell.run(&api, &save, 0).await;
        assert!(!good.exists() && files().len() == 1, "{save}: {:?}", files());
    }
}

#[test]
fn no_schedule_makes_up_a_missed_run() {
    for timer in [
        include_str!("../../../deploy/systemd/ringhold-backup.timer"),
        include_str!("../../../deploy/systemd/ringhold-export.timer"),
    ] {
        assert!(!timer.contains("Persistent="), "{timer}");
    }
    assert!(
        include_str!("../../../deploy/helm/ringhold/templates/backup.yaml").contains("\n  startingDeadlineSeconds: ")
    );
}

#[tokio::test]
async fn the_partial_commands_say_what_they_leave_out() {
    let (cluster, shell) = (Cluster::start_with(with_files(1)).await, Shell::new());
    let api = cluster.api();
    api.set("first", json!(1)).await;
    api.in_namespace("db1").set("second", json!(2)).await;
    api.post("/api/cache/set", &json!({"key": "third", "value": 3, "backend": "file"})).await.ok();
    shell.run(&api, "backup all", 0).await;
    let cases: [(&str, i32, &[&str]); 8] = [
        ("export items", 0, &["leaves out", ": namespace db1 (1 item).", "`ringhold backup`"]),
        ("import items", 0, &["leaves out", "`ringhold restore`"]),
        ("cluster backup state", 0, &["leaves out all items", "`ringhold backup`"]),
        ("cluster restore state --data new", 0, &["leaves out all items", "`ringhold restore`"]),
        ("import all", 1, &["`ringhold restore all`"]),
        ("cluster restore all --data other", 1, &["`ringhold restore all`"]),
        ("restore items", 1, &["`ringhold import`"]),
        ("restore state", 1, &["`ringhold cluster restore`"]),
    ];
    for (line, code, parts) in cases {
        assert_says(&shell.run(&api, line, code).await, parts);
    }
}

#[tokio::test]
async fn a_file_from_a_wrong_clock_does_not_stay_the_newest() {
    let (cluster, shell) = (Cluster::start_with(one_node()).await, Shell::new());
    let api = cluster.api();
    for (folder, save, load, name) in [
        ("a", "backup", "restore --on-conflict replace", "ringhold-YEAR0101T000000Z.backup"),
        ("b", "export", "import", "default-YEAR0101T000000Z.ndjson"),
    ] {
        fs::create_dir(shell.path(folder)).unwrap();
        let [past, future] = ["2020", "2999"].map(|year| format!("{folder}/{}", name.replace("YEAR", year)));
        let load = format!("{load} {folder}");
        api.set("round", json!(0)).await;
        shell.run(&api, &format!("{save} {future}"), 0).await;
        shell.run(&api, &load, 0).await;
        shell.run(&api, &format!("{save} {past}"), 0).await;
        assert_says(&shell.run(&api, &load, 1).await, &[&future, "dated in the future"]);
        for round in 1..=3 {
            api.set("round", json!(round)).await;
            shell.run(&api, &format!("{save} {folder} --keep 2"), 0).await;
            shell.run(&api, "clear --all", 0).await;
            shell.run(&api, &load, 0).await;
            assert_eq!(api.value("round").await, Some(json!(round)), "{save}");
            assert_eq!(shell.path(&future).exists(), round == 1, "{save}: it ages out like any other file");
        }
        assert_eq!(fs::read_dir(shell.path(folder)).unwrap().count(), 2);
    }
}
