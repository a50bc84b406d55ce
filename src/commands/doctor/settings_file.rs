//! Checks a settings file by itself, and against the configuration of the running cluster.

use std::path::Path;

use reqwest::Method;

use crate::{
    cli::Global,
    client::{self, Client},
    failure::Failure,
    output::cell,
    settings::{DEFAULT_BACKEND, FieldValues, Given, InitialSettings, RANGES, build},
};

/// Returns the errors in `file`, or its warnings if it has no errors. `ranges` is the cluster's number of ranges, or
/// `None` if no cluster responded.
pub(super) async fn check(file: &Path, ranges: Option<usize>, global: &Global) -> Vec<String> {
    let mut given = Given::default();
    let settings = match given.add_file(file).and_then(|()| build(&given)) {
        Ok(settings) => settings,
        Err(errors) => return errors.0.iter().map(ToString::to_string).collect(),
    };
    let mut warnings = settings.warnings;
    let initial = settings.node.initial;
    if let Some(ranges) = ranges.filter(|_| initial.configures_cluster()) {
        match in_force(&initial, ranges, global).await {
            Ok(values) => warnings.extend(initial.ignored(&values)),
            Err(failure) => warnings.push(format!("the file cannot be compared with the cluster: {}", failure.text())),
        }
    }
    warnings
}

/// Reads the configuration that the settings would have initialised, which is that of the namespace `default`.
async fn in_force(initial: &InitialSettings, ranges: usize, global: &Global) -> Result<FieldValues, Failure> {
    let client = Client::new(&Global { namespace: None, ..global.clone() })?;
    let path = client::Path::new("/api/cache/config").query("backend", Some(initial.backend));
    let response = client.call(Method::GET, &path).await?;
    let config = response.object("config")?;
    let mut values: FieldValues = config.0.iter().map(|(name, value)| (name.to_string(), cell(value))).collect();
    values.insert(DEFAULT_BACKEND.to_owned(), cell(response.field(DEFAULT_BACKEND)?));
    values.insert(RANGES.to_owned(), ranges.to_string());
    Ok(values)
}
