//! Misplaced options on lenient routes: each is refused with the right form, unless ignoring it changes nothing.

use reqwest::Method;
use ringhold_harness::client::{Api, Response};
use serde_json::{Value, json};

use crate::shared;

/// A part of a request in which an option can stand.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Part {
    Query,
    Body,
}

/// A route that writes the key `k`, with the options that it applies in its query and in its body. `None` stands for a
/// part that is strict or has no fields.
struct Write {
    route: &'static str,
    query: Option<&'static str>,
    body: Option<&'static str>,
}

const OF_SET: Option<&str> = Some("backend strategy metadata ttl stale_ttl ttl_jitter if_absent if_version");
const WRITES: [Write; 11] = [
    Write { route: "set", query: Some("keep_ttl"), body: OF_SET },
    Write { route: "set-batch", query: Some(""), body: OF_SET },
    Write { route: "getset/k", query: Some(""), body: OF_SET },
    Write { route: "incr/k", query: Some("keep_ttl"), body: Some("backend strategy metadata ttl keep_ttl") },
    Write { route: "touch/k", query: Some("on_full"), body: Some("backend ttl on_full") },
    Write { route: "warm", query: Some("backend ttl"), body: None },
    Write { route: "raw", query: Some("backend strategy tag ttl"), body: None },
    Write { route: "import", query: None, body: Some("backend strategy metadata ttl stale_ttl ttl_jitter") },
    Write { route: "import/preview", query: None, body: Some("backend strategy metadata ttl stale_ttl ttl_jitter") },
    Write {
        route: "op set",
        query: None,
        body: Some("backend strategy metadata ttl stale_ttl ttl_jitter if_absent if_version keep_ttl"),
    },
    Write { route: "op incr", query: None, body: Some("backend strategy metadata ttl if_absent if_version keep_ttl") },
];

/// A client with a namespace of its own.
struct Tenant {
    api: Api,
    namespace: String,
}

impl Tenant {
    fn new() -> Self {
        let namespace = shared::namespace();
        Self { api: shared::calm().api().in_namespace(&namespace), namespace }
    }

    /// Writes the key `k` through `route`, with a query string and with more `fields` in the item.
    async fn write(&self, route: &str, query: &str, mut fields: Value) -> Response {
        fields["key"] = json!("k");
        if !route.contains("incr") {
            fields["value"] = json!(1);
        }
        let (method, path, body) = match route {
            "raw" => (Method::PUT, format!("raw/{}/k", self.namespace), json!(1)),
            "warm" => (Method::POST, route.to_owned(), json!({"k": 1})),
            "set-batch" | "import" | "import/preview" => (Method::POST, route.to_owned(), json!([fields])),
            "op set" | "op incr" | "op get" => {
                fields["op"] = json!(route[3..]);
                (Method::POST, "transaction".to_owned(), json!([fields]))
            }
            _ => (Method::POST, route.to_owned(), fields),
        };
        self.api.send(self.api.request(method, &format!("/api/cache/{path}?{query}")).json(&body)).await
    }

    /// Sends an option wherever it is not applied, and returns each response with a description of its request.
    async fn misplace(&self, name: &str, value: &Value, parts: &[Part]) -> Vec<(String, Response)> {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let mut responses = Vec::new();
        for Write { route, query, body } in WRITES {
            for (part, applied) in [(Part::Query, query), (Part::Body, body)] {
                if !parts.contains(&part) || applied.is_none_or(|names| names.split(' ').any(|own| own == name)) {
                    continue;
                }
                let response = match part {
                    Part::Query => self.write(route, &format!("{name}={text}"), json!({})).await,
                    Part::Body => self.write(route, "", json!({name: value})).await,
                };
                responses.push((format!("{route} with {name}={value} in its {part:?}"), response));
            }
        }
        responses
    }
}

#[track_caller]
fn assert_refused(response: &Response, name: &str, case: &str) {
    let is_refused = response.status == 422 || response.text.contains("\"failed_count\":1");
    let has_advice = ["query", "body"].map(|part| format!("`{name}` is not known in the {part}; "));
    assert!(is_refused && has_advice.iter().any(|text| response.text.contains(text)), "{case}: {}", response.text);
}

#[track_caller]
fn assert_accepted(response: &Response, case: &str) {
    assert!(response.status < 300 && !response.text.contains("\"failed_count\":1"), "{case}: {}", response.text);
}

