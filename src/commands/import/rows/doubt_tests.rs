//! Tests the tables that can be read in several ways: dumps, stray quotes and joined files.

use serde_json::{Value, json};

use super::*;
use crate::cli::{Command, parse};

/// Converts a file with the key `{id}`, and returns the stored rows and the note for the user.
fn read(dialect: Option<&str>, file: &str) -> Result<(Vec<Value>, String), String> {
    let options = dialect.into_iter().flat_map(|dialect| ["--dialect", dialect]);
    let words: Vec<_> =
        ["ringhold", "import", "-", "--key", "{id}"].into_iter().chain(options).map(Into::into).collect();
    let Some(Command::Import(arguments)) = parse(&words).map_err(|error| error.to_string())?.command else { panic!() };
    let mut out = Vec::new();
    let note = convert(file.as_bytes(), arguments.key.as_ref().unwrap(), &arguments, Some(&mut out));
    let items = serde_json::Deserializer::from_slice(&out).into_iter::<Value>();
    let note = note.map_err(|error| error.to_string())?.unwrap_or_default();
    Ok((items.map(|item| item.unwrap()["value"].take()).collect(), note))
}

#[track_caller]
fn refused(dialect: Option<&str>, file: &str, expected: &str) {
    let error = read(dialect, file).expect_err(file);
    assert!(error.contains(expected), "{file:?}: {error}");
}

/// Returns the column `a` of each row, and asserts that the note raises no doubt.
#[track_caller]
fn column(dialect: Option<&str>, file: &str) -> Value {
    let (rows, note) = read(dialect, file).unwrap();
    assert!(!note.contains(". Line"), "{file:?}: {note}");
    rows.into_iter().map(|mut row| row["a"].take()).collect()
}

#[test]
fn a_tab_separated_file_with_the_escapes_of_a_dump_needs_a_dialect() {
    let filler: String = (2..9_000).map(|id| format!("{id}\tsome text\n")).collect();
    for cell in [r"\N", "NULL", r"C:\\temp", r"two\nlines", r"a\tb", r"a\0", "two\\\nlines", "a\\\tb"] {
        refused(None, &format!("id\ta\n1\t{cell}\n"), "line 2 has");
        refused(None, &format!("id\ta\r\n{filler}1\t{cell}\r\n"), "--dialect");
    }
    refused(None, "\"id\",\"a\"\n1,\\N\n", "--dialect");
}

#[test]
fn backslashes_that_no_dump_has_written_are_text() {
    assert_eq!(column(None, "id\ta\n1\tC:\\temp\n2\tC:\\Users\\Nick\n"), json!([r"C:\temp", r"C:\Users\Nick"]));
    assert_eq!(column(None, "id,a\n1,C:\\temp\\new\n2,NULL\n"), json!([r"C:\temp\new", "NULL"]));
    assert_eq!(column(None, "id\ta\n1\tNULL or Null\n"), json!(["NULL or Null"]));
}

