//! A client that stores JSON documents in a namespace with dictionary compression. Their shape keeps changing, so the
//! cluster retrains, and now and then the client clears them.
//!
//! A document follows from its key and the round in which it was written, which it names. So any read can be checked, and
//! a value that a node cannot decompress is a violation at any time (rule D1).

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use ringhold_model::{
    NamespaceId,
    cluster::{Command, Field},
    config::{Backend, CompressionMethod},
    wire::CompressionRequest,
};
use ringhold_router::simulated::{Answer, Client as Router};
use ringhold_rpc::Deadline;
use tokio::time::sleep;

use crate::{client::Workload, determinism::now_ms, world::World};

const NAMESPACE: &str = "documents";
/// Enough documents for a dictionary.
const KEYS: usize = 1_200;
const TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Default)]
pub(crate) struct Documents(Arc<Mutex<Findings>>);

#[derive(Default)]
struct Findings {
    complaints: Vec<String>,
    /// Whether the cluster has healed, so that the client only completes its documents and reads them.
    is_healed: bool,
    /// Whether a round has read all documents since then.
    has_read_all: bool,
}

/// Tells the client that the faults are over. Returns whether it has read all documents since, and every node that has
/// any also has a dictionary.
pub(crate) fn is_finished(world: &World) -> bool {
    let mut findings = world.documents.0.lock();
    findings.is_healed = true;
    let namespace = || world.state().namespace_id(NAMESPACE).unwrap_or_default();
    let mut engines = world.nodes.iter().filter_map(|machine| machine.process.as_ref()?.node.engine());
    findings.has_read_all
        && engines.all(|engine| {
            let report = engine.compression_report(CompressionRequest::new(namespace(), false));
            report.is_none_or(|report| report.has_dictionary || report.items == 0)
        })
}

/// The key ends in a character for which the simulated router stores a plain value.
fn name(key: usize) -> String {
    format!("document-{key}.")
}

/// Every second round has other field names, to which the previous dictionary does not apply.
fn document(key: usize, round: u64) -> Vec<u8> {
    let mut shape = StdRng::seed_from_u64(round / 2);
    let fields: String = (0..4).map(|at| format!(r#","{:032x}":{}"#, shape.random::<u128>(), key * at)).collect();
    format!(r#"{{"round":{round}{fields}}}"#).into_bytes()
}

async fn create_namespace(router: &Router) -> NamespaceId {
    let values =
        [(Field::Compression, Some(1)), (Field::CompressionMethod, Some(CompressionMethod::Dictionary as u64))];
    loop {
        let command = match router.state().namespace_id(NAMESPACE) {
            Some(namespace) if router.state().uses_dictionary(namespace) => return namespace,
            Some(namespace) => Command::patch(namespace, Backend::Memory, &values),
            None => Command::CreateNamespace { name: NAMESPACE.to_owned() },
        };
        // A failed proposal is repeated by the loop.
        let _ = router.propose(command, Deadline::after(TIMEOUT)).await;
        sleep(Duration::from_millis(50)).await;
    }
}

impl Documents {
    pub(crate) fn complaints(&self) -> Vec<String> {
        self.0.lock().complaints.clone()
    }

    /// Runs rounds until the run is over. Each rewrites most documents, so that values of several dictionaries coexist.
    pub(crate) async fn run(self, router: Arc<Router>, work: Workload, seed: u64) {
        work.running.fetch_add(1, Relaxed);
        let (namespace, mut random) = (create_namespace(&router).await, StdRng::seed_from_u64(seed));
        for round in (0..).take_while(|_| !work.is_over.load(Relaxed)) {
            let (is_healed, mut hits) = (self.0.lock().is_healed, 0);
            let mut clear_at = (!is_healed && random.random_bool(0.15)).then(|| random.random_range(0..KEYS));
            for first in (0..KEYS).step_by(200) {
                let (keys, deadline) = (first..first + 200, Deadline::after(TIMEOUT));
                let written = keys.clone().filter(|_| is_healed || random.random_bool(0.9));
                let writes = written.map(async |key| {
                    router.set(namespace, (&name(key), &document(key, round), &[]), Vec::new(), deadline).await
                });
                let clear = clear_at.take_if(|at| keys.contains(at)).map(|_| router.clear(namespace, deadline));
                tokio::join!(join_all(writes), join_all(clear));
                let reads = join_all(keys.map(|key| self.read(&router, namespace, key))).await;
                hits += reads.into_iter().filter(|is_hit| *is_hit).count();
                sleep(Duration::from_millis(100)).await;
            }
            work.trace.log(now_ms(), "documents", &(round, hits));
            self.0.lock().has_read_all |= is_healed && hits == KEYS;
        }
        work.running.fetch_sub(1, Relaxed);
    }

    /// Reads a document, checks it, and returns whether it was found.
    async fn read(&self, router: &Router, namespace: NamespaceId, key: usize) -> bool {
        let answer = router.get(namespace, &name(key), key.is_multiple_of(2), Deadline::after(TIMEOUT)).await;
        let is_right = match &answer {
            Answer::Hit(value, _) => {
                let round =
                    serde_json::from_slice::<serde_json::Value>(value).ok().and_then(|read| read["round"].as_u64());
                round.is_some_and(|round| *value == document(key, round))
            }
            Answer::Refused(why) | Answer::Unknown(why) => !why.contains("Unreadable"),
            _ => true,
        };
        if !is_right {
            self.0.lock().complaints.push(format!("{} {} was read as {answer:?}", now_ms(), name(key)));
        }
        matches!(answer, Answer::Hit(..))
    }
}
