//! Recognises unsupported file formats by their first bytes, and tells the user how to convert them.

use std::path::Path;

use ringhold_model::text::{self, Decoder, Encoding};

use crate::failure::Failure;

/// The hint that explains how to import a table.
pub(super) const ROWS_ADVICE: &str =
    "if the file holds the rows of a table, say how to make their keys, such as --key 'user:{id}'";

/// Returns the name of the input for error messages.
pub(super) fn name(file: &Path) -> String {
    if file.as_os_str() == "-" { "standard input".into() } else { file.display().to_string() }
}

/// Fails if the `first` chunk shows an unsupported format. `has_rows` says whether the file is read as a table.
pub(super) fn check(file: &Path, first: &[u8], has_rows: bool) -> Result<(), Failure> {
    let is_piped = file.as_os_str() == "-";
    let mut decoder = Decoder::default();
    let text = [decoder.decode(first), decoder.end()].concat();
    let is_snapshot = |magic: &[u8]| {
        first
            .strip_prefix(magic)
            .and_then(|rest| rest.get(..3))
            .is_some_and(|version| version.iter().all(u8::is_ascii_digit))
    };
    let advice = match text.trim_ascii_start().first() {
        _ if text::is_compressed(first) => {
            format!("is compressed; unpack it on the way: gunzip -c {} | ringhold import -", file.display())
        }
        _ if is_snapshot(b"REDIS") || is_snapshot(b"VALKEY") => snapshot_advice(if is_piped { Path::new("dump.rdb") } else { file }),
        _ if first.starts_with(b"*2\r\n$6\r\nSELECT\r\n") => {
            "is an append-only file of Redis. Let a Redis server load it, and copy the keys with `ringhold migrate redis://HOST:PORT`".into()
        }
        _ if first.starts_with(b"PK\x03\x04") || first.starts_with(b"\xd0\xcf\x11\xe0") => {
            "is a workbook or a ZIP archive; save the sheet as CSV, and import that with --key".into()
        }
        _ if Encoding::of(first).0 == Encoding::UnmarkedUtf16 => "is UTF-16 without a byte order mark; save it as UTF-8".into(),
        None => "is empty".into(),
        Some(b'{' | b'[') => return Ok(()),
        Some(_) if has_rows => return Ok(()),
        Some(_) => format!("is not JSON; {ROWS_ADVICE}"),
    };
    Err(Failure::failed(format!("{} {advice}", name(file))))
}

fn snapshot_advice(file: &Path) -> String {
    let quoted = |path: &Path| format!("'{}'", path.display().to_string().replace('\'', "'\\''"));
    let folder = quoted(file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new(".")));
    let name = quoted(Path::new(file.file_name().unwrap_or_default()));
    format!(
        "is a snapshot of Redis or Valkey (RDB), which Ringhold does not read. Copy the keys from the running server with `ringhold migrate`, \
         or serve the file with a server of the same or a newer version:\n  \
         redis-server --bind 127.0.0.1 --port 6390 --dir {folder} --dbfilename {name} --save ''\n\
         and, once it has loaded the file, run:\n  ringhold migrate redis://127.0.0.1:6390"
    )
}
