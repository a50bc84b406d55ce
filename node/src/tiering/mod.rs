//! Backends outside: servers, databases and files that keep the bytes of items, while the nodes keep what exists.
//!
//! ```text
//! requests ─────► Stores ─► Store (deadline, breaker, counts) ─► Driver ─► redis | memcached | database | file
//!      │                                                          ▲
//!      └── engine: stubs ──► dropped rows ──► cleaner ────────────┘
//! ```
//!
//! The engine's table holds a *stub* for each item of a backend outside: which *row* holds its bytes. Stubs are replicated as any
//! record is, rows are not: the range's primary alone talks to the backend. A row carries a *stamp* (cluster, epoch, number), and
//! no driver lets an older row take the place of a newer one, because a former primary may still have a call under way.
//! A row that no stub names is never shown, however it came to be there. Where the rows lie on the nodes' own disks, each node has
//! those of its own records, and stubs of its own: see `local`.
//!
//! Rows are JSON to all of them; what a backend is given may look otherwise (`form`).
//!
//! Reading order: `ringhold_backends` → `form` → `store` → `stores` → `folder` → `keys` →
//! `removals` → `index_rebuild` → `cleaner` → `local` → `behind` → `requests`.

pub(crate) mod behind;
mod cleaner;
mod deferred_ledger;
mod folder;
mod form;
pub(crate) mod index_rebuild;
mod keys;
pub(crate) mod local;
mod own_operations;
pub(crate) mod removals;
pub(crate) mod requests;
mod store;
mod stores;

pub use self::form::Format;
pub(crate) use self::{
    cleaner::clean,
    folder::journal_folder,
    form::Forms,
    own_operations::OwnOperations,
    store::{Store, StoreFigures},
    stores::{Stores, fault_of},
};
