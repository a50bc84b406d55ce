//! The `config` command. This file dispatches the subcommands and implements `export`.

mod change;
mod fields;
mod history;
mod names;
mod sections;

use std::{fs, path};

use anyhow::Context;
use reqwest::Method;
use ringhold_model::document::schema;

pub(crate) use self::change::Change;
use crate::{
    cli::{ConfigCommand, Output, Syntax, word},
    client::{Client, Path, Retrying},
    failure::Failure,
    output::{print, print_line},
    terminal::print_note,
};

pub(super) async fn run(command: ConfigCommand, client: &Client, namespace: Option<&str>) -> Result<(), Failure> {
    if namespace.is_some() && !matches!(command, ConfigCommand::Fields(_) | ConfigCommand::Schema) {
        return Err(Failure::usage("this command covers all namespaces; leave out --namespace and RINGHOLD_NAMESPACE"));
    }
    let api = Retrying::new(client.clone());
    match command {
        ConfigCommand::Fields(command) => fields::run(command, client).await,
        ConfigCommand::Export { file, format } => {
            export(file.as_deref().filter(|file| *file != "-"), format, client).await
        }
        ConfigCommand::Diff { document, exit_code } => match Change::of_file(&document)?.preview(&api).await? {
            true if exit_code => Err(Failure::Drift),
            _ => Ok(()),
        },
        ConfigCommand::Apply { document, change, wait } => {
            let api = wait.map_or(api, |seconds| Retrying::waiting(client.clone(), seconds));
            Change::of_file(&document)?.apply(&change, &api).await
        }
        ConfigCommand::History { revision, limit } => history::history(revision, limit, client).await,
        ConfigCommand::Rollback { to, dry_run: true, .. } => Change::of_revision(to).preview(&api).await.map(drop),
        ConfigCommand::Rollback { to, change, .. } => Change::of_revision(to).apply(&change, &api).await,
        ConfigCommand::Schema => print_line(&format!("{:#}", schema())),
    }
}

async fn export(file: Option<&path::Path>, syntax: Option<Syntax>, client: &Client) -> Result<(), Failure> {
    let is_json =
        client.output == Output::Json || file.and_then(path::Path::extension).is_some_and(|end| end == "json");
    let syntax = syntax.unwrap_or(if is_json { Syntax::Json } else { Syntax::Yaml });
    let response = client.call(Method::GET, &Path::new("/api/config").query("format", Some(word(&syntax)))).await?;
    let document: String = serde_json::from_str(response.field("document")?.get())
        .context("the configuration in the router's response is not text")?;
    let Some(file) = file else { return print(&document) };
    // A pipe or a terminal cannot be synced.
    let sync = |()| if file.is_file() { fs::File::open(file)?.sync_all() } else { Ok(()) };
    fs::write(file, document).and_then(sync).with_context(|| format!("{} cannot be written", file.display()))?;
    print_note(&format!("Wrote revision {} to {}.", response.field("revision")?, file.display()));
    Ok(())
}