#[test]
fn the_dialect_decides_what_quotes_and_backslashes_mean() {
    for (dialect, cells, expected) in [
        ("csv", [r"\N", r#""a\\b""#], json!([r"\N", r"a\\b"])),
        ("plain", [r"\N", r#""a\\b"#], json!([r"\N", r#""a\\b"#])),
        ("postgres", [r"\N", r#""a\\b\n""#], json!([null, "\"a\\b\n\""])),
        ("postgres", ["NULL", r"\\N"], json!(["NULL", r"\N"])),
        ("mysql-batch", ["NULL", "a\\0\rb"], json!([null, "a\0\rb"])),
        ("mysql-outfile", [r"\N", "a\\\tb\\\nc"], json!([null, "a\tb\nc"])),
        ("mysql-csv", [r#""NULL""#, "\"a\\\"\tb\""], json!(["NULL", "a\"\tb"])),
    ] {
        for end in ["\n", "\r\n"] {
            let file = format!("id\ta{end}1\t{}{end}2\t{}{end}", cells[0], cells[1]);
            assert_eq!(column(Some(dialect), &file), expected, "{dialect}");
        }
    }
    assert_eq!(column(Some("mysql-batch"), "id\ta\n1\tb\r\n"), json!(["b\r"]));
    assert_eq!(read(Some("postgres"), "id\na,b\n\\.\n").unwrap().0, [json!({"id": "a,b"})]);
}

#[test]
fn a_file_of_another_dialect_is_refused() {
    refused(Some("postgres"), "id\ta\n1\tC:\\Users\n", "line 2 has the escape \\U");
    refused(Some("mysql-batch"), "id\ta\n1\t\\N\n", "line 2 has the escape \\N");
    refused(Some("postgres"), "id\ta\n1\tb\\", "line 2 is cut off");
    refused(Some("mysql-csv"), "id,a\n1,\"b\n2,c\n", "line 2");
    refused(Some("postgres"), "id\ta\n\\N\tb\n", "nothing in \"id\"");
}

#[test]
fn two_stray_quotes_do_not_join_rows() {
    let file = "id~a~b\n1~\"Slim pipe~new\n2~Elbow~new\n3~Tee 5\"~used\n";
    for separator in ["\t", ",", ";", "|"] {
        let file = file.replace('~', separator);
        refused(None, &file, "lines 2 to 4");
        assert_eq!(column(Some("plain"), &file), json!(["\"Slim pipe", "Elbow", "Tee 5\""]));
        assert_eq!(read(Some("csv"), &file).unwrap().0.len(), 1);
    }
    refused(None, "id\ta\nx\t\"Slim\n\ny\tTee 5\"\n", "lines 2 to 4");
}

#[test]
fn a_quoted_cell_may_span_lines() {
    assert_eq!(column(None, "id\ta\tb\n1\t\"two\nlines\"\tc\n"), json!(["two\nlines"]));
    let (rows, _) = read(None, "id,a\n1,\"12 Main St\nOslo, Norway\"\n").unwrap();
    assert_eq!(rows, [json!({"id": "1", "a": "12 Main St\nOslo, Norway"})]);
}

#[test]
fn what_is_probably_right_is_stored_with_a_remark() {
    for (file, remark) in [
        ("id,a\n1,\\N\n", "Line 2 has \\N"),
        ("id,a\n1,C:\\\\temp\n", "Line 2 has \\\\"),
        ("id\ta\n1\t\"Slim\"\n", "Line 2 has quotes"),
        ("id,a\nx,\"Slim\ny,Tee 5\"\n", "Lines 2 to 3"),
        ("id,a\nen,English\nid,Indonesian\n", "Line 3 may be a header"),
    ] {
        let (_, note) = read(None, file).unwrap();
        assert!(note.contains(remark), "{file:?}: {note}");
    }
    assert_eq!(column(None, "\"id\"\t\"a\"\n1\t\"Slim\"\n"), json!(["Slim"]));
}

#[test]
fn the_header_of_a_joined_file_is_skipped() {
    for header in ["\u{feff}id,a", "\u{feff}\"id\",\"a\"", "ID, A", "id,a,,"] {
        assert_eq!(column(None, &format!("\u{feff}id,a\r\n1,x\r\n{header}\r\n2,y\r\n")), json!(["x", "y"]));
    }
    let (rows, _) = read(None, "id,a\n1,x\n\u{feff}\"2\",y\n").unwrap();
    assert_eq!(rows[1]["id"], "2");
    assert_eq!(column(Some("postgres"), "id\ta\n1\tx\n\u{feff}id\ta\n2\ty\n"), json!(["x", "y"]));
}

#[test]
fn a_word_that_equals_the_header_of_its_list_is_refused() {
    refused(None, "id\nhello\nid\nworld\n", "line 3 is either");
    for joined in ["id\n1\nid\n2\n", "id\nhello\n\u{feff}id\nworld\n"] {
        assert_eq!(read(None, joined).unwrap().0.len(), 2, "{joined:?}");
    }
}

#[test]
fn a_second_header_with_other_columns_is_refused() {
    for header in ["id,b,a", "\u{feff}B,a,id", "id,a,c", "id,a", "id,a,b,c", "sku,a,b", "\u{feff}id,c,d"] {
        refused(None, &format!("id,a,b\nx,1,2\n{header}\ny,3,4\n"), "line 3 is a second header");
    }
    refused(None, "id,a\n1,x\nid,c\n2,y\n", "line 3 is a second header");
    refused(None, "id,2025,2026\nx,1,2\nid,2026,2025\n", "line 3 is a second header");
    refused(None, "id,2025\n1,7\nid,2026\n", "line 3 is a second header");
    assert_eq!(read(None, "id\nDE\nID\n").unwrap().0.len(), 2);
    assert_eq!(read(None, "id,0,1\n1,0,1\n").unwrap().0.len(), 1);
    assert_eq!(column(None, "id,a,b\n1,a,b\n2,id,c\nx,a,c\n"), json!(["a", "id", "a"]));
}

#[test]
fn a_table_that_was_formatted_for_reading_is_refused() {
    for file in ["| id | a |\n|---|:--|\n| 1 | x |\n", "id,a\n--,----\n1,x\n", "-[ RECORD 1 ]\nid | 1\na  | x\n"] {
        refused(None, file, "formatted for reading");
    }
    assert_eq!(column(None, "id,a\n1,---\n-,-\n"), json!(["---", "-"]));
}
