//! The commands `why`, `slowlog`, `top`, `clients` and `cluster routers`.

use std::io::{IsTerminal, stdout};

use reqwest::Method;
use serde_json::json;

use crate::{
    cli::{ClientsCommand, Grouping, Output, SlowLogArgs, SlowLogCommand, TopArgs, WhyArgs, word},
    client::{ApiResponse, Client, Path, given},
    failure::Failure,
    fields::Fields,
    output::{CLEAR_SCREEN, describe, escaped, list, list_as, print_control, print_line},
    terminal::print_note,
};

/// The columns of the slow log, each with its heading. `-o json` shows all fields.
const SLOW_COLUMNS: &[(&str, &str)] = &[
    ("at", "at"),
    ("duration_us", "duration"),
    ("request_bytes", "in"),
    ("response_bytes", "out"),
    ("caller", "caller"),
    ("address", "address"),
    ("namespace", "namespace"),
    ("command", "command"),
    ("key", "key"),
    ("script", "script"),
];
const INVALIDATION_COLUMNS: &[(&str, &str)] = &[
    ("at", "at"),
    ("tags", "tags"),
    ("pattern", "pattern"),
    ("deleted_count", "removed"),
    ("complete", "complete"),
    ("caller", "caller"),
];
const RATE_COLUMNS: &[(&str, &str)] = &[
    ("requests_per_second", "requests/s"),
    ("errors_per_second", "errors/s"),
    ("cpu_percent", "cpu"),
    ("received_bytes_per_second", "in/s"),
    ("sent_bytes_per_second", "out/s"),
    ("mean_duration_us", "mean time"),
];
const CLIENT_COLUMNS: &[(&str, &str)] = &[
    ("id", "id"),
    ("router", "router"),
    ("protocol", "protocol"),
    ("address", "address"),
    ("caller", "caller"),
    ("name", "name"),
    ("namespace", "namespace"),
    ("last_command", "command"),
    ("age_seconds", "age"),
    ("idle_seconds", "idle"),
    ("received_bytes", "in"),
    ("sent_bytes", "out"),
];

pub(super) async fn why(arguments: &WhyArgs, client: &Client) -> Result<(), Failure> {
    let path =
        Path::new("/api/cache/why").segment(&arguments.key).query("backend", arguments.target.backend.as_deref());
    let response = client.call(Method::GET, &path).await?;
    client.show(&response, || {
        let mut facts = response.object("item").unwrap_or_default();
        let is_shown = |name: &str| {
            ["key_hash", "namespace", "backend", "range", "primary", "copies", "remembered_since"].contains(&name)
        };
        facts.0.extend(response.fields().0.into_iter().filter(|(name, value)| is_shown(name) && value.get() != "null"));
        let recent = match response.list("invalidations").unwrap_or_default() {
            none if none.is_empty() => String::new(),
            recent => format!("\n\nRecent invalidations in the namespace:\n{}", list_as(&recent, INVALIDATION_COLUMNS)),
        };
        Ok(format!("{}\n{}{recent}", escaped(&response.message()), describe(&facts)))
    })?;
    check_complete(&response, false)
}

pub(super) async fn slow_log(arguments: &SlowLogArgs, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/slowlog");
    let response = match &arguments.command {
        None => {
            let path = path.query("limit", Some(arguments.limit)).query("namespace", client.namespace());
            client.call(Method::GET, &path).await?
        }
        Some(SlowLogCommand::Reset) => client.call(Method::DELETE, &path).await?,
        Some(SlowLogCommand::Set(given_settings)) => {
            let slower_than_us = given_settings.slower_than.map(|millis| millis.saturating_mul(1_000));
            let (larger_than, max_entries) = (given_settings.larger_than, given_settings.max_entries);
            let body =
                json!({"slower_than_us": slower_than_us, "larger_than": larger_than, "max_entries": max_entries});
            client.call_with(Method::PATCH, &path, given(body)).await?
        }
    };
    client.show(&response, || match (&arguments.command, response.list("entries").unwrap_or_default()) {
        (Some(SlowLogCommand::Reset), _) => Ok("The slow log is empty.".to_owned()),
        (Some(SlowLogCommand::Set(_)), _) => Ok(describe(&response.object("settings")?)),
        (None, none) if none.is_empty() => {
            let place = client.namespace().map(|name| format!(" in the namespace {name}")).unwrap_or_default();
            Ok(format!("No request{place} has reached these limits:\n{}", describe(&response.object("settings")?)))
        }
        (None, entries) => Ok(list_as(&entries, SLOW_COLUMNS)),
    })?;
    check_complete(&response, arguments.command.is_some())
}

