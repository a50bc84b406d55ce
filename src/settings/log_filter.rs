//! Reads `RUST_LOG`. The logger takes any unknown word for the name of a module, and then logs nothing else, so the filter is
//! checked here first.

use tracing_subscriber::{EnvFilter, filter::LevelFilter};

use super::read::Reader;

/// The beginnings of the crates' names that may stand without a level.
const CRATES: [&str; 7] = ["ringhold", "openraft", "sled", "hyper", "reqwest", "rustls", "sqlx"];

/// Reads the filter in the logger's own spelling. One that is meant for another program is extended to log warnings.
pub(super) fn log_filter(reader: &mut Reader<'_>, warnings: &mut Vec<String>) -> String {
    let filter = reader.parsed("RUST_LOG", parse);
    if filter.split(',').any(|directive| level(directive).is_some() || directive.starts_with("ringhold")) {
        return filter;
    }
    warnings.push(
        "RUST_LOG gives Ringhold no level, so it logs warnings and errors; add a level such as info to the filter"
            .to_owned(),
    );
    format!("warn,{filter}")
}

fn parse(text: &str) -> Option<String> {
    let directives = text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(directive);
    let filter = directives.collect::<Option<Vec<_>>>()?.join(",");
    (!filter.is_empty() && EnvFilter::builder().parse(&filter).is_ok()).then_some(filter)
}

/// Parses a level, a module, or `module=level`. A directive about a span is left to the logger.
fn directive(text: &str) -> Option<String> {
    if text.contains('[') {
        return Some(text.to_owned());
    }
    match text.split_once('=') {
        Some((target, given)) => Some(format!("{}={}", module(target.trim())?, level(given.trim())?)),
        None => level(text).or_else(|| module(text).filter(|name| CRATES.iter().any(|known| name.starts_with(known)))),
    }
}

/// Parses a level, also as Python, Java and syslog spell it.
fn level(text: &str) -> Option<String> {
    match text.to_ascii_lowercase().as_str() {
        "warning" => Some("warn".to_owned()),
        "err" | "crit" | "critical" | "fatal" => Some("error".to_owned()),
        "" => None,
        own => own.parse::<LevelFilter>().ok().map(|level| level.to_string()),
    }
}

/// Parses the path of a module. A crate's name may have dashes, as in its manifest.
fn module(text: &str) -> Option<String> {
    let name = text.replace('-', "_");
    let is_word = |word: &str| word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    (!name.is_empty() && name.split("::").all(is_word)).then_some(name)
}
