//! The wait of a blocking command for its key.

use ringhold_model::value::Kind;

use super::Cache;

impl Cache {
    /// Waits until a key may contain a structure of this kind. The caller must then check the key, because another
    /// client may have emptied it first. If the nodes cannot wait for the key, this function only sleeps for
    /// a poll interval. It has no deadline; drop the future to cancel it.
    pub async fn await_key(&self, namespace: &str, key: &str, kind: Kind) {
        self.dispatcher.await_key(namespace, key, kind, || self.runs_programs(namespace)).await;
    }
}
