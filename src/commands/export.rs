//! The `export` command, which streams items to a file or to standard output, and checks that the export is complete.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom, Write},
    path::Path as FilePath,
    time::Duration,
};

use anyhow::Context;
use reqwest::Method;
use ringhold_model::omitted::Omitted;
use time::OffsetDateTime;

use super::{
    export_folder::{ExportFolder, Summary},
    left_out, omissions,
    partial_file::PartialFile,
    progress,
    schedule::repeat,
};
use crate::{
    cli::{ExportArgs, ExportFormat, word},
    client::{Client, JSON, NDJSON, Path, foreign, gap},
    failure::Failure,
    fields::Fields,
    terminal::{Escaping, print_note},
};

/// The number of bytes kept from the end of an export. They are enough for its closing line, which holds the coverage.
const TAIL_BYTES_MAX: usize = 64 * 1024;

pub(super) async fn export(arguments: &ExportArgs, client: &Client, namespace: Option<&str>) -> Result<(), Failure> {
    let exports = arguments.file.is_dir().then(|| ExportFolder::new(&arguments.file, namespace, arguments.format));
    let export = async |file: &FilePath| {
        let omitted = write(file, arguments, client).await?;
        left_out::note_export(arguments, client, namespace).await;
        Ok::<_, Failure>(omitted)
    };
    let onto = async |exports: &ExportFolder| {
        let file = exports.next_file(OffsetDateTime::now_utc());
        let omitted = export(&file).await?;
        exports.keep(arguments.keep, &file, summary)?;
        check(omitted)
    };
    match (exports, arguments.keep, arguments.every) {
        (Some(exports), _, None) => exports.once(arguments.run_id.as_deref(), onto(&exports)).await,
        (Some(exports), _, Some(every)) => repeat(Duration::ZERO, every, async || onto(&exports).await).await,
        (None, None, None) => check(export(&arguments.file).await?),
        (None, ..) => Err(Failure::usage(format!(
            "--keep and --every need an existing folder, but {} is not one",
            arguments.file.display()
        ))),
    }
}

/// Fails if the export has omitted any items.
fn check(omitted: Option<Omitted>) -> Result<(), Failure> {
    omitted.map_or(Ok(()), |omitted| Err(Failure::Omissions(format!("the export omits {omitted}"))))
}

/// Summarises an export from its end. Returns `None` if the file is truncated or cannot be read.
pub(super) fn summary(path: &FilePath) -> Option<Summary> {
    let (mut file, mut end) = (File::open(path).ok()?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata().ok()?.len().saturating_sub(TAIL_BYTES_MAX as u64))).ok()?;
    file.read_to_end(&mut end).ok()?;
    let closing = members_from(&String::from_utf8_lossy(&end), "total_items")?;
    let fields: Fields<'_> = serde_json::from_str(&closing).ok()?;
    let items = fields.get("coverage").and(fields.number("total_items"))?;
    Some(Summary { has_items: items > 0, is_complete: fields.get("omitted").is_none() })
}

/// Returns whether `start`, however short, could begin an export exactly as a router writes it: with an item, or with the
/// fields around the items.
pub(super) fn begins_as_written(start: &[u8]) -> bool {
    let beginnings: [&[u8]; 2] = [b"{\"key\":\"", b"{\"success\":true,\"format\":"];
    beginnings.iter().any(|beginning| start.starts_with(beginning) || beginning.starts_with(start))
}

/// Writes an export, and returns its omissions. A file gets its final name only if it has every readable item.
async fn write(file: &FilePath, arguments: &ExportArgs, client: &Client) -> Result<Option<Omitted>, Failure> {
    let path = Path::new("/api/cache/export")
        .query("format", Some(word(&arguments.format)))
        .query("pattern", arguments.pattern.as_deref())
        .query("backend", arguments.target.backend.as_deref());
    let media_type = if arguments.format == ExportFormat::Ndjson { NDJSON } else { JSON };
    let mut response = client.open_stream(client.request(Method::GET, &path), &[media_type]).await?;
    let mut next = client.next_chunk(&mut response).await?;
    // A router sends spaces while it searches for the first item.
    while next.as_ref().is_some_and(|chunk| chunk.as_ref().trim_ascii_start().is_empty()) {
        next = client.next_chunk(&mut response).await?;
    }
    let first = next.as_ref().map(AsRef::as_ref).unwrap_or_default();
    if !begins_as_written(first.trim_ascii_start()) {
        return Err(foreign(response.status(), &String::from_utf8_lossy(first)));
    }
    let mut target = Target::create(file)?;
    let mut tail = Tail::default();
    let bar = progress::bytes("export", None);
    while let Some(chunk) = next {
        let chunk = chunk.as_ref();
        target.write(chunk)?;
        tail.push(chunk);
        bar.inc(chunk.len() as u64);
        if arguments.format == ExportFormat::Ndjson {
            bar.set_message(format!("{} lines", tail.lines));
        }
        next = client.next_chunk(&mut response).await?;
    }
    bar.finish_and_clear();
    let verdict = tail.verdict(arguments.format);
    if let (Ok(Some(_)), Target::File(_)) = (&verdict, &target) {
        omissions::keep_complete(file, summary)?;
    }
    target.finish(verdict.is_ok())?;
    verdict
}

enum Target {
    Stdout(Escaping<io::Stdout>),
    File(PartialFile),
}

