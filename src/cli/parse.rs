//! Parses the command line into a [`Cli`], and provides the value parsers for single arguments.

use std::{any::TypeId, ffi::OsString, path::PathBuf, time::Duration};

use clap::{
    Command, CommandFactory, FromArgMatches,
    builder::{PathBufValueParser, TypedValueParser},
    error::ErrorKind,
};
use ringhold_model::key::is_namespace;
use ringhold_raft::StoreKind;
use ringhold_router::Secret;

use super::{Cli, cluster::Weight, examples::with_examples, overview};
use crate::{
    settings::{EXPANDED, needs_shell},
    units,
};

const SECONDS_PER_DAY: u64 = 86_400;

/// Parses the process's arguments, starting with the program name. Flags without a command are passed to `dev`.
pub(crate) fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    // clap's errors quote the offending argument, which may be a URL with a password. So on an error, parse again with
    // the passwords masked, and report that second error.
    read_or_dev(arguments).map_err(|error| {
        let masked: Vec<_> = arguments.iter().map(mask_login).collect();
        read_or_dev(&masked).err().unwrap_or(error)
    })
}

/// Masks the user name and password if the argument is a URL.
fn mask_login(argument: &OsString) -> OsString {
    let text = argument.to_string_lossy();
    let parts = text.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?.1)));
    parts.map_or_else(|| argument.clone(), |(scheme, host)| format!("{scheme}://****@{host}").into())
}

fn read_or_dev(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    let error = match read(arguments) {
        Ok(cli) => return Ok(cli),
        Err(error) => error,
    };
    if error.kind() != ErrorKind::UnknownArgument || names_command(arguments) {
        return Err(error);
    }
    let mut as_dev = arguments.to_vec();
    as_dev.insert(arguments.len().min(1), OsString::from("dev"));
    read(&as_dev)
}

/// Returns the clap definition of the whole command line, with examples.
pub(super) fn command() -> Command {
    with_examples(with_checked_paths(Cli::command()), "ringhold")
}

/// Makes every argument that names a path refuse one such as `~/data`, which a shell leaves alone in `--dir=~/data`.
fn with_checked_paths(command: Command) -> Command {
    let check =
        |path: PathBuf| if needs_shell(&path.to_string_lossy()) { Err(format!("give {EXPANDED}")) } else { Ok(path) };
    let command = command.mut_args(|argument| match argument.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
        true => argument.value_parser(PathBufValueParser::new().try_map(check)),
        false => argument,
    });
    command.mut_subcommands(with_checked_paths)
}

fn read(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    let asks_for_all = arguments.iter().any(|argument| argument == "help");
    let mut command = if asks_for_all { overview::full(command()) } else { overview::short(command()) };
    let matches = command.try_get_matches_from_mut(arguments)?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

fn names_command(arguments: &[OsString]) -> bool {
    let command = Cli::command();
    arguments.iter().skip(1).any(|argument| command.find_subcommand(argument).is_some())
}

/// Parses the API's base URL and removes any trailing slash.
pub(super) fn url(text: &str) -> Result<String, String> {
    let url =
        reqwest::Url::parse(text).map_err(|error| format!("{error}; give something like http://localhost:8000"))?;
    match url.scheme() {
        "http" | "https" if url.query().is_none() && url.fragment().is_none() => {
            Ok(url.as_str().trim_end_matches('/').to_owned())
        }
        "http" | "https" => Err("a base URL has no query and no fragment".to_owned()),
        _ => Err("give something like http://localhost:8000".to_owned()),
    }
}

/// Accepts any text as a secret. It is not validated here, because clap would print it in the error message.
#[expect(clippy::unnecessary_wraps, reason = "clap asks for a result")]
pub(super) fn secret(text: &str) -> Result<Secret, String> {
    Ok(Secret(text.to_owned()))
}

/// Validates a namespace name.
pub(super) fn namespace(text: &str) -> Result<String, String> {
    if is_namespace(text) {
        Ok(text.to_owned())
    } else {
        Err("a namespace is 1 to 64 letters, digits, dots, dashes or underscores".to_owned())
    }
}

/// Parses the name of the Raft log's storage engine.
pub(super) fn store(text: &str) -> Result<StoreKind, String> {
    StoreKind::named(&text.to_ascii_lowercase()).ok_or_else(|| "give sled or redb".to_owned())
}

/// Validates a cluster name for use in certificates.
pub(super) fn trust_domain(text: &str) -> Result<String, String> {
    let is_good = |letter: u8| letter.is_ascii_lowercase() || letter.is_ascii_digit() || b".-_".contains(&letter);
    if (1..=64).contains(&text.len()) && text.bytes().all(is_good) {
        Ok(text.to_owned())
    } else {
        Err("the name is 1 to 64 lower-case letters, digits, dots, dashes or underscores".to_owned())
    }
}

/// Parses the name in a client certificate, which is also the name of its folder.
pub(super) fn client_name(text: &str) -> Result<String, String> {
    if text.starts_with('.') { Err("the name must not begin with a dot".to_owned()) } else { trust_domain(text) }
}

/// Parses `name=value`.
pub(super) fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("give name=value, such as max_items=50000".to_owned()),
    }
}

