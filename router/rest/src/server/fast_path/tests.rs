//! Checks that the fast path and hyper read every request head in the same way.

use std::cell::RefCell;

use futures_util::FutureExt;
use http::{HeaderMap, Request, Response};
use http_body_util::Empty;
use hyper::{
    body::{Body, Bytes, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use proptest::{prelude::*, sample::Index};

use super::head::{HeadParser, Parsed};

const GET: &str = "GET /api/cache/get/user:1 HTTP/1.1\r\n";
const SET: &str = "POST /api/cache/set HTTP/1.1\r\n";

/// A request as one of the two parsers has understood it.
#[derive(Debug, PartialEq)]
struct Seen {
    method: String,
    path: String,
    query: Option<String>,
    headers: HeaderMap,
    body_bytes: u64,
}

/// Parses `bytes` with hyper, and returns the first request.
fn by_hyper(bytes: &[u8]) -> Option<Seen> {
    let seen = RefCell::new(None);
    let service = service_fn(|request: Request<Incoming>| {
        let body_bytes = request.body().size_hint().exact().unwrap_or(u64::MAX);
        let (head, _) = request.into_parts();
        let (path, query) = (head.uri.path().to_owned(), head.uri.query().map(str::to_owned));
        let found = Seen { method: head.method.to_string(), path, query, headers: head.headers, body_bytes };
        seen.borrow_mut().get_or_insert(found);
        async { Ok::<_, hyper::Error>(Response::new(Empty::<Bytes>::new())) }
    });
    let io = TokioIo::new(tokio::io::join(bytes, tokio::io::sink()));
    let _ = http1::Builder::new().half_close(true).serve_connection(io, service).now_or_never();
    seen.into_inner()
}

/// Parses `bytes` with the fast path. Returns `None` if the fast path leaves the request to hyper.
fn by_fast_path(parser: &mut HeadParser, bytes: &[u8]) -> Option<Seen> {
    let Parsed::Plain(plain) = parser.find(bytes) else { return None };
    let (path, query) = plain.target(&bytes[..plain.head_bytes]);
    Some(Seen {
        method: plain.method.to_string(),
        path: path.to_owned(),
        query: query.map(str::to_owned),
        headers: parser.fields().clone(),
        body_bytes: plain.body_bytes as u64,
    })
}

#[test]
fn typical_requests_use_the_fast_path() {
    let mut parser = HeadParser::default();
    for (head, body_bytes) in [
        (format!("{GET}Host: 127.0.0.1:8000\r\n\r\n"), 0),
        (format!("{GET}Host: cache\r\nUser-Agent: curl/8.5.0\r\nAccept: */*\r\n\r\n"), 0),
        (format!("{GET}Host: cache\r\nUser-Agent: curl/8.5.0\r\nAccept: */*\r\n\r\n"), 0),
        (format!("{SET}Host: cache\r\nConnection: Keep-Alive\r\nContent-Length: 21\r\n\r\n{{\"key\""), 21),
        (format!("{SET}Host: cache\r\nConnection: Keep-Alive\r\nContent-Length: 7\r\n\r\n"), 7),
        ("GET /api/cache/get/a%2Fb/c?backend=memory HTTP/1.1\r\nhost: cache\r\nX-API-Key: k\r\n\r\n".into(), 0),
        ("GET /api/cache/get/k? HTTP/1.1\r\nhost: cache\r\n\r\n".into(), 0),
        ("POST /api/cache/set HTTP/1.1\r\nhost: cache\r\ncontent-length: 0\r\n\r\nGET /".into(), 0),
    ] {
        let seen = by_fast_path(&mut parser, head.as_bytes()).unwrap_or_else(|| panic!("{head}"));
        assert_eq!(seen.body_bytes, body_bytes, "{head}");
        assert_eq!(Some(seen), by_hyper(head.as_bytes()), "{head}");
    }
}

#[test]
fn fields_that_differ_only_in_the_length_are_not_read_again() {
    let head = |length: &str| format!("{SET}Host: cache\r\nContent-Length: {length}\r\nAccept: */*\r\n\r\n");
    let mut parser = HeadParser::default();
    for (at, length) in ["21", "7", "1234567890", "0", "007", "21"].into_iter().enumerate() {
        let head = head(length);
        assert_eq!(by_fast_path(&mut parser, head.as_bytes()), by_hyper(head.as_bytes()), "{length}");
        assert!(
            matches!(parser.find(head.as_bytes()), Parsed::Plain(plain) if plain.head_bytes == head.len()),
            "{length}"
        );
        assert_eq!(std::mem::take(&mut parser.are_new), at == 0, "{length}");
    }
    for length in ["", "+5", "5 ", "5, 5", "5x", "12345678901", "5\r\nContent-Length: 5", "5\r\nTE: gzip"] {
        assert!(by_fast_path(&mut parser, head("21").as_bytes()).is_some());
        assert!(matches!(parser.find(head(length).as_bytes()), Parsed::Other), "{length}");
    }
}

#[test]
fn a_part_of_a_head_is_waited_for() {
    let head = format!("{SET}Host: cache\r\nContent-Length: 21\r\n\r\n");
    let mut parser = HeadParser::default();
    for end in 0..head.len() {
        assert!(matches!(parser.find(&head.as_bytes()[..end]), Parsed::Incomplete), "{end}");
    }
    let long = format!("GET /api/cache/get/{}", "a".repeat(10_000));
    for other in [long.as_str(), "GET /l", "PUT", "\u{0}", "\r", "\n", "GET /api/cache/get/a HTTP/1.1\n"] {
        assert!(matches!(parser.find(other.as_bytes()), Parsed::Other), "{other}");
    }
}

#[test]
fn ambiguous_requests_are_left_to_hyper() {
    let host = "Host: cache\r\n";
    for head in [
        format!("{SET}{host}Content-Length: 5\r\nContent-Length: 5\r\n\r\n"),
        format!("{SET}{host}Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n"),
        format!("{SET}{host}Transfer-Encoding: chunked\r\n\r\n"),
        format!("{SET}{host}Content-Length: +5\r\n\r\n"),
        format!("{SET}{host}Content-Length: 5, 5\r\n\r\n"),
        format!("{SET}{host}Content-Length: 0x5\r\n\r\n"),
        format!("{SET}{host}Content-Length: 99999999999\r\n\r\n"),
        format!("{SET}{host}Content-Length : 5\r\n\r\n"),
        format!("{SET}{host}Content-Length:5\r\n\r\n"),
        format!("{SET}{host}Content-Length:  5\r\n\r\n"),
        format!("{SET}{host}Content-Length: 5 \r\n\r\n"),
        format!("{SET}{host}Content-Length: 5\n\r\n"),
        format!("{SET}{host}Content-Length: 5\r\n\n"),
        format!("{SET}{host}X: a\r\n b\r\nContent-Length: 5\r\n\r\n"),
        format!("{SET}{host}X: a\tb\r\n\r\n"),
        format!("{SET}{host}X: \u{e9}\r\n\r\n"),
        format!("{SET}{host}Expect: 100-continue\r\nContent-Length: 5\r\n\r\n"),
        format!("{SET}{host}Connection: close\r\n\r\n"),
        format!("{SET}{host}Connection: keep-alive, X\r\n\r\n"),
        format!("{SET}{host}Connection: Upgrade\r\nUpgrade: h2c\r\n\r\n"),
        format!("{SET}{host}{host}\r\n"),
        format!("{SET}\r\n"),
        format!("{GET}{host}Content-Length: 5\r\n\r\n"),
        format!("{GET}{host}Origin: http://a\r\n\r\n"),
        format!("\r\n{GET}{host}\r\n"),
        format!("GET /api/cache/get/a HTTP/1.0\r\n{host}\r\n"),
        format!("GET  /api/cache/get/a HTTP/1.1\r\n{host}\r\n"),
        format!("GET /api/cache/get/a b HTTP/1.1\r\n{host}\r\n"),
        format!("GET /api/cache/get/a#b HTTP/1.1\r\n{host}\r\n"),
        format!("GET http://cache/api/cache/get/a HTTP/1.1\r\n{host}\r\n"),
        format!("HEAD /api/cache/get/a HTTP/1.1\r\n{host}\r\n"),
        format!("GET /api/cache/keys HTTP/1.1\r\n{host}\r\n"),
        format!("DELETE /api/cache/delete/a HTTP/1.1\r\n{host}\r\n"),
    ] {
        assert!(matches!(HeadParser::default().find(head.as_bytes()), Parsed::Other), "{head}");
    }
}

/// Generates fragments of request heads. Many of their combinations are invalid.
fn piece() -> impl Strategy<Value = String> {
    const KNOWN: &[&str] = &[
        "Host: cache\r\n",
        "Content-Length: 5\r\n",
        "Content-Length: 7\r\n",
        "Transfer-Encoding: chunked\r\n",
        "Connection: keep-alive\r\n",
        "Connection: close\r\n",
        "X-Request-Id: order-17\r\n",
        "Accept: */*\r\n",
        "\r\n",
        "\n",
        " ",
        ":",
        "\u{0}",
    ];
    prop_oneof![4 => prop::sample::select(KNOWN).prop_map(str::to_owned), 1 => "[ -~\\r\\n\\t]{0,6}"]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4_096))]

    #[test]
    fn the_fast_path_and_hyper_agree_on_every_accepted_request(
        line in prop::sample::select(vec![GET, SET, "GET /api/cache/get/a?b HTTP/1.1\r\n", "POST /api/cache/get-batch HTTP/1.1\r\n"]),
        pieces in prop::collection::vec(piece(), 0..5),
        changes in prop::collection::vec((any::<Index>(), 0..3_u8, any::<u8>()), 0..3),
    ) {
        let whole = format!("{line}Host: cache\r\n{}\r\n", pieces.concat());
        let mut bytes = whole.clone().into_bytes();
        for (at, change, byte) in changes {
            let at = at.index(bytes.len());
            match change {
                0 => bytes[at] = byte,
                1 => bytes.insert(at, byte),
                _ => drop(bytes.remove(at)),
            }
        }
        let mut parser = HeadParser::default();
        let alone = by_fast_path(&mut parser, &bytes);
        if alone.is_some() {
            prop_assert_eq!(&alone, &by_hyper(&bytes));
        }
        // The result must not depend on which headers are cached from an earlier request.
        for before in [format!("{GET}Host: cache\r\n\r\n"), whole.replace(": 5", ": 123"), whole] {
            by_fast_path(&mut parser, before.as_bytes());
            prop_assert_eq!(&alone, &by_fast_path(&mut parser, &bytes));
        }
    }
}
