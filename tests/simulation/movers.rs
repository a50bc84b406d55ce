//! Clients that rename an item back and forth while its database is cleared. In any interleaving, the item must be gone
//! afterwards.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use rand::{Rng as _, rngs::StdRng};
use ringhold_router::simulated::Client as Router;

use crate::{client::Workload, determinism::now_ms};

/// The violations that these clients have found.
#[derive(Clone, Default)]
pub(crate) struct Movers(Arc<Mutex<Vec<String>>>);

impl Movers {
    pub(crate) fn complaints(&self) -> Vec<String> {
        self.0.lock().clone()
    }
}

/// Runs one race between `RENAME` and `FLUSHDB`, in a database that the first call creates.
pub(crate) async fn move_during_clear(router: &Router, work: &Workload, random: &mut StdRng) {
    let say = async |commands: String| router.say(&format!("SELECT 2\r\n{commands}\r\n")).await;
    let (round, is_cleared) = (work.values.fetch_add(1, Relaxed), Mutex::new(None));
    let (a, b, delay) = (format!("a{round}"), format!("b{round}"), Duration::from_millis(random.random_range(0..100)));
    let stored = say(format!("SET {a} old")).await;
    let moves = async {
        while is_cleared.lock().is_none() {
            say(format!("RENAME {a} {b}\r\nRENAME {b} {a}")).await;
        }
    };
    let clear = async {
        tokio::time::sleep(delay).await;
        let reply = say("FLUSHDB".to_owned()).await;
        *is_cleared.lock() = Some(reply);
    };
    futures_util::future::join(moves, clear).await;
    let (cleared, left) = (is_cleared.into_inner().unwrap_or_default(), say(format!("EXISTS {a} {b}")).await);
    work.trace.log(now_ms(), "mover", &(round, &stored, &cleared, &left));
    if cleared != "+OK\r\n+OK\r\n" || left != "+OK\r\n:0\r\n" {
        work.movers.0.lock().push(format!("{} FLUSHDB replied {cleared:?}, and then EXISTS {left:?}", now_ms()));
    }
}