/// Parses the column separator of a CSV file.
pub(super) fn separator(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"\\t" | b"tab" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) && !byte.is_ascii_alphanumeric() => Ok(*byte),
        _ => Err("give one ASCII character that is not a letter, digit or quote, such as ':', or tab".to_owned()),
    }
}

/// Parses a node weight, or the word `default`.
pub(super) fn weight(text: &str) -> Result<Weight, String> {
    match (text, text.parse()) {
        ("default", _) => Ok(Weight(None)),
        (_, Ok(weight)) => Ok(Weight(Some(weight))),
        _ => Err("give a whole number such as 200 (100 is plain), or default".to_owned()),
    }
}

/// Parses `node=weight`.
pub(super) fn node_weight(text: &str) -> Result<(u64, Option<u32>), String> {
    let hint = || "give node=weight, such as 4=200 or 4=default".to_owned();
    let (node, given) = text.split_once('=').ok_or_else(hint)?;
    let node = node.parse().map_err(|_| hint())?;
    weight(given).map(|Weight(weight)| (node, weight)).map_err(|_| hint())
}

/// Parses a duration with units, such as `30m` or `1h30m`.
pub(super) fn period(text: &str) -> Result<Duration, String> {
    let allowed = Duration::from_secs(1)..=Duration::from_secs(365 * SECONDS_PER_DAY);
    let period = units::parse_duration(text).filter(|period| allowed.contains(period));
    period.ok_or_else(|| "give a time from 1s to 365d, such as 90s, 30m, 6h or 1d".to_owned())
}

/// Parses a number of seconds, or a duration such as `10m` or `1h30m`, into whole seconds.
pub(super) fn ttl(text: &str) -> Result<u64, String> {
    let hint = || "give seconds, such as 600, or a time such as 90s, 10m, 1h30m or 7d".to_owned();
    text.parse().ok().or_else(|| units::parse_seconds(text)).ok_or_else(hint)
}

/// Like [`ttl`], from one second to `MAX` seconds.
pub(super) fn seconds_up_to<const MAX: u64>(text: &str) -> Result<u64, String> {
    Some(ttl(text)?).filter(|seconds| (1..=MAX).contains(seconds)).ok_or_else(|| format!("give 1 to {MAX} seconds"))
}

/// Parses a refresh interval: seconds, or a duration such as `500ms`.
pub(super) fn interval(text: &str) -> Result<Duration, String> {
    match text.parse().ok().or_else(|| units::parse_duration(text).map(|time| time.as_secs_f64())) {
        Some(seconds) if (0.1..=3_600.0).contains(&seconds) => Ok(Duration::from_secs_f64(seconds)),
        _ => Err("give seconds from 0.1 to 3600, or a time such as 500ms or 1m".to_owned()),
    }
}

/// Parses the lifetime of a certificate: a number of days, or a duration in whole days such as `90d` or `52w`.
pub(super) fn days(text: &str) -> Result<u32, String> {
    let with_unit = || {
        let seconds = units::parse_seconds(text).filter(|seconds| seconds.is_multiple_of(SECONDS_PER_DAY))?;
        u32::try_from(seconds / SECONDS_PER_DAY).ok()
    };
    let days = text.parse().ok().or_else(with_unit).filter(|days| (1..=3_650).contains(days));
    days.ok_or_else(|| "give 1 to 3650 days, such as 365, 90d or 52w".to_owned())
}

/// Parses a number of bytes, or a size such as `512mb`.
pub(super) fn size(text: &str) -> Result<u64, String> {
    let hint = || "give bytes, such as 1048576, or a size such as 64kb, 512mb or 1GiB".to_owned();
    text.parse().ok().or_else(|| units::parse_size(text)).ok_or_else(hint)
}

/// Like [`size`], but limited to the possible size of one value.
pub(super) fn value_size(text: &str) -> Result<u32, String> {
    let bytes = u32::try_from(size(text)?).ok().filter(|bytes| (1..=64 << 20).contains(bytes));
    bytes.ok_or_else(|| "give a size from 1 byte to 64MiB".to_owned())
}

/// Converts the name of a strategy, backend or data type to the lower case that the API expects. The API validates it.
#[expect(clippy::unnecessary_wraps, reason = "clap asks for a result")]
pub(super) fn name(text: &str) -> Result<String, String> {
    Ok(text.to_ascii_lowercase())
}
