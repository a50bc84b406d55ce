//! Rollbacks to the previous release, before and after the feature level has risen.

use std::path::Path;

use ringhold_harness::{
    process::{binary, command},
    wait,
};
use ringhold_model::FeatureLevel;
use serde_json::json;

use super::{PLAN, PREVIOUS, release};
use crate::ground::Ground;

/// Returns the setting of a node's storage engine. The cluster uses both, because the old release must read both again.
fn store(node: usize) -> (String, String) {
    ("RINGHOLD_STORE".into(), ["redb", "sled"][node % 2].into())
}

/// Restarts the nodes one after another with this binary and this value of `RINGHOLD_FEATURE_LEVEL`.
async fn roll(ground: &mut Ground, binary: &Path, level: &str) {
    ground.fleet.binary = binary.into();
    for number in 0..PLAN.nodes {
        assert_eq!(ground.fleet.terminate(number).code(), Some(0));
        ground.fleet.members[number].environment = vec![store(number), ("RINGHOLD_FEATURE_LEVEL".into(), level.into())];
        ground.restart(number).await;
        ground.wait_settled().await;
    }
}

#[tokio::test]
#[ignore = "builds that release first, which takes minutes: cargo test-slow --test faults -- --ignored upgrade"]
async fn an_upgrade_from_09923943_can_be_rolled_back_only_while_the_level_is_held() {
    let level = FeatureLevel::OLDEST;
    let (old, new, held) = (release(PREVIOUS), Path::new(binary()), level.to_string());
    let mut ground = Ground::start_prepared(PLAN, &[], |fleet| {
        fleet.binary = old.clone();
        fleet.members.iter_mut().enumerate().for_each(|(number, member)| member.environment.push(store(number)));
    })
    .await;
    ground.fleet.binary = new.into();
    ground.fleet.replace_router(0, &[]).await;
    let api = ground.fleet.api();
    for n in 0..50 {
        api.set(&format!("k{n}"), json!(n)).await;
    }
    roll(&mut ground, new, &held).await;
    roll(&mut ground, &old, &held).await;
    assert_eq!((ground.state().await.level, ground.fleet.errors()), (level, Vec::new()));
    roll(&mut ground, new, "").await;
    wait::until("the level to rise", async || (ground.state().await.level == FeatureLevel::CURRENT).then_some(()))
        .await;

    // The old release exits on every node's folder, so no majority of it can elect a leader.
    for number in 0..PLAN.nodes {
        ground.fleet.terminate(number);
        ground.fleet.binary = old.clone();
        ground.fleet.start_nodes(&[number]);
        assert_eq!(ground.fleet.wait_end(number).code(), Some(1));
        let log = ground.fleet.log(number);
        assert!(log.contains("newer release"), "{log}");
        ground.fleet.binary = new.into();
        ground.restart(number).await;
        ground.wait_settled().await;
    }

    // With an empty folder, the old release runs and is refused by the others.
    ground.fleet.binary = old;
    let joined = ground.fleet.join(&[0]);
    wait::until("the start to be refused", async || {
        ground.fleet.log(joined).contains("start it with the newer release").then_some(())
    })
    .await;
    wait_for_explanation(&ground, &format!("supports only feature level {level}")).await;
    assert!(ground.fleet.get_from_node(joined, "/readyz").await.is_some_and(|response| response.status == 503));
    for n in 0..50 {
        assert_eq!(api.value(&format!("k{n}")).await, Some(json!(n)));
    }
}

/// Waits until both `doctor` and `cluster status` print these words.
async fn wait_for_explanation(ground: &Ground, words: &str) {
    for line in [&["doctor"][..], &["cluster", "status"]] {
        wait::until(words, async || {
            let output = command(ground.fleet.folder(), line).env("RINGHOLD_URL", ground.fleet.api().base()).output();
            String::from_utf8_lossy(&output.ok()?.stdout).contains(words).then_some(())
        })
        .await;
    }
}
