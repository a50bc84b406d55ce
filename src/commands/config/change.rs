//! `config diff`, `apply` and `rollback`: shows a change, asks for confirmation, and applies exactly what it showed.

use std::io::{IsTerminal, stderr, stdin};

use anyhow::Context;
use reqwest::Method;
use ringhold_model::{document::Document, key::DEFAULT_NAMESPACE};
use serde::Deserialize;
use serde_json::{Value, json};

use super::super::input::read_text;
use crate::{
    cli::{DocumentArgs, Output, RevisionArgs},
    client::{ApiResponse, Path, Retrying},
    failure::Failure,
    output::print_line,
    terminal::print_note,
};

const DOCUMENT_ROUTES: [&str; 2] = ["/api/config/diff", "/api/config/apply"];

/// A document or an earlier revision that the cluster should have.
pub(crate) struct Change {
    /// The routes that preview and apply it.
    routes: [&'static str; 2],
    body: Value,
    /// The name of the change in error messages, or `None` if its document was made from arguments.
    name: Option<String>,
}

#[derive(Deserialize)]
struct Diff {
    revision: u64,
    changes: Vec<FieldChange>,
    new_namespaces: Vec<String>,
    effects: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct FieldChange {
    path: String,
    before_text: String,
    after_text: String,
}

impl Change {
    /// Reads and validates a document.
    pub(crate) fn of_file(DocumentArgs { file, prune }: &DocumentArgs) -> Result<Self, Failure> {
        let (text, name) = (read_text(file, "save it as UTF-8")?, file.display().to_string());
        if let Err(mistakes) = Document::parse(&text) {
            let lines: Vec<_> =
                mistakes.iter().map(|mistake| format!("{name}:{}: {}", mistake.line, mistake.message)).collect();
            return Err(Failure::failed(format!("{name} is not valid, and nothing was changed\n{}", lines.join("\n"))));
        }
        Ok(Self { routes: DOCUMENT_ROUTES, body: json!({"document": text, "prune": prune}), name: Some(name) })
    }

    /// Takes a document that was made from the arguments of `config set` or `unset`.
    pub(super) fn of_fields(document: &Value) -> Self {
        Self { routes: DOCUMENT_ROUTES, body: json!({"document": document.to_string()}), name: None }
    }

    pub(super) fn of_revision(to: u64) -> Self {
        let name = Some(format!("the rollback to revision {to}"));
        Self { routes: ["/api/config/rollback"; 2], body: json!({"to": to, "dry_run": true}), name }
    }

    /// Prints what would change, and returns whether that is anything.
    pub(super) async fn preview(&self, api: &Retrying) -> Result<bool, Failure> {
        let (response, diff) = self.send(self.routes[0], api).await?;
        response.print_warnings();
        api.client.show(&response, || Ok(diff.text() + &response.message()))?;
        Ok(!diff.is_empty())
    }

    /// Prints what changes, and applies it. It fails if those fields are changed in the meantime.
    pub(crate) async fn apply(mut self, arguments: &RevisionArgs, api: &Retrying) -> Result<(), Failure> {
        for (field, value) in [("revision", json!(arguments.revision)), ("message", json!(arguments.message))] {
            if !value.is_null() {
                self.body[field] = value;
            }
        }
        let (response, diff) = self.send(self.routes[0], api).await?;
        response.print_warnings();
        if !diff.is_empty() {
            let asks = !arguments.yes && stdin().is_terminal() && stderr().is_terminal();
            match api.client.output {
                // A reader that closes the pipe must not end the command before it has applied anything.
                Output::Table => drop(print_line(diff.text().trim_end())),
                Output::Json if asks => print_note(diff.text().trim_end()),
                Output::Json => {}
            }
            if asks && !is_confirmed()? {
                return Err(Failure::Negative("Nothing was changed.".into()));
            }
            // With the revision pinned, a retry after a lost response cannot undo a later change by someone else.
            self.body["revision"] = json!(diff.revision);
            if let Some(dry_run) = self.body.get_mut("dry_run") {
                *dry_run = json!(false);
            }
            // A retry finds nothing left to change, and its message would say so.
            let (response, applied) = self.send(self.routes[1], api).await?;
            return api.client.show(&response, || Ok(format!("Revision {} is in force", applied.revision)));
        }
        api.client.show(&response, || Ok(response.message()))
    }

    async fn send(&self, route: &str, api: &Retrying) -> Result<(ApiResponse, Diff), Failure> {
        let response = api.call(Method::POST, DEFAULT_NAMESPACE, &Path::new(route), Some(&self.body)).await;
        let response = response.map_err(|failure| match (&self.name, failure) {
            (Some(name), failure) => failure.about(name),
            // The user has written no document, so its lines would mean nothing.
            (None, Failure::Failed(error)) => {
                Failure::failed(format!("{error:#}").replace("body.document: line 1: ", ""))
            }
            (None, other) => other,
        })?;
        let diff = serde_json::from_str(response.text()).context("the router's response is not a diff")?;
        Ok((response, diff))
    }
}

impl Diff {
    const fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.new_namespaces.is_empty()
    }

    /// Returns one line for each new namespace, change and effect.
    fn text(&self) -> String {
        let created = self.new_namespaces.iter().map(|name| format!("  namespaces.{name}: new\n"));
        let changed = self.changes.iter().map(|change| format!("  {change}\n"));
        created.chain(changed).chain(self.effects.iter().map(|effect| format!("{effect}\n"))).collect()
    }
}

impl std::fmt::Display for FieldChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {} -> {}", self.path, self.before_text, self.after_text)
    }
}

fn is_confirmed() -> Result<bool, Failure> {
    print_note("Apply these changes? [y/N]");
    let mut answer = String::new();
    stdin().read_line(&mut answer).context("the answer cannot be read")?;
    Ok(["y", "yes"].iter().any(|word| answer.trim().eq_ignore_ascii_case(word)))
}
