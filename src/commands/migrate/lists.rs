//! Reads a consistent snapshot of a large list, although clients may be changing it.
//!
//! A list is paged by index, so a push or pop at its head shifts every later page. A read-only user can neither lock
//! nor watch the key. So each page repeats the last element of the previous one, and the list is read a second time and
//! compared. The second pass stops where the first one ended, so elements that are appended meanwhile do not count as a
//! change.

use std::hash::{DefaultHasher, Hash, Hasher};

use redis::cmd;
use ringhold_model::value::Kind;

use super::{
    item::{Content, Problem},
    pages::{PAGE_MEMBERS, Pager, Size},
    throttle::Throttle,
    values::{Values, strings},
};
use crate::failure::Failure;

/// The number of attempts to read a list before it is reported as changing.
const ATTEMPTS_MAX: u32 = 3;
/// The size limits (bytes at the source, and elements) up to which a list that changed while it was paged is read again
/// with a single `LRANGE`. At these limits, that command blocks the source for some tens of milliseconds.
const AT_ONCE_BYTES_MAX: u64 = 8 << 20;
const AT_ONCE_ELEMENTS_MAX: u64 = 250_000;

/// Returns the elements that the list had at one moment.
pub(super) async fn read(
    values: &mut Values,
    name: &[u8],
    throttle: &mut Throttle,
) -> Result<Result<Content, Problem>, Failure> {
    for attempt in 0..ATTEMPTS_MAX {
        let size = match values.measure_list(name).await? {
            Ok(size) => size,
            Err(problem) => return Ok(Err(problem)),
        };
        let mut content = Content::new(Kind::Sequence, values.value_bytes_max);
        let fits_one_reply =
            size.members <= AT_ONCE_ELEMENTS_MAX && size.bytes.is_some_and(|bytes| bytes <= AT_ONCE_BYTES_MAX);
        let outcome = if size.is_small() || (attempt > 0 && fits_one_reply) {
            let reply = values.server.try_call(cmd("LRANGE").arg(name).arg(0).arg(-1)).await?;
            strings(Some(reply)).and_then(|elements| content.extend(&elements))
        } else {
            read_twice(values, name, size, throttle, &mut content).await?
        };
        if !matches!(outcome, Err(Problem::ListChanged)) {
            return Ok(outcome.map(|()| content));
        }
    }
    Ok(Err(Problem::ListChanged))
}

async fn read_twice(
    values: &mut Values,
    name: &[u8],
    size: Size,
    throttle: &mut Throttle,
    content: &mut Content,
) -> Result<Result<(), Problem>, Failure> {
    // Cap the length, so that a list that grows faster than it is read is not followed forever.
    let elements_max = size.members.saturating_mul(2).saturating_add(PAGE_MEMBERS);
    let first = match pass(values, name, (size, elements_max), throttle, |page| content.extend(page)).await? {
        Ok(first) if first.elements < elements_max => first,
        Ok(_) => return Ok(Err(Problem::ListChanged)),
        Err(problem) => return Ok(Err(problem)),
    };
    let second = pass(values, name, (size, first.elements), throttle, |_| Ok(())).await?;
    Ok(second.and_then(|second| if first == second { Ok(()) } else { Err(Problem::ListChanged) }))
}

/// The number and the digest of the elements found in one read through a list.
#[derive(PartialEq, Eq)]
struct Reading {
    elements: u64,
    digest: u64,
}

/// Passes the elements to `take`, page by page, until the list ends or `elements_max` are read.
async fn pass(
    values: &mut Values,
    name: &[u8],
    (size, elements_max): (Size, u64),
    throttle: &mut Throttle,
    mut take: impl FnMut(&[Vec<u8>]) -> Result<(), Problem>,
) -> Result<Result<Reading, Problem>, Failure> {
    let (mut pager, mut digest) = (Pager::new(Kind::Sequence, size), DefaultHasher::new());
    let (mut index, mut previous) = (0, None);
    while index < elements_max {
        let (start, end) = (index.saturating_sub(1), elements_max.min(index + pager.count));
        let reply = values.server.try_call(cmd("LRANGE").arg(name).arg(start).arg(end - 1)).await?;
        let mut page = match strings(Some(reply)) {
            Ok(page) if index == 0 || page.first() == previous.as_ref() => page,
            Ok(_) => return Ok(Err(Problem::ListChanged)),
            Err(problem) => return Ok(Err(problem)),
        };
        let new = &page[usize::from(index > 0)..];
        if let Err(problem) = take(new) {
            return Ok(Err(problem));
        }
        new.iter().for_each(|element| element.hash(&mut digest));
        pager.advance(new.len() as u64, new.iter().map(|element| element.len() as u64).sum());
        (index, previous) = (index + new.len() as u64, page.pop());
        throttle.admit(1).await;
        if index < end {
            break;
        }
    }
    Ok(Ok(Reading { elements: index, digest: digest.finish() }))
}
