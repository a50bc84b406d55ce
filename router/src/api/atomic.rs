//! Calls that look at an item and change it in one step.
//!
//! Each is one operation at the owner of its key: nothing comes between the look and the change. Conditions in the headers
//! hold for them as for set.

use ringhold_model::wire::Action;

use super::{
    asked::Asked,
    core::Core,
    points::{ANSWER_BYTES, ITEM_BYTES, path_key},
    respond::Reply,
};
use crate::{
    cache::{Caller, One, Outcome},
    rest::{self, ApiError, render},
};

const INCR_PATH: &str = "/api/cache/incr/";
const GETSET_PATH: &str = "/api/cache/getset/";
const TOUCH_PATH: &str = "/api/cache/touch/";

pub(super) async fn incr(core: &Core, caller: &Caller, asked: Asked<'_>) -> Result<Reply, ApiError> {
    let deadline = asked.deadline(core);
    rest::atomic::INCR.check_query(asked.query)?;
    let key = path_key(core, caller, asked.path, INCR_PATH)?;
    let body = core.declared_body(&asked.said.body, asked.body).await?;
    let incr = rest::atomic::incr(&body, &core.options().limits)?;
    let action = Action::Increment { n: 0, by: incr.by, initial: incr.initial, record: incr.record() };
    let answer = |outcome: Outcome<'_>, _| {
        let Outcome::Counted { value, version, ttl_ms, copies } = outcome else { return None };
        let counted = render::Counted { value, version, copies, ttl_ms };
        Some(Reply::tagged(version, ANSWER_BYTES + key.len(), |out| render::counted(out, &key, &counted)))
    };
    core.write((caller, asked.said, deadline), One { key: &key, backend: incr.backend, action }, answer).await
}

pub(super) async fn getset(core: &Core, caller: &Caller, asked: Asked<'_>) -> Result<Reply, ApiError> {
    let deadline = asked.deadline(core);
    rest::set::ITEM.check_query(asked.query)?;
    let key = path_key(core, caller, asked.path, GETSET_PATH)?;
    let body = core.declared_body(&asked.said.body, asked.body).await?;
    let mut set = rest::set::parse_keyed(&body, key, &core.options().limits)?;
    core.settle_ttl(&mut set).await?;
    let action = Action::Swap { n: 0, record: set.record() };
    let answer = |outcome: Outcome<'_>, backend| {
        let Outcome::Swapped { version, ttl_ms, strategy, copies, previous } = outcome else { return None };
        let stored = render::Stored { size: set.value.len() as u64, ttl_ms, backend, strategy, version, copies };
        let bytes = |item: &ringhold_model::wire::ItemRef<'_>| {
            ITEM_BYTES + item.value.len() + item.metadata.map_or(0, <[u8]>::len)
        };
        let bytes = ANSWER_BYTES + 2 * set.key.len() + previous.as_deref().map_or(0, bytes);
        Some(Reply::tagged(version, bytes, |out| render::swapped(out, &set.key, &stored, previous.as_deref())))
    };
    core.write((caller, asked.said, deadline), One { key: &set.key, backend: set.backend, action }, answer).await
}

pub(super) async fn touch(core: &Core, caller: &Caller, asked: Asked<'_>) -> Result<Reply, ApiError> {
    let deadline = asked.deadline(core);
    rest::atomic::TOUCH.check_query(asked.query)?;
    let key = path_key(core, caller, asked.path, TOUCH_PATH)?;
    let body = core.declared_body(&asked.said.body, asked.body).await?;
    let touch = rest::atomic::touch(&body, &core.options().limits)?;
    let action = Action::Touch { n: 0, ttl: touch.ttl, when: Vec::new() };
    let answer = |outcome: Outcome<'_>, _| match outcome {
        Outcome::Touched { version, ttl_ms } => {
            let bytes = ANSWER_BYTES + key.len();
            Some(Reply::tagged(version, bytes, |out| render::touched(out, &key, version, ttl_ms)))
        }
        Outcome::Miss => Some(Reply::json(ANSWER_BYTES, |out| render::miss(out, &key, render::Loader::Anybody))),
        _ => None,
    };
    core.write((caller, asked.said, deadline), One { key: &key, backend: touch.backend, action }, answer).await
}
