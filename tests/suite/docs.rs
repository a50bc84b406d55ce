//! Tests the API's documentation: the front page, the OpenAPI document and the pages that render it.

use crate::{shared, shown::shown};

#[tokio::test]
async fn the_front_page_says_who_it_is_and_where_the_docs_are() {
    let body = shared::api().get("/").await.ok();
    insta::assert_json_snapshot!(shown(&body));
    assert_eq!((body["status"].as_str(), body["version"].as_str()), (Some("running"), Some(env!("CARGO_PKG_VERSION"))));
    assert!(body["message"].is_string());
    for name in ["docs", "redoc", "openapi"] {
        assert_eq!(shared::api().get(body[name].as_str().expect("a path")).await.status, 200, "{name}");
    }
}

#[tokio::test]
async fn the_openapi_document_knows_every_route() {
    let answer = shared::api().get("/openapi.json").await;
    let document = answer.ok();
    assert_eq!(answer.header("content-type"), Some("application/json"));
    assert!(document["openapi"].as_str().is_some_and(|version| version.starts_with("3.1")));
    for (path, methods) in [
        ("/", "get"),
        ("/health", "get"),
        ("/livez", "get"),
        ("/readyz", "get"),
        ("/metrics", "get"),
        ("/api/cache/set", "post"),
        ("/api/cache/get/{key}", "get"),
        ("/api/cache/delete/{key}", "delete"),
        ("/api/cache/clear", "post"),
        ("/api/cache/set-batch", "post"),
        ("/api/cache/get-batch", "post"),
        ("/api/cache/transaction", "post"),
        ("/api/cache/members/{key}", "get post"),
        ("/api/cache/keys", "get"),
        ("/api/cache/stats", "get"),
        ("/api/cache/config", "get post patch"),
        ("/api/cache/warm", "post"),
        ("/api/cache/warm/{source}", "post"),
        ("/api/cache/invalidate", "post"),
        ("/api/cache/export", "get"),
        ("/api/cache/import", "post"),
        ("/api/namespaces", "get"),
        ("/api/namespaces/{namespace}", "delete"),
        ("/api/cluster", "get"),
        ("/api/cluster/plan", "post"),
        ("/api/cluster/apply", "post"),
        ("/api/cluster/maintenance", "post"),
        ("/api/cluster/pause", "post"),
        ("/api/cluster/resume", "post"),
        ("/api/cluster/cancel", "post"),
        ("/api/cluster/settings", "patch"),
        ("/api/cluster/backup", "get"),
        ("/api/cluster/nodes/{id}", "patch"),
        ("/api/cluster/nodes/{id}/drain", "post"),
        ("/api/cluster/nodes/{id}/remove", "post"),
        ("/api/cluster/nodes/{id}/safe-to-stop", "get"),
    ] {
        for method in methods.split(' ') {
            let operation = &document["paths"][path][method];
            assert!(operation["responses"]["200"].is_object(), "{method} {path}: {operation}");
            assert!(operation["summary"].is_string() || operation["description"].is_string(), "{method} {path}");
        }
    }
}

/// Generated clients send every default value in the OpenAPI document. `.ci/generated-client` covers the calls that
/// modify data.
#[tokio::test]
async fn reads_accept_the_defaults_that_the_document_gives() {
    let api = shared::api();
    let document = api.get("/openapi.json").await.ok();
    let mut checked = 0;
    for (path, item) in document["paths"].as_object().expect("an object") {
        let parameters = item["get"]["parameters"].as_array().into_iter().flatten();
        let defaults = parameters.filter_map(|one| Some((one["name"].as_str()?, one["schema"].get("default")?)));
        let query: String = defaults.map(|(name, value)| format!("&{name}={value}").replace('"', "")).collect();
        if !query.is_empty() {
            let response = api.get(&format!("{}?{}", path.replace("{key}", "k"), &query[1..])).await;
            assert_eq!(response.status, 200, "{path}?{query}: {}", response.text);
            checked += 1;
        }
    }
    assert!(checked >= 5, "{checked}");
}

#[tokio::test]
async fn the_manual_explains_every_error_code() {
    let document = shared::api().get("/openapi.json").await.ok();
    let codes = document["components"]["schemas"]["Error"]["properties"]["code"]["enum"].as_array();
    for code in codes.expect("a list of codes").iter().filter_map(|code| code.as_str()) {
        assert!(
            include_str!("../../docs/reference/api.md").contains(&format!("`{code}`")),
            "docs/reference/api.md does not explain {code}"
        );
    }
}

#[tokio::test]
async fn the_pages_and_all_they_load_come_from_here() {
    let api = shared::api();
    for page in ["/docs", "/redoc"] {
        let answer = api.get(page).await;
        assert_eq!(answer.status, 200);
        assert!(answer.header("content-type").is_some_and(|kind| kind.starts_with("text/html")));
        let policy = answer.header("content-security-policy").expect("a policy").to_owned();
        assert!(!policy.contains("://") && policy.contains("default-src 'none'"), "{policy}");
        let html = answer.text;
        assert!(!html.contains("://") && !html.contains("\"//"), "{page} names another site");
        let assets = html.split("src=\"").skip(1).chain(html.split("rel=\"stylesheet\" href=\"").skip(1));
        let mut count = 0;
        for asset in assets.map(|rest| rest.split('"').next().unwrap_or_default()) {
            let answer = api.get(&format!("/{asset}")).await;
            assert_eq!(answer.status, 200, "{asset}");
            count += 1;
        }
        assert!(count >= 2, "{page} loads its scripts");
        let start = api.get(&format!("{page}/start.js")).await;
        assert!(start.text.contains("openapi.json") && !start.text.contains("://"), "{}", start.text);
    }
}