pub(super) async fn top(arguments: &TopArgs, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/top").query("by", Some(word(&arguments.by))).query("sort", Some(word(&arguments.sort)));
    let path = path.query("limit", Some(arguments.limit)).query("namespace", client.namespace());
    let is_live = !arguments.once && client.output == Output::Table && stdout().is_terminal();
    for round in 0_u64.. {
        let routers = Path::new("/api/routers");
        let (response, routers) = tokio::join!(client.call(Method::GET, &path), client.call(Method::GET, &routers));
        if is_live {
            print_control(CLEAR_SCREEN)?;
        }
        match response {
            // A caller that may not list the routers still sees its load.
            Ok(response) => {
                client.show(&response, || top_text(&response, routers.as_ref().ok(), arguments.by))?;
                check_complete(&response, false)?;
            }
            // The view stays open while its router restarts.
            Err(failure) if round > 0 => print_line(&failure.text())?,
            Err(failure) => return Err(failure),
        }
        if !is_live {
            break;
        }
        tokio::time::sleep(arguments.every).await;
    }
    Ok(())
}

fn top_text(response: &ApiResponse, routers: Option<&ApiResponse>, by: Grouping) -> Result<String, Failure> {
    let names = [(Grouping::Caller, "caller"), (Grouping::Namespace, "namespace"), (Grouping::Command, "command")];
    let names =
        names.into_iter().filter(|(field, _)| by == Grouping::All || by == *field).map(|(_, name)| (name, name));
    let columns: Vec<_> = names.chain(RATE_COLUMNS.iter().copied()).collect();
    let section = |title: &str, rows: Vec<Fields<'_>>, columns: &[(&str, &str)]| {
        (!rows.is_empty()).then(|| format!("{title}\n{}", list_as(&rows, columns)))
    };
    let routers = routers.and_then(|routers| routers.list("routers").ok());
    let sections = [
        section("all routers, over the last 5 to 10 seconds:", vec![response.object("total")?], RATE_COLUMNS),
        section("busiest:", response.list("rows")?, &columns),
        section("nodes:", response.list("nodes")?, &[("namespace", "namespace"), ("cpu_percent", "cpu")]),
        routers.map(|routers| format!("routers:\n{}", list(&routers, &[]))),
    ];
    Ok(sections.into_iter().flatten().collect::<Vec<_>>().join("\n\n"))
}

pub(super) async fn routers(client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, &Path::new("/api/routers")).await?;
    client.show(&response, || Ok(list(&response.list("routers")?, &[])))?;
    check_complete(&response, false)
}

pub(super) async fn clients(command: ClientsCommand, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/clients");
    match command {
        ClientsCommand::List { caller, address, limit } => {
            let path = path.query("caller", caller).query("address", address).query("limit", Some(limit));
            let response = client.call(Method::GET, &path).await?;
            client.show(&response, || Ok(list_as(&response.list("clients")?, CLIENT_COLUMNS)))?;
            if let Some(total) = response.fields().number("total_clients").filter(|total| *total > u64::from(limit)) {
                print_note(&format!("{limit} of {total} connections are shown; raise --limit for more"));
            }
            check_complete(&response, false)
        }
        ClientsCommand::Close(arguments) => {
            let response = client.call_with(Method::POST, &path.segment("close"), given(json!(arguments))).await?;
            let closed = response.fields().number("closed").unwrap_or(0);
            let missing = || Failure::NotFound("no connection matches; `ringhold clients list` lists them".into());
            let shown =
                client.show_or(&response, (closed == 0).then(missing), || Ok(format!("connections closed: {closed}")));
            check_complete(&response, true).and(shown)
        }
    }
}

/// Prints the reasons why routers may be missing from a response. A change then fails, because it may be incomplete.
fn check_complete(response: &ApiResponse, is_change: bool) -> Result<(), Failure> {
    let warnings = response.print_warnings();
    if is_change && warnings > 0 {
        Err(Failure::failed("the change may not have reached every router; see the warnings above"))
    } else {
        Ok(())
    }
}
