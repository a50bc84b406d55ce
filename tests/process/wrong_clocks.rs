//! Tests of nodes whose wall clocks are wrong.

use ringhold_harness::{
    clock::Clock,
    fleet::Fleet,
    issuer::{Signer, in_seconds},
    resp::Client,
    wait,
};
use serde_json::json;

use crate::warm_restart::{resume, start, store};

const ALL: [usize; 3] = [0, 1, 2];
const BACKENDS: [&str; 3] = ["memory", "file", "database"];

/// Gives a node its own clock from its next start on.
fn clock_of(fleet: &mut Fleet, number: usize, ahead_s: i64) -> Clock {
    let clock = Clock::ahead(&fleet.folder().join("clock"), ahead_s);
    fleet.members[number].environment.extend(clock.environment());
    clock
}

/// Asserts that the backend has 60 items, whose TTL of an hour has been running for less than ten minutes.
async fn assert_ttls(fleet: &Fleet, backend: &str) {
    let api = fleet.api();
    for n in 0..60 {
        let found = api.get(&format!("/api/cache/get/k{n}?backend={backend}")).await.ok();
        let ttl = found["cache_item"]["ttl"].as_u64();
        assert!(ttl.is_some_and(|ttl| (3_000..=3_602).contains(&ttl)), "{backend}: {found}");
    }
}

#[tokio::test]
async fn one_wrong_clock_changes_no_ttl_in_saved_ranges_or_rows() {
    let mut fleet = start(3, &[]).await;
    let (api, clock) = (fleet.api(), clock_of(&mut fleet, 1, 0));
    api.post("/api/cluster/maintenance", &json!({"enabled": true})).await.ok();
    for backend in BACKENDS {
        api.patch("/api/cache/config", &json!({"backend": backend, "default_ttl": 3_600})).await.ok();
    }
    // Each round writes with the clock of the round before.
    for (ahead_s, is_crash) in [(7_200, false), (-7_200, false), (7_200, true), (-7_200, true)] {
        let backends = &BACKENDS[usize::from(is_crash)..];
        for backend in backends {
            store(&api, backend, 60).await;
        }
        if is_crash {
            fleet.kill_together(&ALL);
        } else {
            fleet.terminate_together(&ALL);
        }
        clock.set_ahead(ahead_s);
        resume(&mut fleet, &ALL).await;
        for backend in backends {
            assert_ttls(&fleet, backend).await;
        }
    }
    assert!(fleet.log(1).contains("s behind the time on which most nodes agree"), "{}", fleet.log(1));
    assert!(!fleet.log(0).contains("the time on which most nodes agree"));
}

#[tokio::test]
async fn two_nodes_that_disagree_start_and_warn_until_they_agree() {
    let mut fleet = start(1, &[]).await;
    let second = fleet.join(&[0]);
    fleet.wait_ready(second).await;
    fleet.kill(&[second]);
    let clock = clock_of(&mut fleet, second, 600);
    resume(&mut fleet, &[second]).await;
    assert!(fleet.log(second).contains("no majority agrees"), "{}", fleet.log(second));
    assert!(fleet.doctor().1.contains("its clock is"));
    clock.set_ahead(0);
    assert!(!fleet.doctor().1.contains("its clock is"));
    wait::until("the warning to end", async || fleet.log(second).contains("clock no longer differs").then_some(()))
        .await;
}

#[tokio::test]
async fn a_router_with_a_wrong_clock_imports_and_exports_with_the_right_ttls() {
    let mut fleet = start(3, &[]).await;
    let api = fleet.api();
    api.patch("/api/cache/config", &json!({"default_ttl": 3_600})).await.ok();
    store(&api, "memory", 60).await;
    let environment = Clock::ahead(&fleet.folder().join("clock"), 7_200).environment();
    let environment: Vec<_> = environment.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let wrong = fleet.add_router(&[], &environment).await;
    let (wrong, right_export) = (fleet.api_of(wrong), api.get("/api/cache/export").await.ok());
    let wrong_export = wait::until("the router to learn the time", async || {
        let export = wrong.get("/api/cache/export").await.json();
        let now = api.get("/api/cache/export").await.ok();
        export["exported_at"].as_str().is_some_and(|time| Some(time) <= now["exported_at"].as_str()).then_some(export)
    })
    .await;
    for (importer, export) in [(&wrong, right_export), (&api, wrong_export)] {
        api.post("/api/cache/invalidate", &json!({"pattern": "k*"})).await.ok();
        importer.post("/api/cache/import", &export).await.ok();
        assert_ttls(&fleet, "memory").await;
    }
}