fn options() -> Value {
    json!({
        "namespace": "other", "X-Cache-Namespace": "other", "backend": "file", "Backend": "file", "strategy": "lfu",
        "tag": "news", "tags": ["news"], "metadata": {"tags": ["news"]}, "ttl": 5, "expire": 5, "ttl_minutes": 5,
        "ttl_days": 1, "expiry_date": "2040-01-01", "stale_ttl": 5, "ttl_jitter": 5, "keep_ttl": true, "if_absent": true, "nx": true,
        "if_version": "1-1", "if_match": "1-1", "if_none_match": "*", "on_conflict": "skip", "on_full": "refuse",
    })
}

#[tokio::test]
async fn every_write_refuses_an_option_that_it_would_drop() {
    let tenant = Tenant::new();
    for (name, value) in options().as_object().expect("an object") {
        for (case, response) in tenant.misplace(name, value, &[Part::Query, Part::Body]).await {
            assert_refused(&response, name, &case);
        }
    }
    assert_refused(&tenant.write("warm", "pattern=a*", json!({})).await, "pattern", "a filter");
    assert_refused(&tenant.write("raw", "if_absent", json!({})).await, "if_absent", "a bare flag");
    assert_refused(&tenant.write("set", "", json!({"nx": "NX"})).await, "nx", "the word of Redis");
    let audit = tenant.api.get(&format!("/api/audit?namespace={}", tenant.namespace)).await;
    assert_refused(&audit, "namespace", "the header does not filter this listing");
    assert_refused(&tenant.write("set", "ttl=5", json!({"ttl": 60})).await, "ttl", "a contradiction");
    assert_refused(&tenant.write("getset/k", "keep_kind=true", json!({})).await, "keep_kind", "only of set");
    assert_refused(&tenant.write("op get", "", json!({"namespace": "other"})).await, "namespace", "a read");

    let mut wide: Value = (0..50).map(|number| (format!("a{number}"), json!(1))).collect();
    wide["namespace"] = json!("other");
    assert_refused(&tenant.write("import", "", wide).await, "namespace", "after many other fields");
    let mixed = json!([{"key": "k", "value": 1, "ttl": 5}, {"key": "l", "value": 1}]);
    assert_refused(&tenant.api.post("/api/cache/set-batch?ttl=5", &mixed).await, "ttl", "of one item only");
    assert_eq!(tenant.api.value("k").await, None);
}

#[tokio::test]
async fn every_write_accepts_nulls_other_types_defaults_and_other_fields() {
    let tenant = Tenant::new();
    let mut responses = Vec::new();
    for name in options().as_object().expect("an object").keys() {
        responses.extend(tenant.misplace(name, &Value::Null, &[Part::Body]).await);
        responses.extend(tenant.misplace(name, &json!({"of": "mine"}), &[Part::Body]).await);
        responses.extend(tenant.misplace(name, &json!(""), &[Part::Query]).await);
    }
    responses.extend(tenant.misplace("tags", &json!([]), &[Part::Body]).await);
    responses.extend(tenant.misplace("pattern", &json!("striped"), &[Part::Body]).await);
    let harmless = json!({
        "namespace": tenant.namespace, "backend": "memory", "strategy": "lru", "ttl": 3600, "ttl_minutes": 60, "ttl_hours": 1,
        "stale_ttl": 0, "ttl_jitter": 0, "keep_ttl": false, "if_absent": false, "on_conflict": "replace",
        "on_full": "evict", "expiry_date": "of the offer", "tenant": "other", "version": "1-1", "_": 17,
    });
    for (name, value) in harmless.as_object().expect("an object") {
        responses.extend(tenant.misplace(name, value, &[Part::Query, Part::Body]).await);
    }
    for (case, response) in &responses {
        let has_key_in_path = case.starts_with("raw ") || case.contains("/k with");
        match has_key_in_path && case.ends_with("Query") && !case.contains(" _=") {
            true => assert_eq!(response.status, 422, "{case}"),
            false => assert_accepted(response, case),
        }
    }
    let keys = tenant.api.post("/api/cache/warm", &options()).await.ok();
    assert_eq!(keys["failed_count"], 0, "the keys of a map are no options");
}

