//! A deterministic simulation of three replicating engines. The network delays, duplicates, reorders and drops
//! messages, and the cluster state keeps changing. A seed determines the order of events.
//!
//! ```text
//!  scheduler ─► clients ─► engines ◄─ network        World: one log of states, applied late and with gaps;
//!      │           │          ▲                             leases that end and are granted by the rules
//!      │        history       └── states, leases
//!      └─► at the end: heal, compare the replicas, check that every key's history is linearizable
//! ```
//!
//! It checks that no acknowledged write is lost and no read returns an older value (rule S5), that a retried operation
//! is applied once (S4), that replicas converge, that no request hangs, and that limits and accounting hold.
//!
//! Reading order: `world`, `log` → `links` → `client`, `history` → `steps` → `heal`. `calm` has the helpers for
//! scripted scenarios, which most other files contain.

mod account;
mod alone;
mod backlogs;
mod calm;
mod client;
mod damage;
mod dictionaries;
mod disks;
mod field_ttls;
mod fills;
mod fresh;
mod heal;
mod history;
mod intents;
mod laggards;
mod large;
mod leases;
mod limits;
mod links;
mod log;
mod overlap;
mod pinned;
mod programs;
mod replicas;
mod requests;
mod reservations;
mod retained;
mod rng;
mod silence;
mod steps;
mod structures;
mod tiers;
mod world;

pub(super) use self::calm::WIDE;
use self::world::{Kind, World};

/// The number of seeds in a normal run. `RINGHOLD_SEEDS=from..to` selects others.
const SEEDS: u64 = 400;

fn seeds() -> std::ops::Range<u64> {
    let Ok(text) = std::env::var("RINGHOLD_SEEDS") else { return 0..SEEDS };
    let (from, to) = text.split_once("..").expect("from..to");
    from.parse().expect("a number")..to.parse().expect("a number")
}

fn explore(kind: Kind) {
    for seed in seeds() {
        run(kind, seed, false);
    }
}

/// Runs the simulation for one seed, and names the seed if it fails.
fn run(kind: Kind, seed: u64, has_disks: bool) {
    let result = std::panic::catch_unwind(|| {
        let mut world = World::new(kind, seed);
        if has_disks {
            world.give_disks();
        }
        world.run();
        world.heal();
        world.finish();
    });
    if let Err(panic) = result {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        panic!("{kind:?}, seed {seed}, disks {has_disks}: {}", text.unwrap_or_default());
    }
}

#[test]
fn no_order_of_events_loses_a_write_or_shows_an_older_one() {
    explore(Kind::Plain);
}

#[test]
fn with_limits_and_expiry_replicas_stay_equal_and_limits_hold() {
    explore(Kind::Limited);
}

#[test]
#[ignore = "large: cargo test-large"]
fn it_does_not_matter_which_values_are_on_a_disk() {
    for seed in seeds() {
        run(if seed % 2 == 0 { Kind::Plain } else { Kind::Limited }, seed, true);
    }
}
