//! Many items in one call.
//!
//! Items are independent: one that does not validate or cannot be stored fails alone. Results keep the request's order;
//! nodes see at most one frame each.

use ringhold_model::{config::Backend, wire::Action};

use super::{
    asked::Asked,
    claims::loader,
    core::{Core, shown, wall_ms},
    points::reads,
    respond::Reply,
};
use crate::{
    cache::{Access, Call, Caller, Operation, Operations, Outcome, Reads, Subject},
    rest::{
        self, ApiError, CallKind,
        batch::{KeyItem, SetItem},
        render::{Loader, Results, Stored},
        set::ItemFault,
    },
};

/// Stores a list of items.
pub(super) async fn set_batch(core: &Core, caller: &Caller, asked: Asked<'_>) -> Result<Reply, ApiError> {
    rest::set::ITEM.check_query(asked.query)?;
    let body = core.declared_body(&asked.said.body, asked.body).await?;
    let mut items = rest::batch::parse_set(&body, &core.options().limits)?;
    for set in items.iter_mut().flatten() {
        core.settle_ttl(set).await?;
    }
    store(core, caller, asked.said.namespace()?, &items).await
}

/// Stores items in the namespace of this name, and tells what became of each.
pub(super) async fn store(
    core: &Core,
    caller: &Caller,
    namespace: &str,
    items: &[SetItem<'_>],
) -> Result<Reply, ApiError> {
    let (mut told, mut default) = (Told::new(items), None);
    let mut tell = |at: usize, outcome: Outcome<'_>| {
        let Some(set) = told.item(at) else { return };
        if let Outcome::Stored { version, ttl_ms, strategy, copies } = outcome {
            let backend = set.backend.unwrap_or_else(|| *default.get_or_insert_with(|| core.backend_now(None)));
            let stored = Stored { size: set.value.len() as u64, ttl_ms, backend, strategy, version, copies };
            told.results.stored(&set.key, &stored);
        } else {
            told.results.failed(Some(&set.key), &core.unexpected(Some(outcome), CallKind::Write));
        }
    };
    let call = Call { caller, namespace, reads: Reads::Fresh, deadline: core.deadline() };
    let coverage = core.told(core.cache.run(call, &items, &mut tell).await, CallKind::Write)?;
    let coverage = shown(&coverage);
    Ok(Reply::covered(coverage, told.finish().into_writes(&coverage)))
}

/// Reads a list of keys.
pub(super) async fn get_batch(core: &Core, caller: &Caller, asked: Asked<'_>) -> Result<Reply, ApiError> {
    let deadline = asked.deadline(core);
    let query = core.read_query(asked.query).await?;
    let body = core.declared_body(&asked.said.body, asked.body).await?;
    let keys = rest::batch::parse_get(&body, &core.options().limits)?;
    let (mut told, mut place_and_time) = (Told::new(&keys), None);
    let mut tell = |at: usize, outcome: Outcome<'_>, loader: Loader| {
        let Some(key) = told.item(at) else { return };
        match outcome {
            Outcome::Hit(item) => {
                let at = *place_and_time.get_or_insert_with(|| (core.backend_now(query.backend), wall_ms()));
                told.results.hit(key, &item, at, loader);
            }
            Outcome::Miss => told.results.miss(key, loader),
            outcome => told.results.failed(Some(key), &core.unexpected(Some(outcome), CallKind::Read)),
        }
    };
    let namespace = asked.said.namespace()?;
    let call = Call { caller, namespace, reads: reads(query.consistency), deadline };
    let ops = Keys { keys: &keys, backend: query.backend, action: query.action() };
    let done = match core.loading(call, &query)? {
        None => core.cache.run(call, &ops, &mut |at, outcome| tell(at, outcome, Loader::Anybody)).await,
        Some(loading) => {
            let mut tell = |at: usize, outcome: Outcome<'_>, token| tell(at, outcome, loader(token));
            Box::pin(core.cache.read_or_claim(call, &ops, loading, &mut tell)).await
        }
    };
    let coverage = shown(&core.told(done, CallKind::Read)?);
    Ok(Reply::covered(coverage, told.finish().into_reads(&coverage)))
}

/// Removes a list of keys.
pub(super) async fn delete_batch(core: &Core, caller: &Caller, asked: Asked<'_>) -> Result<Reply, ApiError> {
    let deadline = asked.deadline(core);
    let backend = rest::query::backend_of(asked.query, &rest::query::DELETE)?.backend;
    let body = core.declared_body(&asked.said.body, asked.body).await?;
    let keys = rest::batch::parse_get(&body, &core.options().limits)?;
    let mut told = Told::new(&keys);
    let mut tell = |at: usize, outcome: Outcome<'_>| {
        let Some(key) = told.item(at) else { return };
        match outcome {
            Outcome::Deleted { found } => told.results.deleted(key, found),
            outcome => told.results.failed(Some(key), &core.unexpected(Some(outcome), CallKind::Write)),
        }
    };
    let call = Call { caller, namespace: asked.said.namespace()?, reads: Reads::Fresh, deadline };
    let ops = Keys { keys: &keys, backend, action: Action::Delete { n: 0, when: Vec::new() } };
    let coverage = shown(&core.told(core.cache.run(call, &ops, &mut tell).await, CallKind::Write)?);
    Ok(Reply::covered(coverage, told.finish().into_deletes(&coverage)))
}

/// The answer to a batch, on its way: in the order of the items, with the faults of those that are none.
struct Told<'b, T> {
    items: &'b [Result<T, ItemFault<'b>>],
    next: usize,
    results: Results,
}

impl<'b, T: AsRef<str>> Told<'b, T> {
    fn new(items: &'b [Result<T, ItemFault<'b>>]) -> Self {
        Self { items, next: 0, results: Results::new(items.len()) }
    }

    /// The item whose result comes next.
    fn item(&mut self, at: usize) -> Option<&'b T> {
        if self.next == 0 {
            // The body has left the processor's caches while the nodes worked. In one loop the waits for its keys overlap.
            let ends = self.items.iter().flatten().filter_map(|item| item.as_ref().as_bytes().last());
            std::hint::black_box(ends.fold(0, |all, byte| all ^ byte));
        }
        self.pass(at);
        self.next = at + 1;
        self.items[at].as_ref().ok()
    }

    fn pass(&mut self, until: usize) {
        for fault in self.items[self.next..until].iter().filter_map(|item| item.as_ref().err()) {
            self.results.failed(fault.key.as_deref(), &fault.error);
        }
    }

    fn finish(mut self) -> Results {
        self.pass(self.items.len());
        self.results
    }
}

impl Operation for SetItem<'_> {
    fn subject(&self) -> Option<Subject<'_>> {
        let set = self.as_ref().ok()?;
        Some(Subject { key: &set.key, backend: set.backend, access: Access::Store })
    }

    fn action(&self) -> Option<Action<'_>> {
        self.as_ref().ok().map(|set| Action::Set { n: 0, record: set.record() })
    }
}

/// Keys with which the same is to be done.
struct Keys<'k> {
    keys: &'k [KeyItem<'k>],
    backend: Option<Backend>,
    action: Action<'static>,
}

impl Operations for Keys<'_> {
    fn places(&self) -> usize {
        self.keys.len()
    }

    fn subject(&self, at: usize) -> Option<Subject<'_>> {
        self.keys[at].as_ref().ok().map(|key| Subject { key, backend: self.backend, access: Access::of(&self.action) })
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        self.keys[at].is_ok().then(|| self.action.clone())
    }
}
