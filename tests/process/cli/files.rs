//! Tests `export` and `import`, including files that other programs wrote.

use std::fs;

use ringhold_harness::{client::Api, process::Process, wait};
use serde_json::json;

use super::{Cli, succeeded};

pub(super) async fn whole_caches(cli: &Cli<'_>, api: &Api) {
    for (file, format) in [("all.ndjson", "ndjson"), ("all.json", "json")] {
        cli.ok(&["export", file, "--format", format]);
        assert!(!cli.folder.join(format!("{file}.partial")).exists());
        let before = api.get("/api/cache/get/object").await.ok();
        cli.ok(&["clear", "--all"]);
        assert_eq!(cli.json(&["keys"])["total_keys"], 0);
        let imported = cli.json(&["import", file]);
        assert_eq!((&imported["successful_count"], &imported["failed_count"]), (&json!(6), &json!(0)), "{imported}");
        assert_eq!(cli.ok(&["get", "object"]), "{\"z\":1,\"a\":12345678901234567890}\n");
        let after = api.get("/api/cache/get/object").await.ok();
        assert_eq!(after["cache_item"]["created_at"], before["cache_item"]["created_at"], "{after}");
        assert_eq!(cli.json(&["get", "greeting", "--full"])["metadata"]["tags"], json!(["word"]));
        let skipped = cli.json(&["import", file, "--on-conflict", "skip"]);
        assert_eq!(skipped["skipped_count"], 6, "{skipped}");
    }
    let some = cli.ok(&["export", "--pattern", "f*"]);
    assert_eq!(some.lines().count(), 3, "two items and the coverage: {some}");
    let fed = cli.fed(&["import", "-"], &some);
    succeeded(&["import", "-"], &fed);
}

pub(super) async fn exports_in_a_folder(cli: &Cli<'_>) {
    let folder = cli.folder.join("backups");
    fs::create_dir(&folder).expect("made");
    let files = || {
        let entries = fs::read_dir(&folder).expect("it is there");
        let mut names: Vec<_> = entries.map(|entry| entry.expect("an entry").file_name()).collect();
        names.retain(|name| !name.to_string_lossy().ends_with(".partial"));
        names.sort();
        names
    };
    let series = ["export", "backups", "--every", "1s", "--keep", "2", "--url", cli.url];
    let mut series = Process::start("series", cli.folder, &series);
    let first = wait::until("the first export", async || files().first().cloned()).await;
    wait::until("the first one to go", async || (files().len() == 2 && !files().contains(&first)).then_some(())).await;
    assert_eq!(series.terminate().code(), Some(0));
    assert!((2..=3).contains(&files().len()), "it may have ended between an export and its tidying: {:?}", files());
    assert_eq!(cli.json(&["import", "backups"])["successful_count"], 6);
    cli.fails(3, &["-n", "shop", "import", "backups"]);
    cli.fails(2, &["export", "no-folder", "--keep", "2"]);
}

pub(super) fn of_others(cli: &Cli<'_>) {
    fn there<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
        [&["-n", "others"], arguments].concat()
    }
    let file = |name: &str, bytes: &[u8]| fs::write(cli.folder.join(name), bytes).expect("written");
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    file("marked.json", b"\xef\xbb\xbf{\"n\":1}");
    cli.ok(&there(&["set", "n", "--file", "marked.json"]));
    assert_eq!(cli.json(&there(&["get", "n"])), json!({"n": 1}), "no text that begins with a mark");
    file("power.json", &utf16("\u{feff}{\"a\":1,\"b\":2}\r\n"));
    assert_eq!(cli.json(&there(&["warm", "power.json"]))["successful_count"], 2);
    assert_eq!(cli.json(&there(&["import", "power.json"]))["successful_count"], 2);
    file("list.json", br#"[{"key":"c","value":3},{"key":"d","value":4,"ttl":"60"}]"#);
    let refused = cli.run(&there(&["import", "list.json"]));
    let shown = String::from_utf8_lossy(&refused.stdout);
    assert!(refused.status.code() == Some(1) && shown.contains("ttl: Input should be a valid integer"), "{shown}");

    cli.ok(&there(&["export", "others.json", "--format", "json"]));
    cli.ok(&there(&["export", "others.ndjson"]));
    for export in ["others.json", "others.ndjson"] {
        assert!(cli.fails(1, &there(&["warm", export])).contains(&format!("`ringhold import {export}`")));
    }
    file("unmarked.json", &utf16("{\"a\":1}"));
    for command in ["import", "warm"] {
        assert!(cli.fails(1, &there(&[command, "unmarked.json"])).contains("UTF-16 without a byte order mark"));
    }
    file("packed.gz", b"\x1f\x8b\x08\0");
    assert!(cli.fails(1, &there(&["import", "packed.gz"])).contains("gunzip -c packed.gz"));
    file("latin.json", b"{\n\"a\": \"\xfc\"}");
    assert!(cli.fails(1, &there(&["warm", "latin.json"])).contains("latin.json: line 2 is not UTF-8"));

    // This is the first release's format, in which only the last line has the time of the export.
    let end =
        r#"{"success":true,"format":"ndjson","exported_at":"2020-01-01T00:00:00.000Z","total_items":1,"coverage":{}}"#;
    file("old.ndjson", format!("{{\"key\":\"old\",\"value\":1,\"ttl\":60}}\n{end}\n").as_bytes());
    assert!(cli.ok(&there(&["import", "old.ndjson"])).contains("1 had expired"));
    cli.fails(3, &there(&["get", "old"]));
    cli.ok(&there(&["clear", "--all"]));
}

pub(super) fn copies(cli: &Cli<'_>) {
    fn there<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
        [&["-n", "warmed"], arguments].concat()
    }
    for key in ["a", "b"] {
        cli.ok(&there(&["set", key, "1", "--backend", "database"]));
    }
    let copied = cli.json(&there(&["warm", "--from", "database", "--backend", "memory"]));
    assert_eq!((&copied["successful_count"], &copied["success"]), (&json!(2), &json!(true)), "{copied}");
    assert_eq!(cli.ok(&there(&["get", "a", "--backend", "memory"])), "1\n");
    let again = cli.ok(&there(&["warm", "--from", "database", "--backend", "memory"]));
    assert_eq!(again, "0 of 2 items copied, 2 were there already\n");
    cli.fails(1, &there(&["warm", "--from", "floppy"]));
}
