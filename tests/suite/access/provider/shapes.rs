//! Tests tokens and key sets in the shapes that Keycloak, Auth0, Entra, Cognito and Kubernetes document, with the
//! settings of docs/reference/tokens.md.

use ringhold_harness::{
    cluster::{Cluster, Options},
    issuer::{Issuer, Signer, in_seconds, merged},
};
use ringhold_model::cluster::Scopes;
use ringhold_router::ClaimRules;
use serde_json::{Value, json};

use super::{AUDIENCES, ISSUER, claims, provider, redis, router, status, trust, trusting};
use crate::access::{JWT_SECRET, admin, tokens::token};

fn roles(pairs: &[(&str, &str)]) -> Vec<(String, Scopes)> {
    let scopes = |scope: &str| Scopes { read: scope == "read", write: scope == "write", admin: scope == "admin" };
    pairs.iter().map(|(role, scope)| ((*role).to_owned(), scopes(scope))).collect()
}

/// Returns the name, scopes and namespaces that `whoami` shows for a token.
async fn rights(cluster: &Cluster, token: &str) -> Value {
    let who = cluster.api().with_key(token).get("/api/whoami").await.ok();
    json!([who["who"], who["scopes"], who["namespaces"]])
}

#[tokio::test]
async fn keycloak_grants_the_mapped_roles_of_one_client() {
    let (rsa, curve) = (Signer::rsa("FJ86GcF3jTbNLOco4NvZkUCIUmfYCqoqtOQeMfbhNlE"), Signer::p256("ec"));
    let for_encryption = json!({"kid": "enc", "use": "enc", "alg": "RSA-OAEP"});
    let keys =
        [merged(rsa.jwk(), for_encryption), merged(rsa.jwk(), json!({"alg": "RS256", "x5c": ["MIIC"]})), curve.jwk()];
    let issuer = Issuer::start(&keys).await;
    let mut rules = ClaimRules::new("https://sso.example.com/realms/shop");
    rules.roles_claim = Some("resource_access.ringhold.roles".into());
    rules.role_scopes = roles(&[("viewer", "read"), ("editor", "read"), ("editor", "write"), ("operator", "admin")]);
    let claims = json!({
        "exp": in_seconds(300), "iat": in_seconds(0), "jti": "trrtcc:312ee6", "iss": rules.issuer,
        "aud": ["ringhold", "account"], "sub": "f1c4f64e-2c0c-4cda-8c9f-9f3f8f3a2b0e", "typ": "Bearer", "azp": "shop", "acr": "1",
        "realm_access": {"roles": ["default-roles-shop", "offline_access", "admin", "operator"]},
        "resource_access": {"ringhold": {"roles": ["editor", "admin"]}, "account": {"roles": ["manage-account"]}},
        "scope": "openid profile email admin", "email_verified": false, "preferred_username": "service-account-shop",
    });
    let cluster = trusting(provider(&issuer.url, rules)).await;
    for signer in [&rsa, &curve] {
        let expected = json!(["provider token of f1c4f64e-2c0c-4cda-8c9f-9f3f8f3a2b0e", ["read", "write"], null]);
        assert_eq!(rights(&cluster, &signer.token(&claims)).await, expected);
    }
    cluster.api().with_key(rsa.token(&claims)).get("/api/keys").await.refused(403, "forbidden");
    assert_eq!(status(&cluster, &rsa.token_with(json!({"kid": "enc"}), &claims)).await, 401);
    assert_eq!(status(&cluster, &rsa.token(&merged(claims, json!({"aud": "account"})))).await, 401);
}