#[tokio::test]
async fn a_router_with_a_fast_clock_takes_no_future_expiry_for_a_removal() {
    let mut fleet = start(1, &[]).await;
    let clock = Clock::ahead(&fleet.folder().join("clock"), 7_200).environment();
    let mut settings: Vec<_> = clock.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    settings.push(("RINGHOLD_REDIS_PORT", "0"));
    let number = fleet.add_router(&[], &settings).await;
    let (api, wrong) = (fleet.api(), fleet.api_of(number));
    for backend in ["memory", "file"] {
        api.post("/api/cache/set", &json!({"key": "k", "value": 1, "backend": backend})).await.ok();
    }
    wait::until("the router to learn the time", async || {
        let (export, now) = (wrong.get("/api/cache/export").await.json(), api.get("/api/cache/export").await.ok());
        export["exported_at"].as_str().filter(|time| Some(*time) <= now["exported_at"].as_str()).map(drop)
    })
    .await;
    let mut redis = Client::connect(fleet.routers()[number].redis()).await;
    assert_eq!(redis.call(&format!("EXPIREAT k {}", in_seconds(600))).await, "1");
    assert_eq!(api.get("/api/cache/get/k?backend=file").await.ok()["found"], true);
}

#[tokio::test]
async fn credentials_expire_by_the_agreed_time_at_routers_with_slow_and_fast_clocks() {
    const BOOTSTRAP: &str = "7d0c5e91b3a84f62c7e5";
    let (mut fleet, signer) = (start(1, &[]).await, Signer::p256("a"));
    let keys = fleet.folder().join("keys.json").display().to_string();
    std::fs::write(&keys, json!({"keys": [signer.jwk()]}).to_string()).unwrap();
    let token = |seconds| {
        signer.token(&json!({"iss": "idp", "aud": "cache", "sub": "a", "scope": "read", "exp": in_seconds(seconds)}))
    };
    for ahead_s in [-3_600, 3_600] {
        let clock = Clock::ahead(&fleet.folder().join(format!("clock{ahead_s}")), ahead_s).environment();
        let mut settings: Vec<_> = clock.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        settings.extend([("CACHE_AUTH_ENABLED", "true"), ("CACHE_API_KEY", BOOTSTRAP), ("RINGHOLD_REDIS_PORT", "0")]);
        settings.extend([("CACHE_JWT_JWKS", &*keys), ("CACHE_JWT_ISSUER", "idp"), ("CACHE_JWT_AUDIENCE", "cache")]);
        let number = fleet.add_router(&[], &settings).await;
        let status = async |credential: &str| fleet.api_of(number).with_key(credential).get("/api/whoami").await.status;
        wait::until("the router", async || {
            (status("").await == 401 && fleet.api_of(number).get("/readyz").await.status == 200).then_some(())
        })
        .await;
        assert_eq!([status(&token(-60)).await, status(&token(60)).await], [401, 200], "{ahead_s}");

        let wanted = json!({"name": format!("job{number}"), "scopes": ["read"], "expires_in": 4});
        let created = fleet.api_of(number).with_key(BOOTSTRAP).post("/api/keys", &wanted).await.json();
        let key = created["api_key"].as_str().unwrap();
        let mut redis = Client::connect(fleet.routers()[number].redis()).await;
        assert!(redis.call(&format!("AUTH {key}")).await.contains("OK"), "{ahead_s}");
        wait::until("the key to expire", async || (status(key).await == 401).then_some(())).await;
        assert!(redis.call("GET k").await.contains("NOAUTH"), "{ahead_s}");
    }
}
