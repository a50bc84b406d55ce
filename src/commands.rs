//! Implements the client commands, which call the API of a running router, and the offline commands such as `settings`
//! and `certs`.
//!
//! Each file or folder holds one command or a group of related ones, apart from a few shared helpers. Start with
//! `point` for a simple command, and with `backup` or `migrate` for a large one.

mod access;
mod atomic;
pub(crate) mod backup;
mod behind;
mod bench;
mod certs;
mod cluster;
pub(crate) mod config;
mod diagnostics;
mod doctor;
mod encryption_keys;
mod export;
mod export_folder;
mod health;
mod import;
mod input;
mod keys;
mod left_out;
mod load;
mod migrate;
mod omissions;
mod partial_file;
mod point;
mod progress;
mod raw;
mod remove;
mod schedule;
mod set;
mod settings;
mod stats;
mod walk;
mod warm;
mod watch;

use anyhow::Context;
use reqwest::Method;

pub(crate) use self::{certs::certs, settings::show as show_settings};
use crate::{
    cli::{Command, Global},
    client::{Client, Path},
    failure::Failure,
    terminal::print_note,
};

/// Runs a client command to completion. Commands that need no router are dispatched in `main` instead.
pub(crate) fn run(command: Command, global: &Global) -> Result<(), Failure> {
    if global.namespace.is_some() && covers_all_namespaces(&command) {
        print_note("note: this command covers all namespaces, so --namespace and RINGHOLD_NAMESPACE have no effect");
    }
    let mut builder = match command {
        // The benchmark uses all cores, to generate as much load as this machine can.
        Command::Bench(_) => tokio::runtime::Builder::new_multi_thread(),
        _ => tokio::runtime::Builder::new_current_thread(),
    };
    let runtime = builder.enable_all().build();
    let runtime = runtime.context("the async runtime cannot be started")?;
    runtime.block_on(dispatch(command, &Client::new(global)?, global))
}

/// Returns whether a command ignores `--namespace`, although users could expect it to be limited by it.
const fn covers_all_namespaces(command: &Command) -> bool {
    match command {
        Command::SlowLog(arguments) => arguments.command.is_some(),
        _ => matches!(command, Command::Clients(_) | Command::Audit(_) | Command::Advise),
    }
}

async fn dispatch(command: Command, client: &Client, global: &Global) -> Result<(), Failure> {
    match command {
        Command::Health(arguments) => health::health(&arguments, global).await,
        Command::Doctor(arguments) => doctor::doctor(&arguments, client, global).await,
        Command::Why(arguments) => diagnostics::why(&arguments, client).await,
        Command::SlowLog(arguments) => diagnostics::slow_log(&arguments, client).await,
        Command::Top(arguments) => diagnostics::top(&arguments, client).await,
        Command::Clients(command) => diagnostics::clients(command, client).await,
        Command::Bench(arguments) => bench::bench(&arguments, client).await,
        Command::Get(arguments) => match &arguments.or_run {
            Some(command) => load::get(&arguments, command, client).await,
            None if arguments.raw => raw::get(&arguments, client).await,
            None => point::get(&arguments, client).await,
        },
        Command::Delete(arguments) => point::delete(&arguments, client).await,
        Command::Set(arguments) if arguments.raw => raw::set(&arguments, client).await,
        Command::Set(arguments) => set::set(&arguments.item, client).await,
        Command::Incr(arguments) => atomic::incr(&arguments, client).await,
        Command::Getset(arguments) => atomic::getset(&arguments, client).await,
        Command::Touch(arguments) => atomic::touch(&arguments, client).await,
        Command::Keys(arguments) => keys::keys(&arguments, client).await,
        Command::Watch(arguments) => watch::watch(&arguments, client).await,
        Command::Stats(arguments) => stats::stats(&arguments, client).await,
        Command::Analytics(arguments) => stats::analytics(&arguments, client).await,
        Command::Advise => stats::advise(client).await,
        Command::Backup(arguments) => backup::backup(&arguments, client, global.namespace.as_deref()).await,
        Command::Restore(arguments) => backup::restore(&arguments, client, global.namespace.as_deref()).await,
        Command::EncryptionKeys(arguments) => encryption_keys::count(&arguments, client).await,
        Command::Migrate(arguments) => migrate::migrate(&arguments, client, global.namespace.as_deref()).await,
        Command::Export(arguments) => export::export(&arguments, client, global.namespace.as_deref()).await,
        Command::Import(arguments) => import::import(&arguments, client, global.namespace.as_deref()).await,
        Command::Clear(arguments) => remove::clear(&arguments, client).await,
        Command::Invalidate(arguments) => remove::invalidate(&arguments, client).await,
        Command::Warm(arguments) => warm::warm(&arguments, client).await,
        Command::ApiKeys(command) => access::run(command, client).await,
        Command::WhoAmI => client.show_all(&client.call(Method::GET, &Path::new("/api/whoami")).await?),
        Command::Audit(arguments) => access::audit(&arguments, client).await,
        Command::WriteBehind(command) => behind::run(command, client).await,
        Command::Config(command) => config::run(command, client, global.namespace.as_deref()).await,
        Command::Cluster(command) => cluster::run(command, client).await,
        Command::Dev(_)
        | Command::Node(_)
        | Command::Router(_)
        | Command::Settings(_)
        | Command::Certs(_)
        | Command::Completions(_) => Err(Failure::failed("this command needs no router")),
    }
}

#[cfg(test)]
#[path = "commands/tests.rs"]
mod tests;