#[tokio::test]
async fn auth0_grants_permissions_and_the_namespaces_of_a_custom_claim() {
    let rsa = Signer::rsa("NjVBRjY5MDlCMUIwNzU4RTA2QzZFMDQ4");
    let issuer = Issuer::start(&[merged(rsa.jwk(), json!({"alg": "RS256", "x5t": "NjVBRjY5", "x5c": ["MIIC"]}))]).await;
    let mut rules = ClaimRules::new("https://shop.eu.auth0.com/");
    rules.scopes_claim = Some("permissions".into());
    rules.namespaces_claim = Some("https://cache.example.com/namespaces".into());
    let claims = json!({
        "iss": rules.issuer, "sub": "auth0|123456", "aud": [AUDIENCES[1], "https://shop.eu.auth0.com/userinfo"],
        "azp": "my_client_id", "exp": in_seconds(86_400), "iat": in_seconds(0), "scope": "openid profile admin",
        "permissions": ["read", "read:admin"], "https://cache.example.com/namespaces": ["shop"],
    });
    let cluster = trusting(provider(&issuer.url, rules)).await;
    for header in [json!({}), json!({"typ": "at+jwt"})] {
        let expected = json!(["provider token of auth0|123456", ["read"], ["shop"]]);
        assert_eq!(rights(&cluster, &rsa.token_with(header, &claims)).await, expected);
    }
    let api = cluster.api().with_key(rsa.token(&claims));
    api.in_namespace("shop").get("/api/cache/get/k").await.ok();
    api.get("/api/cache/get/k").await.refused(403, "forbidden");
    for (claim, setting) in [
        ("permissions", "CACHE_JWT_SCOPES_CLAIM"),
        ("https://cache.example.com/namespaces", "CACHE_JWT_NAMESPACES_CLAIM"),
    ] {
        for value in [Value::Null, json!({"shop": "read"})] {
            let token = rsa.token(&merged(claims.clone(), json!({claim: value})));
            let refused = api.with_key(token).get("/api/whoami").await.refused(401, "unauthorized");
            assert!(refused["detail"].to_string().contains(setting), "{refused}");
        }
    }
}

#[tokio::test]
async fn entra_grants_delegated_scopes_and_application_roles_of_one_tenant() {
    let rsa = Signer::rsa("i6lGk3FZzxRcUb2C3nEQ7syHJlY");
    let template = "https://login.microsoftonline.com/{tenantid}/v2.0";
    let issuer =
        Issuer::start(&[merged(rsa.jwk(), json!({"x5t": "i6lGk3FZ", "x5c": ["MIIC"], "issuer": template}))]).await;
    let mut rules = ClaimRules::new(template.replace("{tenantid}", "72f988bf-86f1-41af-91ab-2d7cd011db47"));
    (rules.scopes_claim, rules.roles_claim) = (Some("scp".into()), Some("roles".into()));
    rules.role_scopes = roles(&[("Cache.Read", "read"), ("Cache.Write", "write")]);
    let common = json!({
        "aud": AUDIENCES[2], "iss": rules.issuer, "iat": in_seconds(0), "nbf": in_seconds(0), "exp": in_seconds(3_900),
        "aio": "AXQAi/8I", "azp": "6e74172b", "azpacr": "1", "oid": "690222be", "sub": "HKZpfaHyWadeOouY", "ver": "2.0",
    });
    let cluster = trusting(provider(&issuer.url, rules)).await;
    let token = |changes| rsa.token(&merged(common.clone(), changes));
    assert_eq!(rights(&cluster, &token(json!({"scp": "access_as_user read"}))).await[1], json!(["read"]));
    assert_eq!(rights(&cluster, &token(json!({"roles": ["Cache.Write", "admin"]}))).await[1], json!(["write"]));
    assert_eq!(status(&cluster, &token(json!({}))).await, 401, "any application of the tenant gets such a token");
    assert_eq!(
        status(&cluster, &token(json!({"scp": "read", "iss": template.replace("{tenantid}", "other")}))).await,
        401
    );

    // Entra lists up to 200 groups.
    let long = token(json!({"roles": ["Cache.Read", "Cache.Write"], "groups": vec![AUDIENCES[2]; 200]}));
    assert!(long.len() > 11_000, "{}", long.len());
    let api = cluster.api().with_key(&long);
    api.set("k", json!("v")).await;
    let bearer = cluster.api().request(reqwest::Method::GET, "/api/cache/keys").bearer_auth(&long);
    api.send(bearer).await.ok();
    assert_eq!(redis(&cluster).await.pipeline(&format!("AUTH {long}\nEXISTS k")).await, ["OK", "1"]);
    let replies = redis(&cluster).await.pipeline(&format!("HELLO 3 AUTH default {long}\nACL WHOAMI")).await;
    assert!(replies[0].contains("standalone") && replies[1].contains("HKZpfaHyWadeOouY"), "{replies:?}");
}

