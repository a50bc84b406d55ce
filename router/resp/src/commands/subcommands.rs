//! The subcommands of container commands such as `CLIENT`: their `HELP`, and the check before one is queued in a transaction.

use bytes::Bytes;
use ringhold_commands::{Error, Reply};

/// A subcommand's usage text and arity. The text starts with the subcommand's name. The arity counts the parent command
/// too, and is a minimum if it is negative.
type Subcommand = (&'static str, i16);

const HELP: Subcommand = ("HELP", 2);

#[rustfmt::skip]
const CONTAINERS: [(&str, &[Subcommand]); 10] = [
    ("acl", &[("WHOAMI", 2)]),
    ("client", &[
        ("CACHING YES|NO", 3), ("GETNAME", 2), ("GETREDIR", 2), ("ID", 2), ("INFO", 2),
        ("KILL <address> | [ID <id>] [ADDR <address>] [USER <user>] [TYPE <type>] [MAXAGE <seconds>] [SKIPME YES|NO]", -3),
        ("LIST [TYPE <type> | ID <id> ...]", -2), ("NO-EVICT ON|OFF", 3),
        ("NO-TOUCH ON|OFF", 3), ("REPLY ON", 3), ("SETINFO LIB-NAME|LIB-VER <value>", 4), ("SETNAME <name>", 3),
        ("TRACKING ON|OFF [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]", -3), ("TRACKINGINFO", 2),
    ]),
    ("command", &[
        ("COUNT", 2), ("DOCS [<command> ...]", -2), ("GETKEYS <command> [<arg> ...]", -3), ("INFO [<command> ...]", -2),
        ("LIST [FILTERBY MODULE|ACLCAT|PATTERN <value>]", -2),
    ]),
    ("config", &[("GET <pattern> ...", -3), ("RESETSTAT", 2), ("REWRITE", 2), ("SET <name> <value> ...", -4)]),
    ("latency", &[("HISTOGRAM [<command> ...]", -2), ("HISTORY <event>", 3), ("LATEST", 2), ("RESET [<event> ...]", -2)]),
    ("memory", &[("USAGE <key>", -3)]),
    ("object", &[("ENCODING <key>", 3), ("FREQ <key>", 3), ("IDLETIME <key>", 3), ("REFCOUNT <key>", 3)]),
    ("pubsub", &[("CHANNELS [<pattern>]", -2), ("NUMPAT", 2), ("NUMSUB [<channel> ...]", -2), ("SHARDCHANNELS [<pattern>]", -2)]),
    ("script", &[("EXISTS <sha1> ...", -3), ("FLUSH [ASYNC|SYNC]", -2), ("KILL", 2), ("LOAD <script>", 3)]),
    ("slowlog", &[("GET [<count>]", -2), ("LEN", 2), ("RESET", 2)]),
];

fn subcommands(command: &str) -> Option<impl Iterator<Item = &'static Subcommand> + Clone + use<>> {
    CONTAINERS.iter().find(|(name, _)| *name == command).map(|(_, own)| own.iter().chain(&[HELP]))
}

/// Returns whether a container command has a subcommand of this name.
pub(super) fn exists(command: &str, name: &str) -> bool {
    let is_named = |(usage, _): &Subcommand| usage.split(' ').next().is_some_and(|own| own.eq_ignore_ascii_case(name));
    subcommands(command).is_some_and(|mut known| known.any(is_named))
}

/// Rejects an unknown subcommand or a wrong number of arguments. `args` excludes the container's name.
pub(super) fn check(command: &str, args: &[Bytes]) -> Result<(), Error> {
    let (Some(known), Some(given)) = (subcommands(command), args.first()) else { return Ok(()) };
    let mut named = known.map(|(usage, arity)| (usage.split(' ').next().unwrap_or_default(), *arity));
    let found = named.find(|(name, _)| given.eq_ignore_ascii_case(name.as_bytes()));
    let (name, arity) = found.ok_or_else(|| Error::unknown_subcommand(command, given))?;
    let (count, wanted) = (args.len() + 1, usize::from(arity.unsigned_abs()));
    match count == wanted || (arity < 0 && count > wanted) {
        true => Ok(()),
        false => Err(Error::arity(&format!("{command}|{}", name.to_lowercase()))),
    }
}

/// Replies to the `HELP` subcommand of a container command. Returns false, and appends nothing, for any other request.
pub(super) fn help(command: &str, args: &[Bytes], reply: &mut Reply) -> bool {
    let is_help = matches!(args, [only] if only.eq_ignore_ascii_case(b"help"));
    let Some(known) = is_help.then(|| subcommands(command)).flatten() else { return false };
    reply.array(1 + known.clone().count());
    reply.status(&format!("{} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", command.to_uppercase()));
    known.for_each(|(usage, _)| reply.status(usage));
    true
}
