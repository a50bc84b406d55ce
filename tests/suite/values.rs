//! Values are returned as they were stored.

use ringhold_harness::client::Api;
use serde_json::{Value, json};

use crate::shared;

/// Stores the JSON text `value` and returns the text that a read returns.
async fn round_trip(api: &Api, value: &str) -> String {
    let stored = api.post_raw("/api/cache/set", format!("{{\"key\": \"k\", \"value\": {value}}}")).await.ok();
    let response = api.get("/api/cache/get/k").await;
    assert_eq!(response.ok()["cache_item"]["size"], stored["size"]);
    let text = response.raw(&["cache_item", "value"]);
    assert_eq!(stored["size"], text.len(), "{value}");
    text
}

#[tokio::test]
async fn the_text_of_a_value_is_kept() {
    let api = shared::api();
    for value in [
        "0",
        "-0",
        "0.0",
        "-0.0",
        "1.50",
        "1E5",
        "1e+5",
        "1e-7",
        "12345678901234567890",
        "123456789012345678901234567890",
        "0.1000000000000000055511151231257827",
        "-9223372036854775809",
        "18446744073709551616",
        "true",
        "false",
        "null",
        r#""""#,
        r#""a""#,
        r#"[]"#,
        r#"{}"#,
        r#"{"b":1,"a":2,"B":3}"#,
        r#"{"z":{"y":{"x":[1,[2,[3]]]}}}"#,
        r#""\u0041\n\t\"\\\/\b\f\r""#,
        r#""\u00e9""#,
        r#""é""#,
        r#""\ud83d\ude00""#,
        r#""😀""#,
        r#""a b  c""#,
        r#"{"":{"":""}}"#,
        r#"{"a":1,"a":2}"#,
        r#"["  spaced  ","\u2028"]"#,
        r#""\u0000""#,
    ] {
        assert_eq!(round_trip(&api, value).await, value);
    }
}

