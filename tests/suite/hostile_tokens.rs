//! Tests JSON Web Tokens that were issued for another audience.

use std::time::{SystemTime, UNIX_EPOCH};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::hmac;
use ringhold_harness::cluster::{Cluster, Options};
use ringhold_router::{Authentication, Secret};
use serde_json::{Value, json};

const SECRET: &str = "signs the tokens of several services of one house";

fn token(mut claims: Value) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    claims["exp"] = json!(now + 3_600);
    claims["scope"] = json!("admin");
    let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"HS256","typ":"JWT"}"#);
    let signed = format!("{header}.{}", URL_SAFE_NO_PAD.encode(claims.to_string()));
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes()), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(tag))
}

async fn guarded(router: fn(&mut ringhold_router::Options)) -> Cluster {
    Cluster::start_with(Options { nodes: 1, router, ..Options::default() }).await
}

fn authentication(audiences: &[&str]) -> Option<Authentication> {
    let jwt_audiences = audiences.iter().map(ToString::to_string).collect();
    Some(Authentication { api_key: None, jwt_secret: Some(Secret(SECRET.into())), jwt_audiences })
}

#[tokio::test]
async fn a_token_for_another_audience_opens_nothing_and_the_refusal_names_the_setting() {
    let named = guarded(|router| router.authentication = authentication(&["cache"])).await;
    let nameless = guarded(|router| router.authentication = authentication(&[])).await;
    for (claims, by_name, by_none) in [
        (json!({}), true, true),
        (json!({"aud": "cache"}), true, false),
        (json!({"aud": ["billing", "cache"]}), true, false),
        (json!({"aud": "billing"}), false, false),
    ] {
        for (cluster, is_taken) in [(&named, by_name), (&nameless, by_none)] {
            // Send the request twice, so that the second one tests the router's cache of verified tokens.
            for _ in 0..2 {
                let response = cluster.api().with_key(token(claims.clone())).get("/api/cache/keys").await;
                if is_taken {
                    response.ok();
                } else {
                    let refused = response.refused(401, "unauthorized");
                    let detail = refused["detail"].as_str().expect("a text");
                    assert!(detail.contains("CACHE_JWT_AUDIENCE"), "{detail}");
                }
            }
        }
    }
    let forged = format!("{}x", token(json!({"aud": "billing"})));
    let refused = named.api().with_key(forged).get("/api/cache/keys").await.refused(401, "unauthorized");
    assert!(!refused["detail"].to_string().contains("AUDIENCE"), "nobody else is told: {refused}");
}
