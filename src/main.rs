//! Ringhold's only binary. It runs a whole cluster, one node or one router, and is also the command-line client.
//!
//! This crate handles the command line, settings, logging and signals. Nodes and routers are implemented in their own
//! crates. No other crate of the product uses `anyhow` or `clap`.
//!
//! Reading order: `cli` → `settings` → `roles` → `commands` → `client`.

// `println!` and `eprintln!` panic on a closed pipe. Use `output::print` and `terminal::print_note`, which do not.
#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

mod build_info;
mod cli;
mod client;
mod commands;
mod descriptors;
mod failure;
mod fields;
mod figures;
mod log_queue;
mod memory;
mod migrations;
mod output;
#[cfg(test)]
#[path = "../tests/suite/parsers/replay.rs"]
mod replay;
mod roles;
mod settings;
mod signals;
mod telemetry;
mod terminal;
mod traces;

use ringhold_model::units;
use std::{collections::BTreeMap, process::ExitCode};

use cli::{Cli, Command};
use failure::Failure;
use settings::{Given, Role};
// Only the slow suites use it, but a dev-dependency cannot be optional.
#[cfg(feature = "slow-tests")]
use testcontainers as _;

#[global_allocator]
static ALLOCATOR: memory::Allocator = memory::Allocator;

fn main() -> ExitCode {
    memory::prepare();
    let arguments: Vec<_> = std::env::args_os().collect();
    match cli::parse(&arguments) {
        Ok(cli) => run(cli).map_or_else(|failure| failure.report(), |()| ExitCode::SUCCESS),
        // This also handles `--help` and `--version`. Usage errors exit with code 2.
        Err(error) => error.exit(),
    }
}

fn run(cli: Cli) -> Result<(), Failure> {
    let Cli { global, command } = cli;
    let gather = |flags: &BTreeMap<&'static str, String>| {
        Given::gather(global.env_file.as_deref(), flags).map_err(|errors| Failure::Usage(errors.into()))
    };
    match command {
        None => roles::start(Role::Dev, &gather(&BTreeMap::new())?),
        Some(Command::Dev(flags)) => roles::start(Role::Dev, &gather(&flags.given)?),
        Some(Command::Node(flags)) => roles::start(Role::Node, &gather(&flags.given)?),
        Some(Command::Router(flags)) => {
            memory::keep_freed_pages();
            roles::start(Role::Router, &gather(&flags.given)?)
        }
        Some(Command::Settings(flags)) => commands::show_settings(&gather(&flags.given)?, global.output),
        Some(Command::Certs(command)) => commands::certs(command, || gather(&BTreeMap::new())),
        Some(Command::Completions(arguments)) => output::print(&arguments.script()),
        Some(command) => commands::run(command, &global),
    }
}