impl Target {
    fn create(path: &FilePath) -> Result<Self, Failure> {
        if path.as_os_str() == "-" {
            return Ok(Self::Stdout(Escaping::new(io::stdout())));
        }
        Ok(Self::File(PartialFile::create(path).with_context(|| unwritable(path))?))
    }

    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        match self {
            Self::Stdout(out) => out.write_all(chunk).map_err(Failure::of_output),
            Self::File(partial) => Ok(partial.file.write_all(chunk).with_context(|| unwritable(&partial.path))?),
        }
    }

    /// Flushes the output. A complete export is renamed to its final name, and an incomplete one keeps the suffix
    /// `.partial`.
    fn finish(self, is_complete: bool) -> Result<(), Failure> {
        match self {
            Self::Stdout(mut out) => return out.flush().map_err(Failure::of_output),
            Self::File(mut partial) if is_complete => {
                partial.publish().with_context(|| unwritable(&partial.path))?;
                print_note(&format!("exported to {}", partial.path.display()));
            }
            Self::File(partial) => {
                let kept = partial.keep().map_err(Failure::of_output)?;
                print_note(&format!("what was received is in {}", kept.display()));
            }
        }
        Ok(())
    }
}

fn unwritable(path: &FilePath) -> String {
    format!("{} cannot be written", path.display())
}

/// The last bytes received, and the number of lines so far.
#[derive(Debug, Default)]
struct Tail {
    bytes: Vec<u8>,
    lines: u64,
}

impl Tail {
    fn push(&mut self, chunk: &[u8]) {
        self.lines += chunk.iter().filter(|byte| **byte == b'\n').count() as u64;
        self.bytes.extend_from_slice(&chunk[chunk.len().saturating_sub(TAIL_BYTES_MAX)..]);
        let excess = self.bytes.len().saturating_sub(TAIL_BYTES_MAX);
        self.bytes.drain(..excess);
    }

    /// Checks that the export is not truncated and covers the whole cluster, and returns its omissions.
    fn verdict(&self, format: ExportFormat) -> Result<Option<Omitted>, Failure> {
        let text = String::from_utf8_lossy(&self.bytes);
        // If the required field is missing, the text ends in an item and the export is truncated.
        let (closing, required) = match format {
            ExportFormat::Ndjson => (text.trim_end().rsplit('\n').next().map(str::to_owned), "coverage"),
            ExportFormat::Json => (members_from(&text, "coverage"), "complete"),
        };
        let closing = closing.ok_or_else(broken)?;
        let fields: Fields<'_> = serde_json::from_str(&closing).map_err(|_| broken())?;
        fields.get(required).ok_or_else(broken)?;
        match gap(&fields) {
            Some(coverage) => Err(Failure::failed(format!(
                "the export is incomplete: only {coverage} answered; see `ringhold cluster status` and repeat it"
            ))),
            None => Ok(omissions::of_export(&fields)?),
        }
    }
}

/// Returns the end of an export as a JSON object that begins with the member `name`. The search includes the colon,
/// because an omitted key may have the same text.
fn members_from(end: &str, name: &str) -> Option<String> {
    Some(format!("{{{}", &end[end.rfind(&format!("\"{name}\":"))?..]))
}

fn broken() -> Failure {
    Failure::failed("the export broke off before its end; repeat it")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(text: &str, format: ExportFormat) -> Result<(), String> {
        let mut tail = Tail::default();
        text.as_bytes().chunks(7).for_each(|chunk| tail.push(chunk));
        tail.verdict(format).and_then(check).map_err(|failure| format!("{failure:?}"))
    }

    #[test]
    fn a_whole_export_is_told_from_a_broken_or_incomplete_one() {
        use ExportFormat::{Json, Ndjson};
        let item = "{\"key\": \"a\", \"value\": 1}\n";
        assert_eq!(verdict(&format!("{item}{{\"coverage\": \"3/3\"}}\n"), Ndjson), Ok(()));
        assert!(verdict(&format!("{item}{{\"coverage\": \"2/3\"}}\n"), Ndjson).unwrap_err().contains("incomplete"));
        assert!(verdict(item, Ndjson).unwrap_err().contains("broke off"));
        assert!(verdict("", Ndjson).unwrap_err().contains("broke off"));
        assert_eq!(verdict(r#"{"data": {}, "coverage": {"nodes": 3}, "complete": true}"#, Json), Ok(()));
        let omits =
            r#"{"coverage": {}, "complete": false, "omitted": {"count": 1, "reason": "", "keys": ["coverage"]}}"#;
        assert!([Json, Ndjson].iter().all(|format| verdict(omits, *format).unwrap_err().contains("omits 1 item")));
        let partial = r#"{"data": {}, "coverage": {"nodes": 2, "nodes_total": 3}, "complete": false}"#;
        assert!(verdict(partial, Json).unwrap_err().contains("only 2 of 3 nodes answered"));
        assert!(verdict(r#"{"data": {"a": {"value": {"coverage": 1}"#, Json).unwrap_err().contains("broke off"));
        assert!(verdict(r#"{"data": {"a": {"key": "a"}"#, Json).unwrap_err().contains("broke off"));
    }

    #[test]
    fn only_the_end_is_kept() {
        let mut tail = Tail::default();
        (0..10).for_each(|_| tail.push(&[b'x'; TAIL_BYTES_MAX / 3]));
        tail.push(b"\nend");
        assert!(tail.bytes.len() <= TAIL_BYTES_MAX && tail.bytes.ends_with(b"\nend"));
    }
}
