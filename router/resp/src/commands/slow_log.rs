//! `SLOWLOG`, and its two settings in `CONFIG`.

use bytes::Bytes;
use ringhold_commands::{Error, Reply, number};
use ringhold_model::key::key_bytes;
use ringhold_router_core::usage::{SlowEntry, SlowLogPatch};

use crate::context::Context;

const SLOWER_THAN: &str = "slowlog-log-slower-than";
const MAX_LEN: &str = "slowlog-max-len";
/// The number of entries that `SLOWLOG GET` returns by default.
const COUNT_DEFAULT: usize = 10;

/// Runs a subcommand of `SLOWLOG`. `given` is its name as the client wrote it.
pub(super) async fn run(
    cx: &Context<'_>,
    (subcommand, args): (&str, &[Bytes]),
    given: &[u8],
    reply: &mut Reply,
) -> Result<(), Error> {
    let (routers, caller) = (cx.routers(), &cx.session.caller);
    match (subcommand, args) {
        ("get", [] | [_]) => {
            let count = match args.first().map(|count| number::whole(count)) {
                None => COUNT_DEFAULT,
                Some(Some(count @ -1..)) => usize::try_from(count).unwrap_or(usize::MAX),
                Some(_) => return Err(Error::new("count should be greater than or equal to -1")),
            };
            let entries = routers.slow_log(caller, cx.deadline).await.value;
            reply.array(entries.len().min(count));
            entries
                .iter()
                .take(count)
                .for_each(|(_, entry)| write_entry(entry, cx.front.shared.admission.is_on, reply));
        }
        ("len", []) => reply.integer(routers.slow_log(caller, cx.deadline).await.value.len() as i64),
        ("reset", []) => {
            routers.reset_slow_log(caller, cx.deadline).await;
            reply.ok();
        }
        ("get" | "len" | "reset", _) => return Err(Error::arity(&format!("slowlog|{subcommand}"))),
        _ => return Err(Error::unknown_subcommand("slowlog", given)),
    }
    Ok(())
}

/// Writes an entry in Redis' format. A client without a name is named after its credential.
fn write_entry(entry: &SlowEntry, has_credentials: bool, reply: &mut Reply) {
    reply.array(6);
    for number in [entry.at_us, entry.at_us / 1_000_000, entry.duration_us] {
        reply.integer(number as i64);
    }
    reply.array(1 + entry.key.iter().len());
    reply.bulk(entry.command.as_bytes());
    entry.key.iter().for_each(|key| reply.bulk(&key_bytes(key)));
    reply.bulk(entry.address.to_string().as_bytes());
    reply.bulk(
        if entry.client_name.is_empty() && has_credentials { &entry.caller } else { &entry.client_name }.as_bytes(),
    );
}

/// Returns the names and values of the slow log's settings.
pub(super) fn settings(cx: &Context<'_>) -> [(&'static str, String); 2] {
    let settings = cx.routers().slow_log_settings(&cx.session.caller);
    [(SLOWER_THAN, settings.slower_than_us.to_string()), (MAX_LEN, settings.entries_max.to_string())]
}

/// Returns whether a setting belongs to the slow log.
pub(super) fn has_setting(name: &str) -> bool {
    [SLOWER_THAN, MAX_LEN].iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Changes one of the slow log's settings on all routers.
pub(super) async fn configure(cx: &Context<'_>, name: &str, value: &[u8]) -> Result<(), Error> {
    let patch = match number::whole(value) {
        Some(micros @ -1..) if name.eq_ignore_ascii_case(SLOWER_THAN) => {
            SlowLogPatch { slower_than_us: Some(micros), ..SlowLogPatch::default() }
        }
        Some(count @ 0..) => SlowLogPatch { entries_max: Some(count as u64), ..SlowLogPatch::default() },
        _ => {
            return Err(Error::new(format!(
                "CONFIG SET failed (possibly related to argument '{name}') - argument is not an integer or is out of range"
            )));
        }
    };
    cx.routers().configure_slow_log(&cx.session.caller, patch, cx.deadline).await;
    Ok(())
}
