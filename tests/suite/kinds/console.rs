//! The console in a real browser. The steps are in `tests/console/kinds.py`.

use std::process::Command;

use serde_json::{Value, json};

use super::stock::{STALE, Stock};

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn the_console_shows_every_kind_and_saves_it_unchanged() {
    let stock = Stock::start(1).await;
    // These reads also populate the console's tables of hot keys and prefixes.
    stock.check().await;
    let items: Vec<Value> = stock.items.iter().map(|item| json!({"key": item.key, "json": item.sample.json})).collect();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/console/kinds.py");
    let arguments = ["-B", script, stock.clients.api.base(), &json!(items).to_string(), STALE];
    let output = Command::new("python3").args(arguments).output().expect("python3 is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    stock.check().await;
}
