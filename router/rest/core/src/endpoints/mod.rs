//! The endpoints that read, write, list and delete items, one module per topic.
//!
//! A topic keeps its routes, request parsing, handlers, responses and OpenAPI schemas together. A small topic is one
//! file.

pub mod atomic;
pub mod batch;
mod clear;
pub(crate) mod delete;
mod dispatch;
mod encryption_keys;
pub mod events;
pub(crate) mod export;
pub mod get;
pub mod import;
mod items;
pub mod keys;
mod locate;
mod members;
mod progress;
pub mod raw;
pub mod set;
pub(crate) mod transaction;
mod warm;

use crate::{definition::Endpoint, openapi::schema::Named, parse::Limits};

/// Returns the definitions of the endpoints in this module.
pub fn definitions(limits: &Limits) -> impl Iterator<Item = Endpoint> {
    let groups: [Vec<Endpoint>; _] = [
        // The busiest endpoints come first, because routes are looked up in this order.
        vec![
            get::route::get(limits),
            set::route::set(),
            batch::route::get_batch(),
            batch::route::set_batch(),
            delete::route::delete(limits),
            batch::route::delete_batch(),
            atomic::route::incr(limits),
            atomic::route::getset(limits),
            atomic::route::touch(limits),
            transaction::route::definition(),
        ],
        raw::route::definitions(limits).into(),
        members::route::definitions(limits).into(),
        warm::definitions(limits).into(),
        warm::from_backend::definitions().into(),
        keys::definitions().into(),
        locate::definitions(limits).into(),
        events::definitions().into(),
        clear::definitions().into(),
        clear::preview::definitions().into(),
        export::definitions().into(),
        import::definitions().into(),
        encryption_keys::definitions().into(),
    ];
    groups.into_iter().flatten()
}

/// Returns the schemas of the bodies that are parsed and written by hand.
pub fn schemas(limits: &Limits) -> Named {
    let mut all = Named::new();
    get::schemas::add(&mut all);
    set::schemas::add(&mut all, limits);
    delete::schemas::add(&mut all);
    atomic::schemas::add(&mut all, limits);
    batch::schemas::add(&mut all, limits);
    transaction::schemas::add(&mut all, limits);
    members::schemas::add(&mut all, limits);
    warm::schemas::add(&mut all, limits);
    import::schemas::add(&mut all);
    export::schemas::add(&mut all);
    all
}

#[cfg(test)]
mod tests;
