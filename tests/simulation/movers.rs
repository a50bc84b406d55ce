//! Clients that rename an item back and forth while it is cleared or invalidated. In any interleaving, the item must be
//! gone afterwards.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use rand::{RngExt as _, rngs::StdRng};
use ringhold_router::simulated::{Answer, Client as Router};
use ringhold_rpc::Deadline;

use crate::{client::Workload, determinism::now_ms};

/// The replies to `SELECT` and `FLUSHDB`.
const DONE: &str = "+OK\r\n+OK\r\n";
/// The timeout of an invalidation, which is a router's default.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The violations that these clients have found.
#[derive(Clone, Default)]
pub(crate) struct Movers(Arc<Mutex<Vec<String>>>);

impl Movers {
    pub(crate) fn complaints(&self) -> Vec<String> {
        self.0.lock().clone()
    }
}

/// Runs one race between `RENAME` and either `FLUSHDB` or an invalidation by prefix, in a database that the first call creates.
pub(crate) async fn move_during_removal(router: &Router, work: &Workload, random: &mut StdRng) {
    let say = async |commands: String| router.say(&format!("SELECT 2\r\n{commands}\r\n")).await;
    let (round, is_cleared) = (work.values.fetch_add(1, Relaxed), Mutex::new(None));
    let (a, b, delay) =
        (format!("{round}:a"), format!("{round}:b"), Duration::from_millis(random.random_range(0..100)));
    let is_invalidated = random.random_bool(0.5);
    let stored = say(format!("SET {a} old")).await;
    let moves = async {
        while is_cleared.lock().is_none() {
            say(format!("RENAME {a} {b}\r\nRENAME {b} {a}")).await;
        }
    };
    let clear = async {
        tokio::time::sleep(delay).await;
        let state = router.state();
        let database = state.namespaces.iter().find(|(_, namespace)| namespace.name == "db2").map(|(id, _)| *id);
        let reply = match database.filter(|_| is_invalidated) {
            Some(database) => {
                match router.remove_by_pattern(database, &format!("{round}:*"), Deadline::after(TIMEOUT)).await {
                    Answer::Removed(_) => DONE.to_owned(),
                    failed => format!("{failed:?}"),
                }
            }
            None => say("FLUSHDB".to_owned()).await,
        };
        *is_cleared.lock() = Some(reply);
    };
    futures_util::future::join(moves, clear).await;
    let (cleared, left) = (is_cleared.into_inner().unwrap_or_default(), say(format!("EXISTS {a} {b}")).await);
    work.trace.log(now_ms(), "mover", &(round, &stored, &cleared, &left));
    if cleared != DONE || left != "+OK\r\n:0\r\n" {
        work.movers.0.lock().push(format!("{} the removal replied {cleared:?}, and then EXISTS {left:?}", now_ms()));
    }
}
