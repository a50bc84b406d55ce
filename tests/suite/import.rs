//! Tests imports, mostly with invalid or interrupted input.

use reqwest::{Body, Method};
use ringhold_harness::{
    client::{Api, Response},
    wait,
};
use serde_json::{Value, json};

use crate::shared;

async fn import(api: &Api, body: impl Into<Body>) -> Response {
    api.post_raw("/api/cache/import", body).await
}

#[tokio::test]
async fn wrong_items_fail_alone_and_are_reported() {
    let api = shared::api();
    let body = r#"{"data": {
        "a": {"key": "a", "value": 1},
        "b": {"key": "b"},
        "c": 5,
        "d": {"key": "d", "value": "x", "ttl": -5},
        "e": {"key": "other", "value": 1},
        "": {"key": "", "value": 1},
        "g": {"value": 7, "ttl": null}
    }}"#;
    let answer = import(&api, body).await;
    insta::assert_json_snapshot!(answer.ok());
    assert_eq!(api.value("a").await, Some(json!(1)));
    let lines =
        "{\"key\": \"l1\", \"value\": 1}\nnope\n\n{\"key\": \"l2\", \"value\": 2}\n{\"key\": \"l3\", \"value\": [}\n";
    let request =
        api.request(Method::POST, "/api/cache/import").header("Content-Type", "application/x-ndjson").body(lines);
    let answer = api.send(request).await.ok();
    assert_eq!((answer["successful_count"].as_u64(), answer["failed_count"].as_u64()), (Some(2), Some(2)), "{answer}");
    assert_eq!(
        (answer["errors"][0]["item"].as_u64(), answer["errors"][1]["item"].as_u64()),
        (Some(2), Some(5)),
        "by line"
    );
}

#[tokio::test]
async fn a_truncated_import_is_400() {
    let api = shared::api();
    for n in 0..20 {
        api.set(&format!("k{n}"), json!(n)).await;
    }
    let whole = api.get("/api/cache/export").await.text;
    for cut in [whole.len() / 2, whole.len() - 3, 1, 20] {
        import(&api, whole[..cut].to_owned()).await.refused(400, "malformed_json");
    }
    let lines = api.get("/api/cache/export?format=ndjson").await.text;
    let request = api.request(Method::POST, "/api/cache/import").header("Content-Type", "application/x-ndjson");
    api.send(request.body(lines[..lines.len() / 2].to_owned())).await;
    for body in ["", "{", "[", "5", "{}", r#"{"data": []}"#, r#"{"data": null}"#, r#"{"success": true}"#] {
        let answer = import(&api, body).await;
        assert!([400, 422].contains(&answer.status), "{body}: {} {}", answer.status, answer.text);
    }
}

#[tokio::test]
async fn an_item_that_is_too_large_fails_alone() {
    let api = shared::api();
    for size in [1_048_577, 6_000_000] {
        let body =
            json!({"data": {"a": {"value": 1}, "b": {"value": "x".repeat(size)}, "c": {"value": 2}}}).to_string();
        let answer = import(&api, body).await.ok();
        assert_eq!(
            (answer["successful_count"].as_u64(), answer["failed_count"].as_u64()),
            (Some(2), Some(1)),
            "{answer}"
        );
        assert_eq!(answer["errors"][0]["error"]["code"], "too_large");
    }
}

#[tokio::test]
async fn an_import_is_not_bound_by_the_body_limit() {
    let api = shared::api();
    let items: serde_json::Map<String, Value> =
        (0..12).map(|n| (format!("k{n}"), json!({"value": "x".repeat(1_000_000)}))).collect();
    let answer = import(&api, json!({"data": items}).to_string()).await.ok();
    assert_eq!(answer["successful_count"], 12);
}

#[tokio::test]
async fn other_content_types_are_415() {
    let api = shared::api();
    for content_type in ["text/csv", "application/xml", "multipart/form-data"] {
        let request = api.request(Method::POST, "/api/cache/import").header("Content-Type", content_type).body("{}");
        api.send(request).await.refused(415, "unsupported_media_type");
    }
}

