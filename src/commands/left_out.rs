//! Notes that tell users what `export` and `import` leave out.

use std::{fs::File, io::Read, path::Path as FilePath};

use reqwest::Method;
use ringhold_model::key::DEFAULT_NAMESPACE;

use super::backup::{MAGIC, counted};
use crate::{
    cli::ExportArgs,
    client::{Client, Path},
    failure::Failure,
    fields::Fields,
    terminal::print_note,
};

/// The maximum number of other namespaces that a note lists by name.
const NAMED_MAX: usize = 10;

/// Prints what an export has left out, naming the other backends and namespaces that hold items and that the caller may
/// see.
pub(super) async fn note_export(arguments: &ExportArgs, client: &Client, namespace: Option<&str>) {
    let holding = |row: &Fields<'_>, kind: &str, name: &str| {
        let items = row.number("total_items").filter(|items| *items > 0)?;
        Some(format!("{kind} {} ({})", row.text(name)?, counted(items, "item")))
    };
    let mut places = Vec::new();
    // The export has succeeded, so a failure here only makes the note less specific.
    if let Some(named) = &arguments.target.backend
        && let Ok(response) = client.call(Method::GET, &Path::new("/api/cache/analytics/backends")).await
    {
        let is_exported = |row: &Fields<'_>| row.text("backend").as_ref() == Some(named);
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
    let backends = if arguments.target.backend.is_some() { " and backends" } else { "" };
    print_note(&format!(
        "note: an export leaves out the configuration, quotas, API keys, and other namespaces{backends}{places}. \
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
