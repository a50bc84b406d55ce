//! Chooses the namespace of a benchmark, so that its requests stay out of the applications' statistics.

use reqwest::Method;
use ringhold_model::key::NAMESPACES_MAX;

use crate::{
    client::{Client, Path},
    failure::Failure,
    terminal::print_note,
};

/// The namespace that all runs share if they may not delete one. It is also the prefix of the temporary ones.
const NAME: &str = "ringhold-bench";

/// The namespace in which one run works.
pub(super) struct Namespace {
    /// A client whose requests go to this namespace.
    pub(super) client: Client,
    is_temporary: bool,
}

impl Namespace {
    /// Takes the namespace of `--namespace`, or else a separate one if the caller can create that.
    pub(super) async fn choose(client: &Client, run: u64) -> Result<Self, Failure> {
        let given = Self { client: client.clone(), is_temporary: false };
        if client.namespace().is_some() {
            return Ok(given);
        }
        let caller = client.call_if_known(Method::GET, &Path::new("/api/whoami")).await?;
        let field = |name| Some(caller.as_ref()?.field(name).ok()?.get());
        if field("namespaces") == Some("null") {
            let is_admin = field("scopes").is_some_and(|scopes| scopes.contains("\"admin\""));
            let is_temporary = is_admin && field("key_patterns") == Some("null");
            let name = if is_temporary { format!("{NAME}-{run:016x}") } else { NAME.to_owned() };
            if !is_at_namespace_limit(client).await {
                return Ok(Self { client: client.in_namespace(&name), is_temporary });
            }
        }
        print_note("no separate namespace can be created, so these requests count in the statistics of `default`");
        Ok(given)
    }

    /// Deletes the namespace if it was created for this run.
    pub(super) async fn delete_if_temporary(&self) -> Result<(), Failure> {
        let Some(name) = self.client.namespace().filter(|_| self.is_temporary) else { return Ok(()) };
        let deleted = self.client.call(Method::DELETE, &Path::new("/api/namespaces").namespace(name)).await;
        deleted.map(drop).map_err(|failure| failure.about(format!("the namespace {name} was not deleted")))
    }
}

async fn is_at_namespace_limit(client: &Client) -> bool {
    let listed = client.call(Method::GET, &Path::new("/api/namespaces")).await;
    listed.is_ok_and(|listed| listed.list("namespaces").is_ok_and(|all| all.len() >= NAMESPACES_MAX))
}
