//! Tests of the query parsers and response writers of the item endpoints.

use ringhold_model::{
    Epoch, Version,
    config::{Backend, Strategy},
    value::Kind,
    wire::{Action, Fault, ItemRef},
};

use super::{
    batch::response::Results,
    get::{
        query::{Consistency, read},
        response::{Loader, hit},
    },
    set::{
        query::{Keep, keep},
        request::ONE,
        response::Stored,
    },
};
use crate::{
    coverage::Coverage,
    error::{ApiError, CallKind},
    parse::{
        names::Names,
        query::{DELETE, backend_of, none},
    },
};

const ITEM: ItemRef<'static> = ItemRef {
    value: b"1.50",
    size: 4,
    metadata: None,
    data_type: Kind::Number,
    strategy: Strategy::Lru,
    ttl_ms: Some(1),
    created_at_ms: 0,
    accessed_at_ms: 1_767_323_045_678,
    access_count: 3,
    version: Version { epoch: Epoch(12), seq: 7 },
};
const COVERAGE: Coverage = Coverage { nodes: 2, nodes_total: 3, ranges: 5, ranges_total: 8 };

fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut out = Vec::new();
    write(&mut out);
    String::from_utf8(out).unwrap()
}

#[test]
fn a_hit_is_the_item_byte_for_byte() {
    assert_eq!(
        text(|out| hit(out, "a\"b", &ITEM, (Backend::Memory, 1_767_323_045_678), Loader::Anybody)),
        r#"{"success":true,"found":true,"cache_item":{"key":"a\"b","value":1.50,"data_type":"number","ttl":1,"#
            .to_owned()
            + r#""created_at":"1970-01-01T00:00:00.000Z","accessed_at":"2026-01-02T03:04:05.678Z","access_count":3,"#
            + r#""size":4,"metadata":null,"version":"12-7","strategy":"lru","backend":"memory","#
            + r#""expires_at":"2026-01-02T03:04:05.679Z"}}"#
    );
}

#[test]
fn remaining_seconds_are_rounded_up() {
    for (ttl_ms, shown) in [
        (None, "null"),
        (Some(0), "0"),
        (Some(1), "1"),
        (Some(1_000), "1"),
        (Some(1_001), "2"),
        (Some(3_599_999), "3600"),
        (Some(3_600_000), "3600"),
    ] {
        let response = text(|out| hit(out, "k", &ItemRef { ttl_ms, ..ITEM }, (Backend::Memory, 0), Loader::Anybody));
        assert!(response.contains(&format!("\"ttl\":{shown},")), "{response}");
    }
}

#[test]
fn batches_count_and_keep_the_order() {
    let error = ApiError::from_fault(&Fault::DeadlinePassed, CallKind::Write);
    let stored = Stored {
        size: 4,
        ttl_ms: None,
        backend: Backend::Memory,
        strategy: Strategy::Lru,
        version: ITEM.version,
        copies: 1,
    };
    let mut results = Results::new(2);
    results.stored("a", &stored);
    results.failed(None, &error);
    assert_eq!(
        text(|out| out.extend(results.into_writes(&COVERAGE))),
        r#"{"success":true,"message":"Stored 1 of 2 items","total_items":2,"successful_count":1,"failed_count":1,"#
            .to_owned()
            + r#""results":[{"key":"a","success":true,"result":{"success":true,"message":"Stored","key":"a","size":4,"#
            + r#""ttl":null,"backend":"memory","strategy":"lru","version":"12-7","copies":1}},"#
            + r#"{"key":null,"success":false,"error":{"detail":"The deadline of the request passed","#
            + r#""code":"deadline_passed","outcome":"unknown"}}],"#
            + r#""coverage":{"nodes":2,"nodes_total":3,"ranges":5,"ranges_total":8},"complete":false}"#
    );
    let mut results = Results::new(3);
    results.miss("a", Loader::Anybody);
    results.hit("b", &ITEM, (Backend::Memory, 0), Loader::Anybody);
    results.failed(Some("c"), &error);
    let response: serde_json::Value = serde_json::from_slice(&results.into_reads(&COVERAGE)).unwrap();
    let counts = ["total_keys", "found_count", "not_found_count", "failed_count"].map(|name| response[name].as_u64());
    assert_eq!(counts, [Some(3), Some(1), Some(1), Some(1)]);
    assert_eq!(response["results"][0]["result"]["found"], false);
    assert_eq!(response["results"][1]["result"]["cache_item"]["value"], 1.5);
}

