//! Recovery after the loss of a majority of the voters, or of everything except a backup.

use std::{fs, os::unix::fs::PermissionsExt};

use ringhold_harness::{fleet::Fleet, process::command};
use serde_json::{Value, json};

/// Runs a command in the fleet's folder and asserts its exit code. Returns its standard output and standard error.
fn run(fleet: &Fleet, code: i32, arguments: &[&str]) -> (String, String) {
    let output = command(fleet.folder(), arguments).output().expect("the binary starts");
    let (printed, said) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {printed}{said}");
    (printed.into_owned(), said.into_owned())
}

#[tokio::test]
async fn a_survivor_is_made_a_cluster_that_knows_what_the_old_one_knew() {
    let mut fleet = Fleet::start().await;
    let api = fleet.api();
    api.in_namespace("shop").set("a", json!(1)).await;
    api.patch("/api/cache/config", &json!({"default_ttl": 77})).await.ok();
    let old = fleet.cluster().await;
    let survivor = (fleet.leader().await + 1) % 3;
    let data = fleet.members[survivor].data.display().to_string();
    let recover = ["cluster", "recover", "--data", &data];

    let (_, said) = run(&fleet, 1, &recover);
    assert!(said.contains("in use by another process"), "{said}");
    fleet.kill(&[survivor]);
    let (told, said) = run(&fleet, 0, &recover);
    assert!(
        told.contains("Nothing was changed") && said.contains("2 of the same cluster still answer"),
        "{told}{said}"
    );
    let (_, said) = run(&fleet, 1, &[&recover[..], &["--yes"]].concat());
    assert!(said.contains("nothing was changed") && said.contains("--force"), "{said}");

    let lost: Vec<usize> = (0..3).filter(|number| *number != survivor).collect();
    fleet.kill(&lost);
    let (told, _) = run(&fleet, 0, &[&recover[..], &["--yes"]].concat());
    assert!(told.contains("It is a new cluster"), "{told}");
    fleet.start_nodes(&[survivor]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    for number in lost {
        fleet.wipe(number);
        fleet.start_nodes(&[number]);
        fleet.wait_ready(number).await;
    }
    fleet.wait_healthy().await;

    let (api, new) = (fleet.api(), fleet.cluster().await);
    assert_ne!(new["cluster"], old["cluster"]);
    assert_eq!(new["nodes"].as_array().map(Vec::len), Some(3), "{new}");
    assert_eq!(api.get("/api/cache/config").await.ok()["config"]["default_ttl"], 77);
    assert!(api.get("/api/namespaces").await.ok().to_string().contains("\"shop\""));
    assert_eq!(api.in_namespace("shop").value("a").await, None, "no cached value outlives its nodes");
    assert_eq!(api.set("a", json!(2)).await["ttl"], 77);
}

#[tokio::test]
async fn a_backup_of_a_running_cluster_begins_another_one() {
    let mut fleet = Fleet::prepare(1);
    fleet.start_nodes(&[0]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    fleet.api().patch("/api/cache/config", &json!({"max_items": 555})).await.ok();
    let url = fleet.router().url.clone();
    run(&fleet, 0, &["cluster", "backup", "cluster.json", "--url", &url]);
    let file = fleet.folder().join("cluster.json");
    assert_eq!(fs::metadata(&file).expect("it is there").permissions().mode() & 0o777, 0o600);

    fleet.kill(&[0]);
    let data = fleet.members[0].data.display().to_string();
    let restore = ["cluster", "restore", "cluster.json", "--data", &data];
    let (_, said) = run(&fleet, 1, &restore);
    assert!(said.contains("empty folder"), "{said}");
    fleet.wipe(0);
    let mut backup: Value = serde_json::from_str(&fs::read_to_string(&file).expect("it is read")).expect("JSON");
    let state = backup["state"].as_str().expect("text").to_owned();
    backup["state"] = json!(format!("AAAA{}", &state[4..]));
    fs::write(fleet.folder().join("changed.json"), backup.to_string()).expect("it is written");
    let (_, said) = run(&fleet, 1, &["cluster", "restore", "changed.json", "--data", &data]);
    assert!(said.contains("checksum"), "{said}");

    run(&fleet, 0, &restore);
    fleet.start_nodes(&[0]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    assert_eq!(fleet.api().get("/api/cache/config").await.ok()["config"]["max_items"], 555);
}
