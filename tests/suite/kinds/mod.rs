//! Every kind of item, written through each protocol and taken through the other one, the CLI, the console, a backup
//! and a failover.
//!
//! `samples` is the table of kinds, and `stock` stores it and checks it. A kind that is added to the table is covered
//! by every test here.

mod backup;
mod cli;
mod console;
mod failover;
mod protocols;
mod samples;
mod stock;