/// After a clear, a running import stores nothing more, not even the batch that is in flight.
#[tokio::test]
async fn a_clear_stops_an_import() {
    let api = shared::api();
    let (pieces, body) = tokio::sync::mpsc::channel::<Result<String, std::io::Error>>(4);
    let stream = futures_util::stream::unfold(body, async |mut body| body.recv().await.map(|piece| (piece, body)));
    let sending = api.clone();
    let import = tokio::task::JoinSet::from_iter([async move { import(&sending, Body::wrap_stream(stream)).await }]);
    let line = |n: usize| format!("{{\"key\": \"k{n}\", \"value\": {n}}}\n");
    pieces.send(Ok((0..600).map(line).collect())).await.expect("it reads");
    wait::until("the first batch", async || {
        let keys = api.get("/api/cache/keys").await.ok();
        (keys["total_keys"].as_u64() >= Some(500)).then_some(())
    })
    .await;
    let cleared = api.post("/api/cache/clear", &Value::Null).await.ok()["deleted_count"].as_u64();
    assert!(cleared >= Some(500));
    // Sending can fail, because the router may already have rejected the import.
    let _ = pieces.send(Ok((600..1_300).map(line).collect())).await;
    drop(pieces);
    let answer = import.join_all().await.remove(0);
    let body = answer.refused(409, "conflict");
    assert!(body["detail"].as_str().is_some_and(|text| text.contains("items")), "the count so far: {body}");
    assert_eq!(api.get("/api/cache/keys").await.ok()["total_keys"], 0, "nothing comes back");
}

#[tokio::test]
async fn an_import_that_ends_early_says_what_it_stored() {
    let items: String = (0..600).map(|n| format!("\"k{n}\": {{\"value\": {n}}}, ")).collect();
    let answer = import(&shared::api(), format!("{{\"data\": {{{items}")).await;
    let body = answer.refused(400, "malformed_json");
    assert!(body["detail"].as_str().is_some_and(|text| text.contains("500 items were stored")), "{body}");
}

#[tokio::test]
async fn items_are_taken_in_every_layout_and_encoding() {
    let layouts = [
        r#"{"data": {"a": {"value": {"n": 1.50}}, "b": {"value": "\u00fc"}}}"#,
        r#"[{"key": "a", "value": {"n": 1.50}}, {"key": "b", "value": "\u00fc"}]"#,
        "{\"key\": \"a\", \"value\": {\"n\": 1.50}}\r\n{\"key\": \"b\", \"value\": \"\u{fc}\"}\r\n",
        "{\n  \"key\": \"a\",\n  \"value\": {\"n\": 1.50}\n}\n{\n  \"key\": \"b\",\n  \"value\": \"\u{fc}\"\n}\n",
        "{\n  \"a\": {\"n\": 1.50},\n  \"b\": \"\u{fc}\"\n}\n",
        "{\"a\": {\"n\": 1.50}}\n{\"b\": \"\u{fc}\"}\n",
    ];
    for text in layouts {
        let marked = format!("\u{feff}{text}");
        let units = || marked.encode_utf16();
        for body in [
            text.as_bytes().to_vec(),
            marked.clone().into_bytes(),
            units().flat_map(u16::to_le_bytes).collect(),
            units().flat_map(u16::to_be_bytes).collect(),
        ] {
            let api = shared::api();
            let answer = import(&api, body).await;
            assert_eq!(answer.ok()["successful_count"], 2, "{text}: {}", answer.text);
            assert_eq!(api.get("/api/cache/get/a").await.raw(&["cache_item", "value", "n"]), "1.50", "{text}");
            assert_eq!(api.value("b").await, Some(json!("\u{fc}")), "{text}");
        }
    }
}

#[tokio::test]
async fn utf_16_without_a_byte_order_mark_is_refused_with_its_cause() {
    for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
        let body: Vec<u8> = r#"{"key": "a", "value": 1}"#.encode_utf16().flat_map(to_bytes).collect();
        let answer = import(&shared::api(), body).await;
        answer.refused(400, "malformed_json");
        assert!(answer.text.contains("UTF-16 without a byte order mark"), "{}", answer.text);
    }
}

