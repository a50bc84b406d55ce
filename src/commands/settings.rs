//! The `settings` command, which shows the effective value and the source of each setting. It needs no router.

use serde_json::json;

use crate::{
    cli::Output,
    failure::Failure,
    output::{print_line, table},
    settings::{Given, VARIABLES, build},
    terminal::print_note,
};

/// Prints every setting, and then any errors or warnings about them.
pub(crate) fn show(given: &Given, output: Output) -> Result<(), Failure> {
    let rows = VARIABLES.iter().map(|variable| {
        let (value, origin) = given.get(variable);
        [variable.name.to_owned(), variable.masked(value), origin.to_string(), variable.help.to_owned()]
    });
    let printed = print_line(&match output {
        Output::Json => {
            let row = |[name, value, origin, help]: [String; 4]| json!({"name": name, "value": value, "origin": origin, "help": help});
            json!({"settings": rows.map(row).collect::<Vec<_>>()}).to_string()
        }
        Output::Table => {
            let cells = rows.map(|row| row.map(|text| if text.is_empty() { "-".to_owned() } else { text }).to_vec());
            table(&["variable", "value", "origin", "meaning"], cells.collect())
        }
    });
    // Invalid settings determine the exit code, even if standard output was closed early.
    let settings = build(given).map_err(|errors| Failure::Usage(errors.into()))?;
    for warning in settings.warnings {
        print_note(&format!("warning: {warning}"));
    }
    printed
}
