//! `get --or-run`: on a miss, loads the value by running a shell command. Only the caller that gets the claim runs it,
//! and the others wait, whichever routers they use.

use std::process::{Command, Stdio};

use anyhow::Context;
use reqwest::Method;

use super::{
    point::{is_dot_segment, print, show},
    set::{loaded, value},
};
use crate::{
    cli::GetArgs,
    client::{Client, Path},
    failure::Failure,
    terminal::print_note,
};

/// Prints the cached value. On a miss, runs `command`, and stores and prints its output.
pub(super) async fn get(arguments: &GetArgs, command: &str, client: &Client) -> Result<(), Failure> {
    if is_dot_segment(&arguments.key) {
        return Err(Failure::usage("the keys \".\" and \"..\" cannot be sent in a URL; use `get` and `set` with them"));
    }
    let backend = arguments.target.backend.as_deref();
    // Ask the router to wait for at most half the client's timeout, so that its response arrives in time.
    let (wait, mut peek) = (client.timeout.as_millis().min(60_000) / 2, None);
    let token = loop {
        let path = Path::new("/api/cache/get").segment(&arguments.key).query("backend", backend);
        // Only the first request counts in the statistics.
        let path =
            path.query("lease", Some(arguments.lease)).query("wait", Some(wait)).query("peek", peek.replace(true));
        let response = client.call(Method::GET, &path).await?;
        if response.is_found()? {
            return show(arguments, &response.fields(), client.output);
        }
        // Without a token, another caller still holds the claim, so ask again.
        let token = serde_json::from_str::<Option<String>>(response.field("token")?.get());
        if let Some(token) = token.context("the token in the router's response is not text")? {
            break token;
        }
    };
    let prepared = printed_by(command).and_then(|text| {
        let value = value(&text, false)?;
        Ok((loaded(arguments, &value, &token)?, value))
    });
    let (body, value) = match prepared {
        Ok(prepared) => prepared,
        Err(failure) => {
            release(arguments, &token, client).await;
            return Err(failure);
        }
    };
    if let Err(failure) = client.call_with(Method::POST, &Path::new("/api/cache/set"), body).await {
        print_note(&format!("the value was not stored: {}", failure.text()));
        release(arguments, &token, client).await;
    }
    print(&value, client.output)
}

/// Releases the claim, so that the next caller need not wait for it to expire. Does nothing if it has already expired.
async fn release(arguments: &GetArgs, token: &str, client: &Client) {
    let backend = arguments.target.backend.as_deref();
    let path = Path::new("/api/cache/delete").segment(&arguments.key).query("backend", backend);
    let request = client.request(Method::DELETE, &path).header("If-Match", format!("\"{token}\""));
    let _ = client.send_and_read(request.timeout(client.timeout)).await;
}

/// Runs a shell command and returns its standard output, without trailing newlines.
fn printed_by(command: &str) -> Result<String, Failure> {
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", command]).stdin(Stdio::inherit()).stderr(Stdio::inherit()).output();
    let output = output.context("`sh` cannot be started to run the command")?;
    if !output.status.success() {
        return Err(Failure::failed(format!("the command failed: {}", output.status)));
    }
    let mut text = String::from_utf8(output.stdout).context("the command's output is not valid UTF-8")?;
    text.truncate(text.trim_end_matches(['\r', '\n']).len());
    Ok(text)
}
