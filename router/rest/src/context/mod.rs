//! The context in which a handler runs: its worker's state, and the headers, body and caller of its request.
//!
//! Reading order: `state` → `failure` (cache failures become API errors) → `item_request`, `parsed_headers`, `origin`,
//! `body` (one request) → `credential`, `site`, `host` (single headers) → `transactions`, `import_budget` (limits).

pub(crate) mod body;
mod credential;
pub(crate) mod failure;
pub(crate) mod host;
pub(crate) mod import_budget;
pub(crate) mod item_request;
pub(crate) mod origin;
pub(crate) mod parsed_headers;
pub(crate) mod site;
pub(crate) mod state;
mod transactions;