#[tokio::test]
async fn what_expired_since_the_export_stays_away() {
    let api = shared::api();
    let item =
        |key: &str, ttl: u32, since: &str| format!("{{\"key\": \"{key}\", \"value\": 1, \"ttl\": {ttl}{since}}}\n");
    let old = ", \"exported_at\": \"2020-01-01T00:00:00Z\"";
    let lines = [item("old", 60, old), item("anew", 60, ""), item("long", 300_000_000, old)].concat();
    let answer = import(&api, lines).await.ok();
    assert_eq!((&answer["successful_count"], &answer["expired_count"]), (&json!(2), &json!(1)), "{answer}");
    assert_eq!((api.value("old").await, api.value("anew").await), (None, Some(json!(1))));
    let ttl = api.get("/api/cache/get/long").await.ok()["cache_item"]["ttl"].as_u64();
    assert!(ttl.is_some_and(|ttl| ttl < 200_000_000), "{ttl:?}");

    // TTLs in an export from the first release count from its `exported_at`. Test both places for that field: before
    // the items of a JSON document, and in an NDJSON summary line, which a client may move to the front.
    let document = r#"{"exported_at": "2020-01-01T00:00:00Z", "data": {"old": {"value": 1, "ttl": 60}}}"#;
    assert_eq!(import(&api, document).await.ok()["expired_count"], 1);
    let end = r#"{"success":true,"exported_at":"2020-01-01T00:00:00Z","total_items":1,"coverage":{}}"#;
    let answer = import(&api, format!("{end}\n{}{{\"key\": 5}}\n{end}\n", item("old", 60, ""))).await.ok();
    assert_eq!((&answer["expired_count"], &answer["errors"][0]["item"]), (&json!(1), &json!(2)), "{answer}");
}

#[tokio::test]
async fn an_import_of_more_than_fits_tells_what_was_evicted() {
    let api = shared::api();
    api.patch("/api/cache/config", &json!({"max_items": 20})).await.ok();
    let lines: String = (0..700).map(|n| format!("{{\"key\": \"k{n}\", \"value\": {n}}}\n")).collect();
    let answer = import(&api, lines).await.ok();
    let left = api.get("/api/cache/keys").await.ok()["total_keys"].as_u64().expect("a number");
    assert_eq!((&answer["successful_count"], &answer["evicted_by"]), (&json!(700), &json!("max_items")), "{answer}");
    assert!(answer["evicted_count"].as_u64() >= Some(700 - left), "{left} are left: {answer}");
    assert!(answer["message"].as_str().is_some_and(|text| text.contains("max_items is 20")), "{answer}");
}

#[tokio::test]
async fn an_export_whose_closing_line_is_missing_is_told_from_a_whole_one() {
    let (source, target) = (shared::api(), shared::api());
    source.set("a", json!(1)).await;
    let lines = source.get("/api/cache/export?format=ndjson").await.text;
    assert_eq!(import(&target, lines.clone()).await.ok()["is_cut"], false);
    let cut = import(&target, lines.lines().next().expect("an item").to_owned()).await.ok();
    assert_eq!((&cut["is_cut"], &cut["successful_count"]), (&json!(true), &json!(1)), "{cut}");
    let own = import(&target, r#"{"key": "a", "value": 1}"#).await.ok();
    assert_eq!(own["is_cut"], false, "lines of others have no end");
}

#[tokio::test]
async fn rows_of_a_table_are_refused_and_data_is_a_key_like_any_other() {
    let api = shared::api();
    let rows: String = (0..1_000).map(|n| format!("{{\"id\": {n}, \"name\": \"user {n}\"}}\n")).collect();
    let refusal = import(&api, rows).await.refused(422, "validation_error");
    assert!(refusal.to_string().contains("--key 'user:{id}'"), "{refusal}");
    assert_eq!(api.get("/api/cache/keys").await.ok()["total_keys"], 0);
    import(&api, r#"{"greeting": "hi", "data": {"a": 1}, "z": 3}"#).await.ok();
    assert_eq!((api.value("data").await, api.value("z").await), (Some(json!({"a": 1})), Some(json!(3))));
}

#[tokio::test]
async fn the_fields_of_another_tools_dump_are_named_as_ignored() {
    let dump = json!([
        {"key": "a", "value": "YQ==", "type": "string", "db": 3, "note": null},
        {"key": "b", "value": "YWJj".repeat(100_000), "type": "string", "base64": true},
    ]);
    let imported = shared::api().post("/api/cache/import", &dump).await.ok();
    assert_eq!(imported["message"], r#"Imported 2 of 2 items; these fields were ignored: "base64", "db", "type""#);
}