#[test]
fn errors_say_whether_a_write_was_applied() {
    for (fault, status, outcome) in [
        (Fault::Busy, 503, "not_applied"),
        (Fault::Overloaded, 503, "not_applied"),
        (Fault::Unknown, 503, "unknown"),
        (Fault::NoLeader, 503, "unknown"),
        (Fault::DeadlinePassed, 504, "unknown"),
    ] {
        let error = ApiError::from_fault(&fault, CallKind::Write);
        let body: serde_json::Value = serde_json::from_slice(&error.body("r1")).unwrap();
        assert_eq!((error.status().as_u16(), &body["outcome"]), (status, &outcome.into()), "{fault}");
        assert_eq!(body["request_id"], "r1");
        assert_eq!(error.retry_after_s().is_some(), status == 503);
        let read = ApiError::from_fault(&fault, CallKind::Read);
        assert!(serde_json::from_slice::<serde_json::Value>(&read.body("r1")).unwrap().get("outcome").is_none());
    }
    let large = ApiError::from_fault(&Fault::TooLarge { bytes: 9, max: 5 }, CallKind::Write);
    assert_eq!(large.status().as_u16(), 413);
}

#[test]
fn an_incomplete_clear_says_how_far_it_came() {
    let error = ApiError::Incomplete { detail: "d".into(), deleted_count: 4, coverage: COVERAGE };
    let body: serde_json::Value = serde_json::from_slice(&error.body("r1")).unwrap();
    assert_eq!(
        (&body["deleted_count"], &body["complete"], &body["coverage"]["nodes"]),
        (&4.into(), &false.into(), &2.into())
    );
    assert_eq!(error.coverage().map(Coverage::header).as_deref(), Some("2/3"));
}

fn kinds<T: std::fmt::Debug>(result: Result<T, ApiError>) -> Vec<&'static str> {
    match result {
        Err(ApiError::Invalid(faults)) => faults.into_iter().map(|fault| fault.kind).collect(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn enum_parameters_are_checked_and_unknown_ones_ignored() {
    assert_eq!(read(Some("consistency=strict&_=1767323045")).unwrap().consistency, Consistency::Strict);
    assert_eq!(read(Some("consistency=fresh")), read(None));
    assert!(read(Some("peek=true")).unwrap().is_peek && !read(Some("peek=false")).unwrap().is_peek);
    assert_eq!(kinds(read(Some("backend=floppy&consistency=eventual&peek=yes"))), ["enum", "enum", "enum"]);
    let loading = read(Some("lease=30&wait=5000&early=9&stale=true")).unwrap();
    assert_eq!((loading.lease_s, loading.wait_ms, loading.early_s), (Some(30), 5_000, 9));
    assert_eq!((loading.action(), read(None).unwrap().action()), (Action::Latest, Action::Get));
    assert_eq!(kinds(read(Some("wait=5000&early=1"))), ["value_error", "value_error"], "for whom?");
    assert_eq!(kinds(read(Some("lease=0&wait=60001"))), ["greater_than_equal", "less_than_equal"]);
    assert_eq!(read(Some("wait=0&early=0")), read(None), "a default is the same as no parameter");
    assert!(keep(Some("keep_ttl=true"), &ONE).unwrap().ttl && keep(None, &ONE).unwrap() == Keep::default());
    assert_eq!(kinds(keep(Some("ttl=5"), &ONE)), ["extra_forbidden"], "it belongs in the body");
    assert_eq!(kinds(backend_of(Some("backend=&backnd=file"), &DELETE)), ["extra_forbidden", "enum"]);
    assert!(none(Some("max_items=1"), &Names::strict(&[], &[])).is_err());
}