#[tokio::test]
async fn an_option_may_repeat_what_the_request_or_the_configuration_says() {
    let (tenant, tagged) = (Tenant::new(), json!({"tags": ["a"], "metadata": {"tags": ["a", "b"]}}));
    tenant.api.patch("/api/cache/config", &json!({"strategy": "fifo"})).await.ok();
    assert_refused(&tenant.write("warm", "strategy=lru", json!({})).await, "strategy", "not the configured one");
    for (route, query, fields) in [
        ("warm", "strategy=fifo", json!({})),
        ("set", "strategy=lfu&ttl=5&nx=1", json!({"strategy": "lfu", "ttl": 5, "if_absent": true})),
        ("set", "keep_ttl=true", json!({"keep_ttl": true})),
        ("set-batch", "tag=b", tagged.clone()),
        ("import", "", tagged),
        ("import", "", json!({"is_absent": true})),
        ("incr/k", "", json!({"isAbsent": true})),
        ("import", "on_conflict=skip", json!({"if_absent": true})),
        ("incr/k", "", json!({"ttl": 60, "ttl_minutes": 5})),
        ("touch/k", "", json!({"ttl": 60, "expiry_date": "2040-01-01"})),
        ("op incr", "", json!({"ttl": 60, "ttl_minutes": 5})),
        ("warm", "ttl=60&ttl_minutes=5", json!({})),
        ("set", "ttl_minutes=5&stale_ttl=5", json!({"ttl": 0})),
    ] {
        assert_accepted(&tenant.write(route, query, fields).await, &format!("{route}?{query}"));
        tenant.api.delete("/api/cache/delete/k").await.ok();
    }
    let set = tenant.api.request(Method::POST, "/api/cache/set?if_absent=true").json(&json!({"key": "k", "value": 1}));
    assert_accepted(&tenant.api.send(set.header("If-None-Match", "*")).await, "beside the header");
}

#[tokio::test]
async fn responses_and_exports_can_be_sent_back() {
    let (tenant, other) = (Tenant::new(), Tenant::new());
    let fields = json!({"ttl": 600, "stale_ttl": 60, "strategy": "lfu", "metadata": {"tags": ["a"]}});
    let stored = tenant.write("set", "", fields).await.ok();
    let item = tenant.api.get("/api/cache/get/k").await.ok()["cache_item"].clone();
    let row = tenant.api.get("/api/cache/keys").await.ok()["keys"][0].clone();
    let export = tenant.api.get("/api/cache/export").await.ok();
    for echo in [stored, item, export["data"]["k"].clone()] {
        for route in ["set", "set-batch", "getset/k", "touch/k", "op set", "import"] {
            assert_accepted(&tenant.write(route, "", echo.clone()).await, &format!("{route} {echo}"));
        }
    }
    for route in ["touch/k", "import"] {
        assert_accepted(&tenant.write(route, "", row.clone()).await, "a row of a listing");
    }
    assert_eq!(other.api.post("/api/cache/import", &export).await.ok()["message"], "Imported 1 of 1 items");
}

#[tokio::test]
async fn every_read_in_a_namespace_refuses_another_one_and_ignores_the_options_of_writes() {
    let Tenant { api, namespace } = Tenant::new();
    let document = api.get("/openapi.json").await.ok();
    let paths = document["paths"].as_object().expect("an object").iter();
    let scoped = paths.filter(|(_, item)| item["get"]["parameters"].to_string().contains("parameters/Namespace"));
    let mut paths: Vec<_> = scoped.map(|(path, _)| path.replace("{key}", "absent")).collect();
    assert!(paths.len() >= 20, "{paths:?}");
    api.set("k", json!(1)).await;
    paths.push(format!("/api/cache/raw/{namespace}/k"));
    let harmless = format!("namespace={namespace}&backend=memory&ttl=5&strategy=lfu&if_absent=true&match=*&tags=");
    for path in paths {
        assert_refused(&api.get(&format!("{path}?namespace=other")).await, "namespace", &path);
        let with_body = api.request(Method::GET, &path).json(&json!({"namespace": "other"}));
        assert_refused(&api.send(with_body).await, "namespace", &path);
        // The event stream never ends, so only the status is read.
        let query = if path.ends_with("/absent") || path.ends_with("/k") { "" } else { &harmless };
        let request = api.request(Method::GET, &format!("{path}?{query}")).json(&json!({"limit": 1}));
        assert_eq!(request.send().await.expect("a response").status(), 200, "{path}");
    }
    assert_refused(&api.post("/api/cache/get-batch?namespace=other", &json!(["k"])).await, "namespace", "a batch");
    api.post(&format!("/api/cache/get-batch?{harmless}"), &json!(["k"])).await.ok();
}

