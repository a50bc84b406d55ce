//! API keys in a backup.

use reqwest::Method;
use ringhold_harness::cluster::Cluster;
use serde_json::json;

use super::{Shell, assert_says, one_node};
use crate::access::{FIRST_KEY, admin, guarded, made};

#[tokio::test]
async fn api_keys_come_back_by_name_and_the_clusters_own_stay_valid() {
    let (source, target, mut shell) = (guarded().await, guarded().await, Shell::new());
    let bounded = json!({"scopes": ["read"], "namespaces": ["a"], "key_patterns": ["k*"], "rate_limit_per_minute": 600, "expires_in": 900});
    let (id, old_secret) = made(&admin(&source), bounded).await;
    let rotate = async |cluster: &Cluster, overlap: u32| {
        let rotated = admin(cluster).post(&format!("/api/keys/{id}/rotate"), &json!({"overlap": overlap})).await.ok();
        rotated["api_key"].as_str().expect("a secret").to_owned()
    };
    let secret = rotate(&source, 600).await;
    shell.api_key.clone_from(&secret);
    assert_says(&shell.run(&source.api(), "backup all", 1).await, &["no backup was written", "403"]);
    shell.api_key = FIRST_KEY.into();
    assert_says(&shell.run(&source.api(), "backup all", 0).await, &["1 API key "]);

    (_, shell.api_key) = made(&admin(&target), json!({"scopes": ["admin"]})).await;
    assert_says(&shell.run(&target.api(), "restore all", 0).await, &[&id, "a key of the tests"]);
    let status = async |secret: &str| target.api().with_key(secret).get("/api/whoami").await.status;
    assert_eq!([status(&shell.api_key).await, status(&secret).await, status(&old_secret).await], [200; 3]);
    let whoami = async |cluster: &Cluster| cluster.api().with_key(&old_secret).get("/api/whoami").await.ok();
    assert_eq!(whoami(&target).await, whoami(&source).await);
    assert!(admin(&target).get("/api/audit").await.text.contains("key.restore"));

    let newer = rotate(&target, 0).await;
    assert!(!shell.run(&target.api(), "restore all", 0).await.contains(&id));
    assert_eq!([status(&newer).await, status(&secret).await], [200, 401], "a restore undoes no rotation");

    let open = Cluster::start_with(one_node()).await;
    assert_says(&shell.run(&open.api(), "restore all", 0).await, &[&id, "authentication is off"]);
    assert!(open.state().keys.is_empty());
}

#[tokio::test]
async fn a_revoked_key_stays_revoked_and_all_keys_can_be_left_out() {
    let (source, target, mut shell) = (guarded().await, guarded().await, Shell::new());
    shell.api_key = FIRST_KEY.into();
    let (id, leaked) = made(&admin(&source), json!({"scopes": ["read"]})).await;
    let (_, kept) = made(&admin(&source), json!({"scopes": ["read"]})).await;
    shell.run(&source.api(), "backup all", 0).await;
    let statuses = async |cluster: &Cluster| {
        let status = async |secret: &str| cluster.api().with_key(secret).get("/api/whoami").await.status;
        [status(&leaked).await, status(&kept).await]
    };
    shell.run(&target.api(), "restore all --skip-api-keys", 0).await;
    assert_eq!(statuses(&target).await, [401, 401]);
    shell.run(&target.api(), "restore all", 0).await;
    assert_eq!(statuses(&target).await, [200, 200]);

    for cluster in [&source, &target] {
        shell.run(&cluster.api(), &format!("apikeys revoke {id}"), 0).await;
        for line in ["restore all", "restore all --on-conflict skip", "restore all --on-conflict replace"] {
            assert_says(&shell.run(&cluster.api(), line, 0).await, &[&id, "this cluster has revoked it"]);
            assert_eq!(statuses(cluster).await, [401, 200], "{line}");
        }
        let saved = json!({"name": "k", "scopes": ["read"], "created_at_ms": 1, "secret_sha256": format!("{}=", "A".repeat(43))});
        let api = admin(cluster);
        api.send(api.request(Method::PUT, &format!("/api/keys/{id}")).json(&saved)).await.refused(409, "conflict");
    }
}
