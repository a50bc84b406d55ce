//! Tests of the rule book: tables by theme, and properties over random sequences of commands.

mod access;
mod audit;
mod configs;
mod encryption;
mod loss;
mod members;
mod nodes;
mod plan;
mod properties;
mod ranges;
mod reservations;
mod settings;
