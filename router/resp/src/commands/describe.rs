//! `COMMAND` and its subcommands. Clients use them to find key positions, and `redis-cli` to show hints.

use bytes::Bytes;
use ringhold_commands::{Error, Keys, Reply};
use ringhold_model::pattern::Pattern;
use ringhold_router_core::cache::Permission;

use super::table::{ALL_COMMANDS, Command, Family, Handler, Known, NO_KEYS, command, find};

/// The command table row of `COMMAND`.
pub(super) const COMMANDS: &[Command] = &[command("command", -1, Permission::Known, NO_KEYS)];

/// Runs `COMMAND` or one of its subcommands.
pub(super) fn run(args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let Some((subcommand, args)) = args.split_first() else {
        describe_each(ALL_COMMANDS.iter().map(Some), reply);
        return Ok(());
    };
    match (&subcommand.to_ascii_lowercase()[..], args) {
        (b"count", []) => reply.integer(ALL_COMMANDS.len() as i64),
        (b"list", filter) => list(filter, reply)?,
        (b"info", []) => describe_each(ALL_COMMANDS.iter().map(Some), reply),
        (b"info", names) => describe_each(names.iter().map(|name| find(name)), reply),
        (b"docs", names) => {
            let named = || names.iter().filter_map(|name| find(name)).collect();
            let wanted: Vec<&Known> = if names.is_empty() { ALL_COMMANDS.iter().collect() } else { named() };
            reply.map(wanted.len());
            for command in wanted {
                reply.bulk(command.name.as_bytes());
                reply.map(1);
                reply.bulk(b"group");
                reply.bulk(group(command).as_bytes());
            }
        }
        (b"getkeys", [name, ..]) => {
            let command = find(name).ok_or_else(|| Error::new("Invalid command specified"))?;
            let keys = keys_of(command, &args[1..])?;
            reply.array(keys.len());
            keys.into_iter().for_each(|key| reply.bulk(key));
        }
        (b"count" | b"help", _) | (b"getkeys", []) => {
            return Err(Error::arity(&format!("command|{}", String::from_utf8_lossy(subcommand).to_lowercase())));
        }
        _ => return Err(Error::unknown_subcommand("command", subcommand)),
    }
    Ok(())
}

/// Returns the keys among a command's arguments, or the error reply of `COMMAND GETKEYS`.
fn keys_of<'a>(command: &Known, args: &'a [Bytes]) -> Result<Vec<&'a Bytes>, Error> {
    let positions = command.keys();
    if positions.first == 0 && positions.count_at == 0 {
        return Err(Error::new("The command has no key arguments"));
    }
    if !command.takes(args.len() + 1) {
        return Err(Error::new("Invalid number of arguments specified for command"));
    }
    let keys: Vec<&Bytes> = positions.of(args).collect();
    let has_invalid_count = positions.count_at > 0 && Keys { first: 0, ..positions }.of(args).next().is_none();
    match command.handler {
        // A script may declare no keys.
        Handler::Router(Family::Scripts, _) => Ok(keys),
        _ if has_invalid_count => Err(Error::new("Invalid arguments specified for command")),
        _ if keys.is_empty() => Err(Error::new("The command has no key arguments")),
        _ => Ok(keys),
    }
}

/// Implements `COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN glob]`.
fn list(filter: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let mut commands: Vec<&Known> = ALL_COMMANDS.iter().collect();
    match filter {
        [] => {}
        [option, kind, value] if option.eq_ignore_ascii_case(b"filterby") => {
            let value = String::from_utf8_lossy(value).to_lowercase();
            match &kind.to_ascii_lowercase()[..] {
                b"module" => commands.clear(),
                b"aclcat" => commands.retain(|known| is_in_category(known, &value)),
                b"pattern" => {
                    let pattern = Pattern::parse(&value).ok();
                    commands.retain(|known| pattern.as_ref().is_some_and(|pattern| pattern.matches(known.name)));
                }
                _ => return Err(Error::SYNTAX),
            }
        }
        _ => return Err(Error::SYNTAX),
    }
    reply.array(commands.len());
    commands.iter().for_each(|known| reply.bulk(known.name.as_bytes()));
    Ok(())
}

/// Returns whether a command is in a Redis ACL category. Only `read`, `write` and the categories of data types and
/// command groups are supported.
fn is_in_category(known: &Known, category: &str) -> bool {
    let is_data = known.spec().is_some() || group(known) == "generic";
    match category {
        "read" => is_data && !known.is_write(),
        "write" => is_data && known.is_write(),
        "keyspace" => group(known) == "generic",
        "sortedset" => group(known) == "sorted-set",
        "transaction" => group(known) == "transactions",
        _ => group(known) == category,
    }
}

fn describe_each(commands: impl ExactSizeIterator<Item = Option<&'static Known>>, reply: &mut Reply) {
    reply.array(commands.len());
    for found in commands {
        let Some(command) = found else {
            reply.null();
            continue;
        };
        let Keys { first, last, step, count_at } = command.keys();
        let kind = if command.is_write() { "write" } else { "readonly" };
        reply.array(10);
        reply.bulk(command.name.as_bytes());
        reply.integer(command.arity.into());
        reply.set(1 + usize::from(count_at > 0));
        reply.status(kind);
        if count_at > 0 {
            reply.status("movablekeys");
        }
        [first, last, if first == 0 { 0 } else { step }].into_iter().for_each(|place| reply.integer(place.into()));
        reply.set(1);
        reply.status(&format!("@{}", group(command)));
        // The tips, key specifications and subcommands are left empty.
        (0..3).for_each(|_| reply.array(0));
    }
}

fn group(known: &Known) -> &'static str {
    match known.handler {
        Handler::Data(spec) => spec.group(),
        Handler::Router(Family::Client | Family::Connection, _) => "connection",
        Handler::Router(Family::Describe | Family::Server, _) => "server",
        Handler::Router(Family::PubSub, _) => "pubsub",
        Handler::Router(Family::Keyspace, _) => "generic",
        Handler::Router(Family::Scripts, _) => "scripting",
        Handler::Router(Family::Loads, _) => "string",
        Handler::Router(Family::Transactions, _) => "transactions",
    }
}
