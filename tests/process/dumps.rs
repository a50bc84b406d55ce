//! Imports the tables that real PostgreSQL and MariaDB servers dump.

use std::{fs, process::Command};

use ringhold_harness::{process::command, server::Server};
use serde_json::{Value, json};

use crate::dev::Dev;

/// The name and the note of each row. Their ids count from 1.
const ROWS: [(&str, Option<&str>); 5] = [
    ("C:\\temp", Some("two\nlines")),
    ("Desk", None),
    ("\"Slim pipe", Some("a\tb\rc\r\n")),
    ("\"Tee\"", Some("")),
    ("\\N", Some("Zoë\u{8}\u{c}\u{b}\u{1a}, x\\")),
];

/// Returns the statements that create the table `t`. `literal` turns the hexadecimal digits of a text into SQL.
fn table(literal: impl Fn(String) -> String) -> String {
    let text = |text: &str| literal(text.bytes().map(|byte| format!("{byte:02x}")).collect());
    let row = |((name, note), id): (&(&str, Option<&str>), u32)| {
        format!("({id}, {}, {})", text(name), note.map_or_else(|| "NULL".to_owned(), text))
    };
    let rows: Vec<_> = ROWS.iter().zip(1..).map(row).collect();
    format!("CREATE TABLE t (id int, name text, note text); INSERT INTO t VALUES {}", rows.join(", "))
}

fn printed(command: &mut Command) -> Vec<u8> {
    let output = command.output().expect("the client is installed");
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

/// Imports a dump into an empty cache. Returns the stored rows, or the error if nothing was stored.
async fn import(dev: &Dev, dump: &[u8], options: &[&str]) -> Result<Vec<Value>, String> {
    let run = |words: &[&str]| command(dev.folder.path(), words).env("RINGHOLD_URL", &dev.url).output();
    assert!(run(&["clear", "--all"]).expect("it starts").status.success());
    fs::write(dev.folder.path().join("dump"), dump).expect("written");
    let output = run(&[&["import", "dump", "--key", "{id}"], options].concat()).expect("it starts");
    let export = dev.api().get("/api/cache/export").await.ok();
    let rows: Vec<_> = export["data"].as_object().expect("items").values().map(|item| item["value"].clone()).collect();
    assert_eq!(output.status.success(), !rows.is_empty(), "{output:?}");
    if rows.is_empty() { Err(String::from_utf8_lossy(&output.stderr).into_owned()) } else { Ok(rows) }
}

fn rows(null: Option<&str>) -> Vec<Value> {
    let row =
        |((name, note), id): (&(_, Option<_>), u32)| json!({"id": id.to_string(), "name": name, "note": note.or(null)});
    ROWS.iter().zip(1..).map(row).collect()
}

async fn is_read_only_as(dialect: &str, dev: &Dev, dump: &[u8]) {
    assert!(import(dev, dump, &[]).await.expect_err(dialect).contains("--dialect"), "{dialect}");
    assert_eq!(import(dev, dump, &["--dialect", dialect]).await, Ok(rows(None)), "{dialect}");
}

#[tokio::test]
#[cfg_attr(not(has_postgres), ignore = "PostgreSQL is not installed")]
async fn the_dumps_of_postgres_are_read_or_refused() {
    let (dev, server) = tokio::join!(Dev::start(&["--nodes", "1"]), Server::postgres());
    server.tell_postgres(&table(|hex| format!("convert_from('\\x{hex}', 'UTF8')")));
    let psql = |options: &[&str], sql| printed(server.psql().args(options).args(["-P", "tuples_only=off", "-c", sql]));
    for format in ["aligned", "unaligned"] {
        for sql in ["SELECT id FROM t", "SELECT * FROM t WHERE id = 2"] {
            let error = import(&dev, &psql(&["-P", &format!("format={format}")], sql), &[]).await.expect_err(sql);
            assert!(error.contains("psql --csv"), "{format}, {sql}: {error}");
        }
    }
    for sql in ["COPY t TO STDOUT (HEADER)", "COPY t TO STDOUT (HEADER, DELIMITER ',')"] {
        is_read_only_as("postgres", &dev, &psql(&[], sql)).await;
    }
    for dump in [psql(&[], "COPY t TO STDOUT (FORMAT csv, HEADER)"), psql(&["--csv"], "SELECT * FROM t")] {
        assert_eq!(import(&dev, &dump, &[]).await, Ok(rows(Some(""))));
    }
}

#[tokio::test]
#[cfg_attr(not(has_mariadb), ignore = "MariaDB is not installed")]
async fn the_dumps_of_mariadb_are_read_or_refused() {
    let (dev, server) = tokio::join!(Dev::start(&["--nodes", "1"]), Server::mariadb());
    let ask = |options: &[&str], sql: &str| {
        let mut client = server.mysql_client();
        printed(client.args(["--default-character-set=utf8mb4", "--column-names", "-e", sql]).args(options))
    };
    ask(&[], &format!("ALTER DATABASE cache CHARACTER SET utf8mb4; {}", table(|hex| format!("x'{hex}'"))));
    is_read_only_as("mysql-batch", &dev, &ask(&[], "SELECT * FROM t")).await;
    is_read_only_as("mysql-outfile", &dev, &outfile(&server, "a", "", |sql| ask(&[], sql))).await;
    let enclosed = "FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '\"'";
    is_read_only_as("mysql-csv", &dev, &outfile(&server, "b", enclosed, |sql| ask(&[], sql))).await;
    let for_windows = format!("{enclosed} LINES TERMINATED BY '\\r\\n'");
    is_read_only_as("mysql-csv", &dev, &outfile(&server, "c", &for_windows, |sql| ask(&[], sql))).await;
    for (options, advice) in [(&[][..], "--dialect"), (&["--table"], "mysql --batch")] {
        let error = import(&dev, &ask(options, "SELECT * FROM t WHERE id = 2"), &[]).await.expect_err(advice);
        assert!(error.contains(advice), "{error}");
    }
}

/// Lets the server write the table with a header, and returns that file.
fn outfile(server: &Server, name: &str, options: &str, ask: impl Fn(&str) -> Vec<u8>) -> Vec<u8> {
    let file = server.folder.path().join(name);
    ask(&format!("SELECT 'id', 'name', 'note' UNION ALL SELECT * FROM t INTO OUTFILE '{}' {options}", file.display()));
    fs::read(file).expect("the server has written it")
}