#[tokio::test]
async fn a_number_that_few_readers_take_is_kept() {
    let api = shared::api();
    api.post_raw("/api/cache/set", r#"{"key": "k", "value": -1E+99999}"#).await.ok();
    assert_eq!(api.get("/api/cache/get/k").await.raw(&["cache_item", "value"]), "-1E+99999");
}

#[tokio::test]
async fn only_whitespace_outside_of_strings_is_dropped() {
    let api = shared::api();
    for (value, kept) in [
        (" [ 1 , 2 ] ", "[1,2]"),
        ("{ \"a b\" : \" c \\\" d \" ,\r\n\t\"e\" : [ ] }", r#"{"a b":" c \" d ","e":[]}"#),
        ("\n\"  x  \"\n", "\"  x  \""),
        ("[ \"\\\\\" , \"\\\\\\\"  \" ]", r#"["\\","\\\"  "]"#),
        (" 1.50 ", "1.50"),
    ] {
        assert_eq!(round_trip(&api, value).await, kept);
    }
}

#[tokio::test]
async fn a_value_of_the_largest_size_is_kept_and_one_more_byte_is_413() {
    let api = shared::api();
    let text = "x".repeat(1_048_576 - 2);
    let stored = api.set("big", json!(text)).await;
    assert_eq!(stored["size"], 1_048_576);
    assert_eq!(api.value("big").await, Some(json!(text)));
    let response = api.post("/api/cache/set", &json!({"key": "big", "value": format!("{text}x")})).await;
    response.refused(413, "too_large");
    assert!(response.text.contains("CACHE_MAX_VALUE_SIZE"), "{}", response.text);
    assert_eq!(api.value("big").await, Some(json!(text)));
    // Whitespace around a JSON value does not count towards the value's size limit.
    let spaced = format!("{{\"key\":\"big\",\"value\":{}\"{text}\"}}", " ".repeat(1_000));
    api.post_raw("/api/cache/set", spaced).await.ok();
}

#[tokio::test]
async fn a_value_of_many_unicode_characters_is_kept() {
    let api = shared::api();
    let text: String = (0x20..0x2_0000).step_by(7).filter_map(char::from_u32).collect();
    api.set("k", json!(text)).await;
    assert_eq!(api.value("k").await, Some(json!(text)));
}

#[tokio::test]
async fn the_type_is_inferred_when_it_is_left_out() {
    let api = shared::api();
    for (value, expected) in [
        (json!("x"), "string"),
        (json!(1), "number"),
        (json!(-1.5), "number"),
        (json!(true), "boolean"),
        (json!([1]), "list"),
        (json!({"a": 1}), "dictionary"),
        (Value::Null, "json"),
    ] {
        api.set("k", value).await;
        assert_eq!(api.get("/api/cache/get/k").await.ok()["cache_item"]["data_type"], expected);
        assert_eq!(api.get("/api/cache/keys").await.ok()["keys"][0]["data_type"], expected);
    }
}

#[tokio::test]
async fn a_given_type_must_match_the_value() {
    let api = shared::api();
    let samples = [
        ("string", json!("x")),
        ("number", json!(1)),
        ("boolean", json!(false)),
        ("list", json!([])),
        ("dictionary", json!({})),
    ];
    for (data_type, _) in &samples {
        for (own, value) in &samples {
            let response =
                api.post("/api/cache/set", &json!({"key": "k", "value": value, "data_type": data_type})).await;
            if data_type == own {
                response.ok();
                assert_eq!(api.get("/api/cache/get/k").await.ok()["cache_item"]["data_type"], *data_type);
            } else {
                let faults = response.validation_errors();
                assert!(faults.len() == 1 && faults[0].ends_with(" body.value"), "{data_type} {value}: {faults:?}");
            }
        }
        let null = api.post("/api/cache/set", &json!({"key": "k", "value": null, "data_type": data_type})).await;
        assert_eq!(null.status, 422, "null is no {data_type}");
    }
    for (_, value) in &samples {
        api.post("/api/cache/set", &json!({"key": "k", "value": value, "data_type": "json"})).await.ok();
    }
    for bad in [json!("blob"), json!(""), json!("JSON"), json!(1), json!([])] {
        let response = api.post("/api/cache/set", &json!({"key": "k", "value": 1, "data_type": bad})).await;
        assert!(response.validation_errors()[0].ends_with(" body.data_type"), "{bad}");
    }
}

#[tokio::test]
async fn binary_is_base64_text() {
    let api = shared::api();
    for good in ["", "QQ==", "QUI=", "QUJD", "+/+/", "AAAAAAAA"] {
        let body = json!({"key": "k", "value": good, "data_type": "binary"});
        api.post("/api/cache/set", &body).await.ok();
        let item = api.get("/api/cache/get/k").await.ok()["cache_item"].clone();
        assert_eq!((item["value"].as_str(), item["data_type"].as_str()), (Some(good), Some("binary")));
    }
    for bad in [
        json!("QQ="),
        json!("Q"),
        json!("QQ"),
        json!("Q==="),
        json!("QQ==\n"),
        json!("-_-_"),
        json!("é"),
        json!(1),
        json!([]),
    ] {
        let response = api.post("/api/cache/set", &json!({"key": "k", "value": bad, "data_type": "binary"})).await;
        assert_eq!(response.validation_errors(), ["base64_type body.value"], "{bad}");
    }
}

#[tokio::test]
async fn bytes_are_shown_as_text_or_as_base64() {
    let api = shared::api();
    let shown = api.import_bytes("memory").await;
    for (path, value) in &shown {
        let item = api.get(&format!("/api/cache/get/{path}")).await.ok()["cache_item"].clone();
        let is_text = ["%10%2500%2580", "%10%2500%25FF"].iter().all(|bytes| !path.starts_with(bytes));
        assert_eq!((&item["value"], &item["data_type"]), (value, &json!(if is_text { "string" } else { "binary" })));
        assert!([1, 60, 500].contains(&item["size"].as_u64().expect("a length")), "{item}");
    }
    let seven = shown.iter().find(|(_, value)| **value == "7").expect("there is one").0;
    assert_eq!(api.post(&format!("/api/cache/incr/{seven}"), &json!({})).await.ok()["value"], 8);
    assert_eq!(api.value(seven).await, Some(json!("8")), "it stays text");
    let data = json!({"empty": {"value": "", "raw": true}, "number": {"value": 5, "raw": true}});
    assert_eq!(api.post("/api/cache/import", &json!({"data": data})).await.ok()["failed_count"], 1);
    assert_eq!((api.value("empty").await, api.value("number").await), (Some(json!("")), None));
}

#[tokio::test]
async fn unpaired_surrogates_are_refused_wherever_they_stand() {
    let api = shared::api();
    for (body, loc) in [
        (r#"{"key": "k", "value": "\ud800"}"#, "body.value"),
        (r#"{"key": "k", "value": "\udc00 \ud800"}"#, "body.value"),
        (r#"{"key": "k", "value": [{"a": "x\ud83dx"}]}"#, "body.value"),
        (r#"{"key": "k", "value": {"\udfff": 1}}"#, "body.value"),
        (r#"{"key": "k\ud800", "value": 1}"#, "body.key"),
        (r#"{"key": "k", "value": 1, "metadata": {"tags": ["\ud800"]}}"#, "body.metadata"),
        (r#"{"key": "k", "value": 1, "metadata": {"x": "\udead"}}"#, "body.metadata"),
    ] {
        let faults = api.post_raw("/api/cache/set", body).await.validation_errors();
        assert!(faults[0].contains(loc), "{body}: {faults:?}");
    }
    assert_eq!(api.value("k").await, None);
}

#[tokio::test]
async fn bodies_that_are_no_json_are_400() {
    let api = shared::api();
    for body in [
        "",
        " ",
        "{",
        "}",
        "{]",
        "nope",
        "{\"key\": \"k\", \"value\": 01}",
        "{\"key\": \"k\", \"value\": 1}}",
        "{\"key\": \"k\", \"value\": +1}",
        "{\"key\": \"k\", \"value\": .5}",
        "{\"key\": \"k\", \"value\": 1.}",
        "{\"key\": \"k\", \"value\": NaN}",
        "{\"key\": \"k\", \"value\": Infinity}",
        "{\"key\": \"k\", \"value\": 'x'}",
        "{\"key\": \"k\", \"value\": \"\u{1}\"}",
        "{\"key\": \"k\", \"value\": \"\\x\"}",
        "{\"key\": \"k\", \"value\": \"\\u12\"}",
        "{\"key\": \"k\", \"value\": [1,]}",
        "{\"key\": \"k\", \"value\": 1,}",
        "{key: 1}",
        "{\"key\": \"k\" \"value\": 1}",
        "/* c */ {\"key\": \"k\", \"value\": 1}",
        "\u{feff}{\"key\": \"k\", \"value\": 1",
    ] {
        let response = api.post_raw("/api/cache/set", body).await;
        assert_eq!(response.status, 400, "{body:?}: {}", response.text);
        response.refused(400, "malformed_json");
    }
    let response = api.post_raw("/api/cache/set", &b"{\"key\": \"k\", \"value\": \"\xff\xfe\"}"[..]).await;
    assert!([400, 422].contains(&response.status), "{}", response.text);
    for body in ["[]", "1", "null", "\"x\"", "true"] {
        assert_eq!(
            api.post_raw("/api/cache/set", body).await.validation_errors(),
            ["model_attributes_type body"],
            "{body}"
        );
    }
}