#[tokio::test]
async fn a_listing_refuses_a_filter_that_it_lacks() {
    let api = shared::api();
    for (path, name, value) in [
        ("cache/export", "tag", "a"),
        ("cache/events", "tags", "a"),
        ("cache/stats", "pattern", "a*"),
        ("cache/analytics/hot-keys", "prefix", "a"),
        ("cache/write-behind/dead-letters", "pattern", "a*"),
        ("cache/members/k", "match", "a*"),
        ("cache/members/k", "backend", "file"),
        ("audit", "namespace", "other"),
        ("namespaces", "pattern", "a*"),
    ] {
        assert_refused(&api.get(&format!("/api/{path}?{name}={value}")).await, name, path);
    }
    for path in [
        "/api/cache/keys?pattern=a*&prefix=a",
        "/api/cache/analytics/backends?backend=file",
        "/metrics?namespace=other",
        "/console?namespace=other&pattern=a*",
    ] {
        assert_accepted(&api.get(path).await, path);
    }
}

#[tokio::test]
async fn a_write_of_many_keys_refuses_a_conditional_header_that_it_would_drop() {
    let api = shared::api();
    api.set("k", json!("old")).await;
    for (path, body, status) in [
        ("set-batch", json!([{"key": "k", "value": 1}]), 422),
        ("warm", json!({"k": 1}), 422),
        ("import", json!({"k": 1}), 422),
        ("delete-batch", json!(["k"]), 422),
        ("set-batch", json!([{"key": "k", "value": 1, "if_absent": true}]), 200),
        ("import?on_conflict=skip", json!({"k": 1}), 200),
    ] {
        let request = api.request(Method::POST, &format!("/api/cache/{path}")).header("If-None-Match", "*");
        assert_eq!(api.send(request.json(&body)).await.status, status, "{path}");
    }
    assert_eq!(api.value("k").await, Some(json!("old")));
}

/// Comparing each misplaced tag with each applied one would outlast the client's timeout.
#[tokio::test]
async fn a_flood_of_tags_in_both_places_is_refused() {
    let (applied, misplaced) = ([vec!["a"; 32_000], vec!["b"]].concat(), vec!["b"; 32_000]);
    let item = json!({"key": "k", "value": 1, "metadata": {"tags": applied}, "tags": misplaced});
    assert_eq!(shared::api().post("/api/cache/set-batch", &json!(vec![item; 8])).await.ok()["successful_count"], 0);
}

#[tokio::test]
async fn a_route_with_a_key_in_its_path_refuses_every_unknown_parameter_but_the_cache_buster() {
    let Tenant { api, namespace } = Tenant::new();
    let document = api.get("/openapi.json").await.ok();
    let routes = document["paths"].as_object().expect("an object").iter().filter(|(path, _)| path.ends_with("{key}"));
    let mut count = 0;
    for (route, methods) in routes {
        for (method, operation) in methods.as_object().expect("an object") {
            let path = route.replace("{namespace}", &namespace).replace("{key}", &format!("page{count}"));
            let send = async |query: &str| {
                let request = api.request(method.to_uppercase().parse().unwrap(), &format!("{path}?{query}"));
                let example = &operation["requestBody"]["content"]["application/json"]["example"];
                api.send(if example.is_null() { request } else { request.json(example) }).await
            };
            for query in ["user=1", "user", "=1", "_=1&user=", "%FF=1"] {
                let response = send(query).await;
                assert_eq!(response.status, 422, "{method} {route}?{query}");
                assert!(method == "head" || response.text.contains("%3F"), "{method} {route}: {}", response.text);
            }
            assert_eq!(api.value(&format!("page{count}")).await, None);
            for query in ["", "_=1767323045", "&_"] {
                let response = send(query).await;
                assert!(matches!(response.status, 200 | 204 | 404), "{method} {route}?{query}: {}", response.text);
            }
            count += 1;
        }
    }
    assert!(count >= 13, "{count}");
}
