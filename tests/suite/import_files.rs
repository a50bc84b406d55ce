//! `ringhold import` with tables, and with files that it must not misread.

use std::{fs, io::Write, process::Stdio};

use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    process::command,
    redis_library::{call, connect},
    server::Server,
};
use serde_json::{Value, json};
use tempfile::TempDir;

struct Importer {
    api: Api,
    folder: TempDir,
    _cluster: Cluster,
}

impl Importer {
    async fn start() -> Self {
        let cluster = Cluster::start_with(Options { nodes: 1, ..Options::default() }).await;
        Self { api: cluster.api(), folder: TempDir::new().expect("a temporary folder"), _cluster: cluster }
    }

    /// Imports `content` from the file `name`, or from standard input for `-`. The command must exit with `code` and
    /// print `part`.
    #[track_caller]
    fn import(&self, name: &str, content: impl AsRef<[u8]>, options: &[&str], code: i32, part: &str) {
        let mut command = command(self.folder.path(), &["import", name]);
        command.args(options).env("RINGHOLD_URL", self.api.base()).stdout(Stdio::piped()).stderr(Stdio::piped());
        if name == "-" {
            command.stdin(Stdio::piped());
        } else {
            fs::write(self.folder.path().join(name), &content).expect("written");
        }
        let mut child = command.spawn().expect("the binary starts");
        if let Some(mut input) = child.stdin.take() {
            input.write_all(content.as_ref()).expect("it reads its input");
        }
        let output = child.wait_with_output().expect("it ends");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.code() == Some(code) && said.contains(part), "{name}: {}: {said}", output.status);
    }

    async fn count(&self) -> u64 {
        self.api.get("/api/cache/keys").await.ok()["total_keys"].as_u64().expect("a number")
    }
}

const KEY: &[&str] = &["--key", "user:{id}"];

#[tokio::test]
async fn rows_are_refused_with_advice_and_imported_with_a_key() {
    let importer = Importer::start().await;
    let files = [
        ("users.csv", "\u{feff}Users\r\nid;name\r\n1;Ada\r\n;\r\n2;Bob\r\n"),
        ("users.ndjson", "{\"id\": 3, \"name\": \"Cy\"}\n{\"id\": 4, \"name\": \"Di\"}\n"),
        ("users.json", "[{\"id\": 5, \"name\": \"Ed\"},\n{\"id\": 6, \"name\": \"Flo\"}]"),
    ];
    files.iter().for_each(|(name, text)| importer.import(name, text, &[], 1, "--key 'user:{id}'"));
    assert_eq!(importer.count().await, 0);
    files.iter().for_each(|(name, text)| importer.import(name, text, KEY, 0, "Imported 2 of 2 items"));
    assert_eq!(importer.api.value("user:1").await, Some(json!({"id": "1", "name": "Ada"})));
    assert_eq!(importer.api.value("user:6").await, Some(json!({"id": 6, "name": "Flo"})));
    assert_eq!(importer.count().await, 6);

    importer.import(
        "-",
        "Users\nid\tname\n7\tGus\n",
        &[KEY, &["--ttl", "0"]].concat(),
        0,
        "line 2 was read as the header",
    );
    importer.import("-", "id,sales\n8,5\nTotal,5\n", KEY, 0, "Line 3 looks like a total");
    let export = importer.api.get("/api/cache/export").await.ok();
    assert!(export["data"]["user:7"]["ttl"].is_null() && export["data"]["user:1"]["ttl"].is_u64(), "{export}");
}

#[tokio::test]
async fn a_faulty_table_stores_nothing_from_a_file_and_says_how_far_a_stream_got() {
    let importer = Importer::start().await;
    let rows: String = (0..3_000).map(|number| format!("{number},name {number}\n")).collect();
    let cut = format!("id,name\n{rows}3000");
    importer.import(
        "cut.csv",
        &cut,
        KEY,
        1,
        "nothing was imported from cut.csv: line 3002 has only 1 of the 2 columns",
    );
    importer.import("-", "1,Ada\n2,Bob\n", KEY, 1, "needs a header row");
    assert_eq!(importer.count().await, 0);
    importer.import("-", &cut, KEY, 1, "only the rows before this one were imported: line 3002");
    assert_eq!(importer.count().await, 3_000);
    importer.import("long.csv", format!("Title\nid,name\n\n{},Ada\n", "9".repeat(300)), KEY, 1, "\n 4 ");
}

#[tokio::test]
async fn a_cut_or_empty_export_fails() {
    let importer = Importer::start().await;
    for number in 0..10 {
        importer.api.set(&format!("k{number}"), json!(number)).await;
    }
    let whole = importer.api.get("/api/cache/export?format=ndjson").await.text;
    let half: String = whole.split_inclusive('\n').take(5).collect();
    importer.import("whole", &whole, &[], 0, "Imported 10 of 10");
    importer.import("half", &half, &[], 1, "error: half is cut off");
    importer.import("-", &half[..half.len() - 30], &[], 1, "error: standard input is cut off");
    for empty in ["", "\u{feff}\r\n"] {
        importer.import("empty", empty, &[], 1, "empty is empty");
        importer.import("-", empty, KEY, 1, "standard input is empty");
    }
}

#[tokio::test]
async fn the_records_of_a_client_library_need_no_closing_line() {
    let importer = Importer::start().await;
    for number in 0..3 {
        importer.api.set(&format!("k{number}"), json!("x".repeat(70_000))).await;
    }
    let export = importer.api.get("/api/cache/export?format=ndjson").await.text;
    let records: Vec<_> = export.lines().take(3).collect();
    // Python's `json.dumps` puts a space after each colon.
    let spaced = records.join("\n").replace("\":", "\": ");
    let reordered: String =
        records.iter().map(|line| line.parse::<Value>().expect("JSON").to_string() + "\n").collect();
    for text in [&spaced, &reordered, &format!("[{}]", records.join(","))] {
        importer.import("records", text, &[], 0, "Imported 3 of 3 items\n");
        importer.import("-", text, &["-o", "json"], 0, "\"is_cut\":false");
        importer.import("records", &text[..text.len() - 30], &[], 1, "error: ");
    }
}

#[tokio::test]
async fn a_dump_on_standard_input_is_refused_before_its_first_row_is_stored() {
    let importer = Importer::start().await;
    importer.import("-", "id\tname\n1\tAda\n2\t\\N\n", KEY, 1, "nothing was imported: line 3");
    assert_eq!(importer.count().await, 0);
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn the_files_of_redis_are_recognised() {
    let (importer, redis) =
        (Importer::start().await, Server::start_redis("--appendonly yes --appendfsync always").await);
    let mut source = connect(redis.address);
    call::<()>(&mut source, "SET a 1; SAVE");
    let read = |name: &str| fs::read(redis.folder.path().join(name)).expect("Redis has written it");
    importer.import("dump.rdb", read("dump.rdb"), &[], 1, "--dir '.' --dbfilename 'dump.rdb'");
    importer.import("-", read("dump.rdb"), KEY, 1, "ringhold migrate redis://");
    importer.import("log.aof", read("appendonlydir/appendonly.aof.1.incr.aof"), &[], 1, "append-only file of Redis");
}
