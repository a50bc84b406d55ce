//! Notes that tell users what `delete`, `clear`, `export` and `import` leave out.

use std::{fs::File, io::Read, path::Path as FilePath};

use reqwest::{Method, header::HeaderMap};
use ringhold_model::key::DEFAULT_NAMESPACE;

use super::backup::{MAGIC, counted};
use crate::{
    cli::ExportArgs,
    client::{ApiResponse, Client, Path},
    failure::Failure,
    fields::Fields,
    terminal::print_note,
};

/// The maximum number of other namespaces that a note lists by name.
const NAMED_MAX: usize = 10;

/// Warns if the response to a `delete` or `clear` names other backends. `items` describes what they still hold.
pub(super) fn warn_of_removal(response: &ApiResponse, items: &str) {
    let backends =
        response.fields().get("other_backends").and_then(|list| serde_json::from_str::<Vec<String>>(list.get()).ok());
    for backend in backends.unwrap_or_default() {
        print_note(&format!(
            "warning: the backend {backend} still has {items}; repeat the command with --backend {backend}"
        ));
    }
}

/// Warns if the headers of an export name other backends.
pub(super) fn warn_of_export(headers: &HeaderMap) {
    let backends = headers.get("x-cache-other-backends").and_then(|list| list.to_str().ok());
    for backend in backends.into_iter().flat_map(|list| list.split(',')).map(str::trim) {
        print_note(&format!(
            "warning: the backend {backend} has matching items too; export them with --backend {backend}"
        ));
    }
}

/// Prints what an export has left out, naming the other backends and namespaces that hold items and that the caller may
/// see.
pub(super) async fn note_export(arguments: &ExportArgs, client: &Client, namespace: Option<&str>) {
    let holding = |row: &Fields<'_>, kind: &str, name: &str| {
        let items = row.number("total_items").filter(|items| *items > 0)?;
        Some(format!("{kind} {} ({})", row.text(name)?, counted(items, "item")))
    };
    let mut places = Vec::new();
    // The export has succeeded, so a failure here only makes the note less specific.
    if let Ok(response) = client.call(Method::GET, &Path::new("/api/cache/analytics/backends")).await {
        let is_exported = |row: &Fields<'_>| match &arguments.target.backend {
            Some(backend) => row.text("backend").as_ref() == Some(backend),
            None => row.get("is_default").is_some_and(|is_default| is_default.get() == "true"),
        };
        let rows = response.list("backends").unwrap_or_default();
        places.extend(rows.iter().filter(|row| !is_exported(row)).filter_map(|row| holding(row, "backend", "backend")));
    }
    if let Ok(response) = client.call(Method::GET, &Path::new("/api/namespaces")).await {
        let rows = response.list("namespaces").unwrap_or_default();
        let others = rows.iter().filter(|row| row.text("name").as_deref() != namespace.or(Some(DEFAULT_NAMESPACE)));
        let others: Vec<_> = others.filter_map(|row| holding(row, "namespace", "name")).collect();
        places.extend(others.iter().take(NAMED_MAX).cloned());
        if others.len() > NAMED_MAX {
            places.push(counted((others.len() - NAMED_MAX) as u64, "more namespace"));
        }
    }
    let places = if places.is_empty() { String::new() } else { format!(": {}", places.join(", ")) };
    print_note(&format!(
        "note: an export leaves out the configuration, quotas, API keys, and other namespaces and backends{places}. \
         `ringhold backup` saves everything."
    ));
}

pub(super) fn note_import() {
    print_note(
        "note: an import loads items into one namespace, and leaves out the configuration, quotas and API keys. \
         `ringhold restore` brings back everything that `ringhold backup` has saved.",
    );
}

/// Fails if a command that reads another format was given a backup. Pipes are not checked, because reading would consume their first bytes.
pub(super) fn refuse_backup(file: &FilePath) -> Result<(), Failure> {
    let mut first = [0; MAGIC.len()];
    let is_read = file.is_file() && File::open(file).and_then(|mut file| file.read_exact(&mut first)).is_ok();
    if is_read && first == MAGIC.as_bytes() {
        let file = file.display();
        return Err(Failure::failed(format!(
            "{file} was written by `ringhold backup`; load it into a running cluster with `ringhold restore {file}`"
        )));
    }
    Ok(())
}
