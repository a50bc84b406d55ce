//! `get-batch`, `set-batch` and `delete-batch`.
//!
//! Items are independent: one that is invalid or cannot be stored fails alone. Results keep the order of the request,
//! and each node receives at most one frame.

pub mod request;
pub(crate) mod response;
pub(super) mod route;
pub(super) mod schemas;

use ringhold_model::{config::Backend, wire::Action};
use ringhold_router_core::cache::{
    Access, Call, Caller, Operation, Operations, Outcome, Reads, Request, Subject, wall_ms,
};

use self::{
    request::{KeyItem, SetItem},
    response::Results,
};
use super::{
    get::{
        claim::loader,
        response::{Loader, read_at_ms},
    },
    items::reads,
    set::{
        self,
        request::{ItemFault, SetRequest},
        response::Stored,
    },
};
use crate::{
    context::{
        item_request::ItemRequest,
        operations,
        state::{ApiState, coverage_counts},
    },
    coverage::Coverage,
    error::{ApiError, CallKind},
    parse::{self, condition::refuse_in_headers},
    respond::ItemResponse,
};

/// Handles `set-batch`.
pub(crate) async fn set_batch(
    api: &ApiState,
    caller: &Caller,
    request: ItemRequest<'_>,
) -> Result<ItemResponse, ApiError> {
    let body = api.checked_json_body(&request.parsed.body, request.body).await?;
    let (parsed, query) = (request.parsed, request.query);
    let parse = || {
        let surroundings = parsed.surroundings(api, query).with_body(&body);
        let names = set::request::ITEM.within(&surroundings);
        names.check_query(query)?;
        request::parse_set_with(&body, &api.options().limits, &names)
    };
    let (items, _memory) = operations::admit(CallKind::Write, parse).await?;
    refuse_in_headers(
        request.parsed.conditions()?,
        |condition| items.iter().flatten().all(|set| set.when.contains(condition)),
        "give its items `if_version` or `if_absent`",
    )?;
    let (results, coverage) = store(api, caller, request.parsed.namespace()?, &items).await?;
    Ok(ItemResponse::covered(coverage, results.into_writes(&coverage)))
}

/// Stores `items` in `namespace`, and returns the result of each item.
async fn store(
    api: &ApiState,
    caller: &Caller,
    namespace: &str,
    items: &[SetItem<'_>],
) -> Result<(Results, Coverage), ApiError> {
    let (mut writer, mut default) = (BatchWriter::new(items), None);
    let mut on_outcome = |at: usize, outcome: Outcome<'_>| {
        let Some(set) = writer.item(at) else { return };
        if let Outcome::Stored { version, ttl_ms, strategy, copies } = outcome {
            let backend = set.backend.unwrap_or_else(|| *default.get_or_insert_with(|| api.backend_now(None)));
            let stored = Stored { size: set.value.len() as u64, ttl_ms, backend, strategy, version, copies };
            writer.results.stored(&set.key, &stored);
        } else {
            writer.results.failed(Some(&set.key), &api.unexpected(Some(outcome), CallKind::Write));
        }
    };
    let call = Call { caller, namespace, reads: Reads::Fresh, deadline: api.deadline() };
    let coverage =
        api.to_api_error(api.cache.run(call, &Request::new(&items), &mut on_outcome).await, CallKind::Write)?;
    Ok((writer.finish(), coverage_counts(&coverage)))
}

