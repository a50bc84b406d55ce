//! Every command that there is, by families; each has a file with its table and what its commands do.
//!
//! Before a command runs, its number of arguments was checked, and whether the caller may do such things in this namespace. What is one
//! operation on one key is a [`Single`]; all others do as they like.

mod bitfield;
mod bits;
mod client;
mod connection;
mod counters;
mod describe;
mod expiry;
mod hashes;
mod info;
mod keys;
mod keyspace;
mod loads;
mod many;
mod members;
mod pubsub;
mod ranges;
mod scripts;
mod server;
mod sets;
mod single;
mod sorted;
mod strings;
mod table;
mod transactions;

use bytes::Bytes;
pub(super) use pubsub::may_follow_subscribe;
pub(super) use single::Single;
pub(super) use table::{Family, Known, find};
pub(super) use transactions::{end_refused, queue, stays_outside};

use super::{context::Context, refusal::Refusal, reply::Reply};

/// The names of all, in the order of their numbers.
pub(crate) fn command_names() -> Vec<&'static str> {
    table::ALL_COMMANDS.iter().map(|known| known.command.name).collect()
}

/// The command as one operation. `None`: it is more than that.
pub(super) fn single<'r>((family, name): (Family, &str), args: &'r [Bytes]) -> Result<Option<Single<'r>>, Refusal> {
    match family {
        Family::Counters => counters::single(name, args),
        Family::Expiry => expiry::single(name, args),
        Family::Hashes => hashes::single(name, args),
        Family::Keys => keys::single(name, args),
        Family::Loads => loads::single(name, args),
        Family::Many => many::single(name, args),
        Family::Sets => sets::single(name, args),
        Family::Sorted => sorted::single(name, args),
        Family::Strings => strings::single(name, args),
        _ => Ok(None),
    }
}

/// Does a command that is no [`Single`], with the arguments after its name.
pub(super) async fn run(
    cx: &mut Context<'_>,
    (family, name): (Family, &str),
    args: &[Bytes],
    reply: &mut Reply,
) -> Result<(), Refusal> {
    match family {
        Family::Bitfield => bitfield::run(cx, name, args, reply).await,
        Family::Bits => bits::run(cx, name, args, reply).await,
        Family::Client => client::run(cx, args, reply),
        Family::Connection => connection::run(cx, name, args, reply).await,
        Family::Counters => counters::run(cx, name, args, reply).await,
        Family::Describe => describe::run(args, reply),
        Family::PubSub => pubsub::run(cx, name, args, reply).await,
        Family::Expiry => expiry::run(cx, name, args, reply).await,
        Family::Hashes => hashes::run(cx, name, args, reply).await,
        Family::Keys => keys::run(cx, name, args, reply).await,
        Family::Keyspace => keyspace::run(cx, name, args, reply).await,
        Family::Loads => loads::run(cx, name, args, reply).await,
        Family::Many => many::run(cx, name, args, reply).await,
        Family::Ranges => ranges::run(cx, name, args, reply).await,
        Family::Scripts => scripts::run(cx, name, args, reply).await,
        Family::Server => server::run(cx, name, args, reply).await,
        Family::Sets => sets::run(cx, name, args, reply).await,
        Family::Sorted => sorted::run(cx, name, args, reply).await,
        Family::Strings => strings::run(cx, name, args, reply).await,
        Family::Transactions => transactions::run(cx, name, args, reply).await,
    }
}