#[tokio::test]
async fn cognito_names_its_client_instead_of_an_audience() {
    let rsa = Signer::rsa("fgjhlkhjlkhexample=");
    let issuer = Issuer::start(&[merged(rsa.jwk(), json!({"alg": "RS256"}))]).await;
    let mut rules = ClaimRules::new("https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_example");
    (rules.audience_claim, rules.roles_claim) = (Some("client_id".into()), Some("scope".into()));
    rules.role_scopes = roles(&[("cache/read", "read"), ("cache/write", "write")]);
    let claims = json!({
        "sub": AUDIENCES[0], "token_use": "access", "scope": "cache/read orders/write", "iss": rules.issuer,
        "exp": in_seconds(3_600), "iat": in_seconds(0), "version": 2, "client_id": AUDIENCES[0],
    });
    let cluster = trusting(provider(&issuer.url, rules)).await;
    assert_eq!(rights(&cluster, &rsa.token(&claims)).await[1], json!(["read"]));
    for changes in [json!({"client_id": "other"}), json!({"client_id": null}), json!({"aud": "billing"})] {
        assert_eq!(status(&cluster, &rsa.token(&merged(claims.clone(), changes.clone()))).await, 401, "{changes}");
    }
    let own = json!({"exp": in_seconds(60), "scope": "read", "client_id": "other"});
    assert_eq!(status(&cluster, &token(JWT_SECRET, &own)).await, 200, "the setting does not apply to HS256");
}

#[tokio::test]
async fn kubernetes_grants_a_service_account_its_own_namespace() {
    let rsa = Signer::rsa("yUm3kQ0mXn1cS8vJ");
    let issuer = Issuer::start(&[merged(rsa.jwk(), json!({"alg": "RS256"}))]).await;
    issuer.offer_only("application/jwk-set+json");
    let mut rules = ClaimRules::new("https://kubernetes.default.svc.cluster.local");
    (rules.roles_claim, rules.namespaces_claim) = (Some("sub".into()), Some("kubernetes.io.namespace".into()));
    let account = "system:serviceaccount:shop:web";
    rules.role_scopes = roles(&[(account, "read"), (account, "write")]);
    let claims = json!({
        "aud": ["ringhold"], "exp": in_seconds(3_600), "iat": in_seconds(0), "nbf": in_seconds(0), "iss": rules.issuer, "sub": account,
        "kubernetes.io": {"namespace": "shop", "pod": {"name": "web-0"}, "serviceaccount": {"name": "web"}},
    });
    let cluster = trusting(provider(&issuer.url, rules)).await;
    let expected = json!([format!("provider token of {account}"), ["read", "write"], ["shop"]]);
    assert_eq!(rights(&cluster, &rsa.token(&claims)).await, expected);
    for changes in [json!({"sub": "system:serviceaccount:shop:default"}), json!({"aud": [claims["iss"]]})] {
        assert_eq!(status(&cluster, &rsa.token(&merged(claims.clone(), changes.clone()))).await, 401, "{changes}");
    }
}

#[tokio::test]
async fn a_subject_is_one_caller_in_rate_limits_and_in_the_audit_log() {
    let key = Signer::p256("a");
    let (issuer, limited) = (Issuer::start(&[key.jwk()]).await, |options: &mut ringhold_router::Options| {
        router(options);
        options.requests_per_minute = 3;
    });
    let trust = trust(provider(&issuer.url, ClaimRules::new(ISSUER)));
    let cluster = Cluster::start_with(Options { nodes: 1, router: limited, trust, ..Options::default() }).await;
    let mut statuses = Vec::new();
    for number in 0..4 {
        statuses.push(status(&cluster, &key.token(&claims(json!({"jti": number})))).await);
    }
    assert_eq!(statuses, [200, 200, 200, 429]);
    assert_eq!(status(&cluster, &token(JWT_SECRET, &claims(json!({})))).await, 200, "that is another issuer's ann");
    cluster.api().with_key(key.token(&claims(json!({"sub": 42})))).post("/api/cache/clear", &json!({})).await.ok();
    let audit = admin(&cluster).get("/api/audit").await.ok();
    assert!(audit.to_string().contains("\"provider token of 42\""), "{audit}");
}