/// Handles `get-batch`.
pub(crate) async fn get_batch(
    api: &ApiState,
    caller: &Caller,
    request: ItemRequest<'_>,
) -> Result<ItemResponse, ApiError> {
    let deadline = request.deadline(api);
    let query = api.read_query(request.query, &super::get::query::READ_BATCH, request.parsed)?;
    let body = api.checked_json_body(&request.parsed.body, request.body).await?;
    let (keys, _memory) =
        operations::admit(CallKind::Read, || request::parse_get(&body, &api.options().limits)).await?;
    let (mut writer, mut backend, sent_ms) = (BatchWriter::new(&keys), None, wall_ms());
    writer.results = writer.results.selecting(query.fields);
    let mut on_outcome = |at: usize, outcome: Outcome<'_>, loader: Loader| {
        let Some(key) = writer.item(at) else { return };
        match outcome {
            Outcome::Hit(item) => {
                let backend = *backend.get_or_insert_with(|| api.backend_now(query.backend));
                writer.results.hit(key, &item, (backend, read_at_ms(&item, sent_ms)), loader);
            }
            Outcome::Miss => writer.results.miss(key, loader),
            outcome => writer.results.failed(Some(key), &api.unexpected(Some(outcome), CallKind::Read)),
        }
    };
    let namespace = request.parsed.namespace()?;
    let call = Call { caller, namespace, reads: reads(query.consistency), deadline };
    let ops = Keys { keys: &keys, backend: query.backend, action: query.action() };
    let done = match api.loading(call, &query)? {
        None => {
            api.cache.run(call, &Request::new(&ops), &mut |at, outcome| on_outcome(at, outcome, Loader::Anybody)).await
        }
        Some(loading) => {
            let mut on_outcome = |at: usize, outcome: Outcome<'_>, token| on_outcome(at, outcome, loader(token));
            Box::pin(api.cache.read_or_claim(call, &ops, loading, &mut on_outcome)).await
        }
    };
    let coverage = coverage_counts(&api.to_api_error(done, CallKind::Read)?);
    Ok(ItemResponse::covered(coverage, writer.finish().into_reads(&coverage)))
}

/// Handles `delete-batch`.
pub(crate) async fn delete_batch(
    api: &ApiState,
    caller: &Caller,
    request: ItemRequest<'_>,
) -> Result<ItemResponse, ApiError> {
    let deadline = request.deadline(api);
    let backend = parse::query::backend_of(request.query, &parse::query::DELETE_BATCH)?.backend;
    refuse_in_headers(request.parsed.conditions()?, |_| false, "a transaction deletes keys with `if_version`")?;
    let body = api.checked_json_body(&request.parsed.body, request.body).await?;
    let (keys, _memory) =
        operations::admit(CallKind::Write, || request::parse_get(&body, &api.options().limits)).await?;
    let mut writer = BatchWriter::new(&keys);
    let mut on_outcome = |at: usize, outcome: Outcome<'_>| {
        let Some(key) = writer.item(at) else { return };
        match outcome {
            Outcome::Deleted { found } => writer.results.deleted(key, found),
            outcome => writer.results.failed(Some(key), &api.unexpected(Some(outcome), CallKind::Write)),
        }
    };
    let call = Call { caller, namespace: request.parsed.namespace()?, reads: Reads::Fresh, deadline };
    let action = Action::Delete { n: 0, when: Vec::new() };
    let ops = Keys { keys: &keys, backend, action };
    let coverage = coverage_counts(
        &api.to_api_error(api.cache.run(call, &Request::new(&ops), &mut on_outcome).await, CallKind::Write)?,
    );
    Ok(ItemResponse::covered(coverage, writer.finish().into_deletes(&coverage)))
}

/// Writes the results of a batch in request order, inserting the errors of invalid items at their positions.
struct BatchWriter<'b, T> {
    items: &'b [Result<T, ItemFault<'b>>],
    next: usize,
    results: Results,
}

impl<'b, T: AsRef<str>> BatchWriter<'b, T> {
    fn new(items: &'b [Result<T, ItemFault<'b>>]) -> Self {
        Self { items, next: 0, results: Results::new(items.len()) }
    }

    /// Returns the item at index `at`, whose result is written next. First writes the errors of any invalid items
    /// before it.
    fn item(&mut self, at: usize) -> Option<&'b T> {
        if self.next == 0 {
            // Prefetch the keys, which have dropped out of the CPU caches during the wait for the nodes. Reading them
            // in one tight loop lets the CPU serve the cache misses in parallel.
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

impl Operation for SetRequest<'_> {
    fn subject(&self) -> Option<Subject<'_>> {
        Some(Subject::new(&self.key, self.backend, Access::Store))
    }

    fn action(&self) -> Option<Action<'_>> {
        Some(Action::Set { n: 0, record: self.record() })
    }
}

/// The keys of a batch, which all get the same action.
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
        self.keys[at].as_ref().ok().map(|key| Subject::new(key, self.backend, Access::of(&self.action)))
    }

    fn action(&self, at: usize) -> Option<Action<'_>> {
        self.keys[at].is_ok().then(|| self.action.clone())
    }
}
