use std::sync::LazyLock;

use serde_json::{Value, json};

use super::*;
use crate::cli::{Command, parse};

/// Converts a file with these `import` options, and returns each item with its line number.
fn converted(options: &[&str], file: impl AsRef<[u8]>) -> Result<Vec<(usize, Value)>, String> {
    let words: Vec<_> = ["ringhold", "import", "-"].iter().chain(options).map(Into::into).collect();
    let Some(Command::Import(arguments)) = parse(&words).map_err(|error| error.to_string())?.command else { panic!() };
    let mut out = Vec::new();
    convert(file.as_ref(), arguments.key.as_ref().unwrap(), &arguments, Some(&mut out))
        .map_err(|error| error.to_string())?;
    let lines = str::from_utf8(&out).unwrap().lines().zip(1..).filter(|(text, _)| !text.is_empty());
    Ok(lines.map(|(text, line)| (line, serde_json::from_str(text).unwrap())).collect())
}

fn users(file: impl AsRef<[u8]>) -> Result<Vec<(usize, Value)>, String> {
    converted(&["--key", "user:{id}"], file)
}

fn items(file: impl AsRef<[u8]>) -> Vec<Value> {
    users(file).unwrap().into_iter().map(|(_, item)| item).collect()
}

fn ada_and_zoe() -> [Value; 2] {
    [
        json!({"key": "user:007", "value": {"id": "007", "name": "Ada"}}),
        json!({"key": "user:2", "value": {"id": "2", "name": "Zoë; \"Z\", Jr."}}),
    ]
}

#[test]
fn csv_is_read_as_spreadsheets_save_it() {
    let plain = "id~name\n007~Ada\n2~\"Zoë; \"\"Z\"\", Jr.\"\n";
    for separator in [",", ";", "\t", "|"] {
        for text in [
            plain.to_owned(),
            plain.trim_end().to_owned(),
            plain.replace('\n', "\r\n"),
            plain.replace('\n', "\r"),
            plain.replace('\n', "~~\n~~~\n\n"),
            plain.replace("id~name", "\"id\"~ name "),
            plain.replace("2~", "id~name\n2~"),
            format!("\u{feff}{plain}"),
            format!("\n~\n{plain}"),
            format!("[All users]\nby id~\n\n{plain}"),
            format!("sep=~\n{plain}"),
        ] {
            let text = text.replace('~', separator);
            assert_eq!(items(&text), ada_and_zoe(), "{text:?}");
            let utf16 = format!("\u{feff}{}", text.trim_start_matches('\u{feff}'));
            assert_eq!(
                items(utf16.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()),
                ada_and_zoe(),
                "{text:?}"
            );
        }
    }
    let other = converted(&["--key", "user:{id}", "--separator", "~"], plain).unwrap();
    assert_eq!(other.into_iter().map(|(_, item)| item).collect::<Vec<_>>(), ada_and_zoe());
}

#[test]
fn json_rows_are_read_as_lines_or_as_a_list() {
    let rows = ada_and_zoe().map(|item| item["value"].clone());
    let (lines, pretty) = (format!("{}\r\n\r\n{}", rows[0], rows[1]), format!("{:#}\n{:#}\n", rows[0], rows[1]));
    for text in [format!("\u{feff}{lines}"), lines, pretty, json!(rows).to_string(), format!("{:#}", json!(rows))] {
        assert_eq!(items(&text), ada_and_zoe(), "{text}");
    }
    assert_eq!(items("{\"id\": 123456789012345678901}")[0]["key"], "user:123456789012345678901");
}

#[test]
fn a_key_has_several_columns_in_any_letter_case_and_a_ttl() {
    let found = converted(&["--key", "{{{shop}}}:{user id}", "--ttl", "1h"], "User ID,Shop\n 7 ,a\n").unwrap();
    assert_eq!(found, [(2, json!({"key": "{a}:7", "value": {"User ID": " 7 ", "Shop": "a"}, "ttl": 3600}))]);
}

