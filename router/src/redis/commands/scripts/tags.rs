//! Items that are removed together: by a pattern, or by a list of what carries a tag.

use bytes::Bytes;
use ringhold_model::value::Kind;

use super::Given;
use crate::{
    cache::{Item, Need, Reach, Scope},
    redis::{
        change::Change,
        commands::{keyspace, many, strings::text},
        context::Context,
        members::Edits,
        refusal::Refusal,
        reply::Reply,
    },
};

/// Most items that go in one step.
const PAGE_MEMBERS: usize = 5_000;

/// What is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// All keys that match `KEYS[1]` go; answers how many.
    ClearKeys,
    /// All keys that match `ARGV[1]` go; answers 1.
    ClearArg,
    /// All keys that begin with `lock:` go; answers how many.
    ClearLocks,
    /// The keys go, and their names without `ARGV[1]` go from the sorted sets that the other arguments name.
    Flush,
    /// What the set `KEYS[1]` names goes, each name behind `ARGV[1]`, and so does the set. Answers that nothing is left.
    Empty,
    /// `KEYS[1]` goes; answers the part of its value that names its tags.
    Take,
}

/// Does it.
pub(super) async fn run(cx: &mut Context<'_>, step: Step, given: Given<'_>, reply: &mut Reply) -> Result<(), Refusal> {
    match step {
        Step::ClearKeys => reply.integer(clear(cx, given.key(1)?).await?),
        Step::ClearArg => {
            clear(cx, given.arg(1)?).await?;
            reply.integer(1);
        }
        Step::ClearLocks => reply.integer(clear(cx, b"lock:*").await?),
        Step::Flush => {
            many::delete(cx, given.keys.iter().map(AsRef::as_ref).collect()).await?;
            let prefix = given.arg(1)?;
            let bare = |key: &Bytes| if key.starts_with(prefix) { key.slice(prefix.len()..) } else { key.clone() };
            let edits = Edits { remove: given.keys.iter().map(bare).collect(), ..Edits::default() };
            for tag in &given.args[1..] {
                cx.edit((tag, Kind::SortedSet), &edits, None).await?;
            }
            reply.null();
        }
        Step::Empty => {
            empty(cx, given).await?;
            reply.array(2);
            reply.bulk(b"0");
            reply.array(0);
        }
        Step::Take => {
            let value = cx.change(given.key(1)?, |item: Option<&Item>| Ok((Change::Removal, text(item)?))).await?;
            reply.bulk(value.as_deref().map_or(&[], tags_in));
        }
    }
    Ok(())
}

/// Items that get the tag meanwhile go, too, or stay with it.
async fn empty(cx: &mut Context<'_>, given: Given<'_>) -> Result<(), Refusal> {
    let (tag, prefix) = (given.key(1)?, given.arg(1)?);
    loop {
        let (members, _) = cx.member_page(tag, Kind::Set, (0, PAGE_MEMBERS)).await?;
        if members.is_empty() {
            return Ok(());
        }
        let keys: Vec<Vec<u8>> = members.iter().map(|member| [&prefix[..], &member.name].concat()).collect();
        many::delete(cx, keys.iter().map(AsRef::as_ref).collect()).await?;
        let remove = members.into_iter().map(|member| member.name).collect();
        cx.edit((tag, Kind::Set), &Edits { remove, ..Edits::default() }, None).await?;
    }
}

/// Removes all keys that match a glob, and answers how many there were.
pub(super) async fn clear(cx: &mut Context<'_>, glob: &[u8]) -> Result<i64, Refusal> {
    let need = Need::Granted(Scope::Write, Reach::Namespace);
    cx.session.caller.check(need, Some(cx.session.namespace()))?;
    let (count, is_done) = keyspace::invalidate(cx, glob).await?;
    if is_done {
        return Ok(count);
    }
    let keys = keyspace::all(cx, glob).await?;
    Ok(count + many::delete(cx, keys.iter().map(AsRef::as_ref).collect()).await?)
}

/// Symfony's cache writes tags before the value, behind a head of 13 bytes which ends with their length.
fn tags_in(value: &[u8]) -> &[u8] {
    match value {
        [0x9d, _, _, _, _, 0, _, _, _, 0x5f, high, middle, low, rest @ ..] if !rest.is_empty() => {
            let length = usize::from(*low) | usize::from(*middle) << 8 | usize::from(*high) << 16;
            &rest[..length.min(rest.len())]
        }
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_are_cut_out_of_their_frame() {
        let value = [&b"\x9d1234\x00123\x5f\0\0\x04"[..], b"tagsvalue"].concat();
        assert_eq!(tags_in(&value), b"tags");
        assert_eq!(tags_in(&value[..15]), b"ta");
        assert_eq!(
            (tags_in(&value[..13]), tags_in(b"value that is longer"), tags_in(b"")),
            (&[][..], &[][..], &[][..])
        );
    }
}
