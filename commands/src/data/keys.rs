//! Commands on keys of any type: inspecting, copying and renaming them.

use ringhold_model::value::Kind;

use super::prelude::*;
use crate::{Prefetch, type_name};

pub(super) const COMMANDS: &[CommandSpec] = &[
    command("copy", -3, ReadWrite, Keys::PAIR, copy),
    command("object", -2, Read, Keys::fixed(2, 2, 1), object).without_access(),
    command("rename", 3, ReadWrite, Keys::PAIR, rename).moving_data(),
    command("renamenx", 3, ReadWrite, Keys::PAIR, renamenx).moving_data(),
    command("type", 2, Read, Keys::FIRST, key_type).without_access(),
];

/// The maximum length of a string that Redis stores with the encoding `embstr`, in bytes.
const EMBEDDED_BYTES_MAX: usize = 44;
const NO_SUCH_KEY: Error = Error::of("ERR no such key");

fn key_type(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    reply.status(cx.keyspace.meta(args[0])?.map_or("none", |meta| type_name(meta.kind)));
    Ok(())
}

/// The options of `COPY`.
#[derive(Default)]
struct CopyOptions {
    database: Option<i64>,
    replace: bool,
}

impl CopyOptions {
    fn parse(options: &Args<'_>) -> Result<Self, Error> {
        let (mut parsed, mut options) = (Self::default(), options.iter());
        while let Some(option) = options.next() {
            if is(option, "replace") {
                parsed.replace = true;
            } else if is(option, "db") {
                parsed.database = Some(number::integer(options.next().ok_or(Error::SYNTAX)?)?);
            } else {
                return Err(Error::SYNTAX);
            }
        }
        Ok(parsed)
    }
}

/// Returns the database that the `DB` option of `COPY` names, or `None` if there is no such option or the options are
/// invalid.
pub fn copy_database(args: &Args<'_>) -> Option<i64> {
    CopyOptions::parse(args.get(2..)?).ok()?.database
}

fn copy(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let options = CopyOptions::parse(&args[2..])?;
    reply.integer(cx.keyspace.copy(args[0], args[1], options.database, options.replace)?.into());
    Ok(())
}

fn rename(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (from, to) = (args[0], args[1]);
    if from == to {
        cx.keyspace.meta(from)?.ok_or(NO_SUCH_KEY)?;
    } else if cx.keyspace.copy(from, to, None, true)? {
        cx.keyspace.remove(from)?;
    } else {
        return Err(NO_SUCH_KEY);
    }
    reply.ok();
    Ok(())
}

fn renamenx(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (from, to) = (args[0], args[1]);
    cx.keyspace.prefetch(args, Prefetch::Meta)?;
    cx.keyspace.meta(from)?.ok_or(NO_SUCH_KEY)?;
    let is_copied = from != to && cx.keyspace.copy(from, to, None, false)?;
    if is_copied {
        cx.keyspace.remove(from)?;
    }
    reply.integer(is_copied.into());
    Ok(())
}

fn object(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    const HELP: [&str; 5] = [
        "OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "ENCODING <key>",
        "FREQ <key>",
        "IDLETIME <key>",
        "REFCOUNT <key>",
    ];
    let subcommand = args[0].to_ascii_lowercase();
    let key = match (subcommand.as_slice(), &args[1..]) {
        (b"help", []) => {
            reply.array(HELP.len());
            HELP.iter().for_each(|line| reply.status(line));
            return Ok(());
        }
        (b"encoding" | b"freq" | b"idletime" | b"refcount", [key]) => key,
        (b"help" | b"encoding" | b"freq" | b"idletime" | b"refcount", _) => {
            return Err(Error::arity(&format!("object|{}", String::from_utf8_lossy(&subcommand))));
        }
        _ => return Err(Error::unknown_subcommand("object", args[0])),
    };
    match (cx.keyspace.meta(key)?, subcommand.as_slice()) {
        (None, _) => reply.null(),
        (Some(meta), b"encoding") => reply.bulk(encoding(cx, key, meta.kind)?.as_bytes()),
        (Some(meta), b"freq") => reply.integer(meta.access_count.min(255) as i64),
        (Some(meta), b"idletime") => reply.integer((meta.now_ms.saturating_sub(meta.accessed_at_ms) / 1_000) as i64),
        (Some(_), _) => reply.integer(1),
    }
    Ok(())
}

/// Returns the reply of `OBJECT ENCODING`, which approximates the encoding that Redis would use.
fn encoding(cx: &mut Context<'_>, key: &[u8], kind: Kind) -> Result<&'static str, Error> {
    if kind.is_structure() {
        return Ok(if kind == Kind::Sequence { "quicklist" } else { "hashtable" });
    }
    Ok(match super::ranges::string(cx, key)? {
        bytes if bytes.len() > EMBEDDED_BYTES_MAX => "raw",
        bytes if number::whole(&bytes).is_some() => "int",
        _ => "embstr",
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcript::play;

    #[test]
    fn keys_are_copied_and_renamed_with_their_ttl() {
        let mut session = play(
            "
            RENAME a b => -ERR no such key
            RENAME a a => -ERR no such key
            RENAMENX a b => -ERR no such key
            COPY a b => 0
            HSET a f v => 1
            EXPIRE a 10 => 1
            SET b 1 => OK
            COPY a b => 0
            COPY a a => -ERR source and destination objects are the same
            COPY a b DB 99 => -ERR DB index is out of range
            COPY a b DB => -ERR syntax error
            COPY a a DB 1 => 1
            RENAMENX a b => 0
            RENAMENX a a => 0
            RENAME a a => OK
            COPY b c REPLACE => 1
            RENAME a b => OK
            RENAMENX b d => 1
            TYPE d => hash
            TYPE c => string
            TYPE b => none
            TTL d => 10
        ",
        );
        session.keyspace.database = 1;
        session.play("HGET a f => 'v'");
        assert_eq!(copy_database(&[b"db", b"1", b"replace", b"DB", b"2"]), Some(2));
        assert_eq!(copy_database(&[b"db", b"1"]), None);
    }

    #[test]
    fn objects_are_described() {
        play(
            "
            MSET n 12 t text => OK
            OBJECT ENCODING n => 'int'
            OBJECT ENCODING t => 'embstr'
            OBJECT ENCODING none => nil
            OBJECT REFCOUNT t => 1
            OBJECT IDLETIME t => 0
            OBJECT FREQ => -ERR wrong number of arguments for 'object|freq' command
            OBJECT SIZE t => -ERR unknown subcommand 'SIZE'
        ",
        );
    }
}