#[test]
fn a_space_after_the_separator_is_text_unless_the_header_has_it_too() {
    assert_eq!(items("id, name\n007, Ada\n"), ada_and_zoe()[..1]);
    assert_eq!(items("id,name\n1, Ada\n")[0]["value"]["name"], " Ada");
    assert!(users("id, name\n1, \"Ada\"\n").unwrap_err().contains("line 2 has a space before a quote"));
}

#[test]
fn unnamed_index_columns_are_left_out() {
    for text in
        [",id,name\n0,007,Ada\n", "\"\",\"id\",\"name\"\n\"1\",\"007\",\"Ada\"\n", "\t\tid\tname\na\t0\t007\tAda\n"]
    {
        assert_eq!(items(text), ada_and_zoe()[..1], "{text}");
    }
    assert!(users(",id,name\n0,1,Lovelace, Ada\n").unwrap_err().contains("line 2 has text in column 4"));
    assert!(users("id,,name\n1,x,Ada\n").unwrap_err().contains("line 2 has text in column 2"));
}

#[test]
fn items_keep_the_lines_of_their_rows() {
    for end in ["\n", "\r\n", "\r"] {
        let lines =
            |text: &str| users(text.replace('\n', end)).unwrap().iter().map(|(line, _)| *line).collect::<Vec<_>>();
        assert_eq!(lines("Title\n\nid,note\n1,\"a\nb\"\n\n2,c\n3,d"), [4, 7, 8], "{end:?}");
        assert_eq!(lines("\n{\"id\":\n1}\n\n{\"id\":2}\n"), [2, 5], "{end:?}");
    }
}

#[test]
fn rows_are_read_across_the_pieces_of_a_long_file() {
    let text: String = (0..9_000).map(|number| format!("{number},\"😀\r\n\"\r\n")).collect();
    let found =
        users(format!("\u{feff}id,note\r\n{text}").encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<_>>())
            .unwrap();
    let item =
        |number: usize| json!({"key": format!("user:{number}"), "value": {"id": number.to_string(), "note": "😀\r\n"}});
    assert!(found == (0..9_000).map(|number| (2 + 2 * number, item(number))).collect::<Vec<_>>());
}

#[test]
fn what_could_be_misread_is_refused_with_its_place() {
    for (text, expected) in [
        (&b"1,Ada\n2,Bob\n"[..], "the first row has \"1\", \"Ada\". A CSV file needs a header row"),
        (b"en,English\nid,Indonesian\nfr,French\n", "\"en\", \"English\" is above the row"),
        (b"en\nid\nfr\n", "\"en\" is above the row"),
        (b"id\nid,name\n1,Ada\n", "line 2 has text in column 2"),
        (b"id,name\n", "it has no rows"),
        (b"[]", "it has no rows"),
        (b"id,name,name\n1,a,b\n", "\"name\" twice"),
        (b"id,name\n1,Ada\n2", "line 3 has only 1 of the 2 columns"),
        (b"id,name\n1,Ada\n2,\"Bo", "quote in line 3 is never closed"),
        (b"id,name\n1,\"Ada\n2,Bob\n", "quote in line 2 is never closed"),
        (b"id,name\n1,Lovelace, Ada\n", "line 2 has text in column 3"),
        (b"id,name\n1,Ada\n ,Bob\n", "line 3 has nothing in \"id\""),
        (b"id,name\n1,Ada\n1,Bob\n", "line 3 has the key \"user:1\", as line 2 does"),
        (b"id,name\n1,Zo\xeb\n", "line 2 is not UTF-8"),
        (b"{\"id\":1}\n{\"name\":2}\n", "line 2 has no field \"id\", which its key needs; it has \"name\""),
        (b"{\"id\":1}\n{\"id\":null}\n", "line 2 has nothing in \"id\""),
        (b"{\"id\":[1]}", "must be a string or a number"),
        (b"{\"id\":1,\"id\":2}", "\"id\" twice"),
        (b"{\"id\":1}\n[2]\n", "line 2 is not a JSON object"),
        (b"{\"id\":1}\n{\"id\":2", "cut off in line 2"),
        (b"[{\"id\":1},\n{\"id\":2}", "cut off in line 2"),
        (b"[{\"id\":1}] x", "not valid JSON"),
    ] {
        let error = users(text).unwrap_err();
        assert!(error.contains(expected), "{}: {error}", text.escape_ascii());
    }
}

