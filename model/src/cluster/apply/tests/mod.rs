//! Tests of the state machine: examples grouped by topic, and property tests over random command sequences.

mod access;
mod audit;
mod configs;
mod covering;
mod encryption;
mod environment;
mod founding;
mod loss;
mod members;
mod nodes;
mod plan;
mod properties;
mod ranges;
mod reservations;
mod settings;
mod standbys;
mod starts;
