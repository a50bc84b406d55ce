//! The main integration suite. It runs nodes and routers inside the test process and drives them through REST, the
//! Redis protocol and the command line.

#![expect(unreachable_pub, reason = "a test binary exports nothing, so `pub` only shares helpers between its modules")]

mod raw;
mod shared;
mod shown;
mod small;

mod access;
mod advice;
mod analytics;
mod atomic;
mod backup;
mod batches;
mod broken_streams;
mod claims;
mod conditions;
mod config;
mod configuration;
mod degraded;
mod diagnostics;
mod docs;
mod events;
mod export;
mod fairness;
mod field_ttls;
mod health;
mod hostile;
mod hostile_tokens;
mod http;
mod http_connections;
mod http_hosts;
mod http_standards;
mod import;
mod import_files;
mod import_room;
mod kinds;
mod limits;
mod listing;
mod looking;
mod members;
mod membership;
mod migrate;
mod names;
mod names_unknown;
mod namespaces;
mod operations;
mod operator;
mod parsers;
mod patterns;
mod points;
mod redis;
mod replicas;
mod replies;
mod round_trip;
mod routers;
mod sealing;
mod slow;
mod spending;
mod stats;
mod strategies;
mod tags;
mod transactions;
mod ttl;
mod values;
mod workers;