#[test]
fn malformed_quoting_is_refused_with_its_line() {
    for end in ["\n", "\r\n", "\r"] {
        for (text, expected) in [
            ("id,name\n1,\"Ann\n2,Bob\n3,\"Di\"\n4,Ed\n", "begins in line 2 and ends at a quote in line 4"),
            ("id\tname\n\n1\t\"Red\" Ann\n", "line 3 has text after the closing quote"),
            ("id,name\n1,\"Ann \\\"A\\\" Lee\"", "line 2 has text after the closing quote"),
            ("id,a,b\n1,\"x\ny\",\"z\n\n\n", "quote in line 3 is never closed"),
            ("id,\"name\n1,\"Ann\"\n2,Bob\n", "begins in line 1 and ends at a quote in line 2"),
            ("\"id,name\n1,Ann\n", "quote in line 1 is never closed"),
            ("\"Users\nid,name\n1,\"Ann\"\nid,name\n2,Bob\n", "begins in line 1"),
        ] {
            let error = users(text.replace('\n', end)).unwrap_err();
            assert!(error.contains(expected), "{text:?} with {end:?}: {error}");
        }
    }
}

#[test]
fn only_blanks_may_follow_a_closing_quote() {
    let rows = items("id,name,city\n1,\"Lee, Ann\" ,\"Oslo\"\t \n2,Bob,Rome\n");
    assert_eq!(rows[0]["value"], serde_json::json!({"id": "1", "name": "Lee, Ann ", "city": "Oslo\t "}));
    assert_eq!(rows[1]["value"]["name"], "Bob");
    assert!(users("id,name\n1,\"Ann\" \"Lee\"\n").unwrap_err().contains("line 2 has text after the closing quote"));
}

#[test]
fn a_quote_that_opens_no_cell_is_text() {
    assert_eq!(items("\"Best\" users\nid,name\n1,Ann \"A\" 6\"\n")[0]["value"]["name"], "Ann \"A\" 6\"");
}

#[test]
fn a_wide_header_takes_linear_time() {
    let cpu_time = || {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
        time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
    };
    let cost = |columns: usize| {
        let header: String = (0..columns).map(|number| format!(",c{number:05}")).collect();
        let (text, start) = (format!("id{header}\n1{}\n", ",1".repeat(columns)), cpu_time());
        assert_eq!(items(text).len(), 1);
        cpu_time() - start
    };
    let (narrow, wide) = (cost(1_000), cost(30_000));
    assert!(wide < 100.0 * narrow, "{narrow} s for 1,000 columns, and {wide} s for 30,000");
}

/// Converts arbitrary bytes, and checks that they are either rejected or become valid JSON lines.
fn any_table(input: &[u8]) {
    static ARGUMENTS: LazyLock<ImportArgs> = LazyLock::new(|| {
        let words = ["ringhold", "import", "-", "--key", "{id}"].map(Into::into);
        let Some(Command::Import(arguments)) = parse(&words).unwrap().command else { panic!("another command") };
        arguments
    });
    let mut out = Vec::new();
    if convert(input, ARGUMENTS.key.as_ref().unwrap(), &ARGUMENTS, Some(&mut out)).is_ok() {
        for line in str::from_utf8(&out).unwrap().lines().filter(|line| !line.is_empty()) {
            serde_json::from_str::<serde::de::IgnoredAny>(line).unwrap();
        }
    }
}

#[test]
fn no_bytes_break_the_reader_of_tables() {
    crate::replay::replay("tables", any_table);
}

#[test]
fn a_template_must_name_a_column() {
    for template in ["user", "user:{}", "user:{id", "user:id}", "user:{1}"] {
        assert!(converted(&["--key", template], "1,id\n2,3\n").unwrap_err().contains("invalid value"), "{template}");
    }
}
