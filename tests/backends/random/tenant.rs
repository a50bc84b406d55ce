//! A namespace with one backend and one client. All tenants use the same keys, so a leak between them is a violation.

use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use reqwest::Method;
use ringhold_harness::{
    client::Api,
    fleet::Fleet,
    oracle::items::{Rules, Strategy},
    resp::Client,
};
use serde_json::{Value, json};

use super::{book::Book, nodes::administer};

/// The keys that begin with `n` only ever hold integers. Those that begin with `h` hold a hash, whose field `f` counts as the
/// value.
pub const KEYS: [&str; 20] = [
    "a0", "a1", "a2", "b0", "b1", "b2", "c0", "c1", "c2", "d0", "d1", "d2", "n0", "n1", "n2", "n3", "h0", "h1", "h2",
    "h3",
];
/// The number of leading keys that hold no hash, so that `set-batch` can write them.
pub const STRING_KEYS: usize = 16;
/// The TTL of the items that expire during a run.
pub const SHORT_TTL: Duration = Duration::from_secs(3);

/// The settings of a tenant that stay the same throughout a run.
#[derive(Clone, Copy, Debug)]
pub struct Profile {
    pub backend: &'static str,
    /// The strategy that the namespace has most of the time.
    pub strategy: Strategy,
    pub rules: Rules,
}

impl Profile {
    /// Returns whether the rows are on a server, and not on the nodes' own disks.
    pub fn has_shared_rows(self, write_store: &str) -> bool {
        self.backend == "redis" || (self.rules.is_in_memory && write_store == "redis")
    }

    /// Returns whether the tenant never stores a row, and is only there to be left alone.
    pub fn is_bystander(self) -> bool {
        self.rules.is_in_memory && self.strategy == Strategy::Plain
    }
}

pub struct Tenant {
    pub name: String,
    pub profile: Profile,
    /// The namespace's current strategy.
    pub strategy: Strategy,
    /// Whether Redis commands reach the items, which takes that their backend is the cluster's default.
    pub speaks_redis: bool,
    /// Whether encryption has ever been on.
    pub has_encrypted: bool,
    pub api: Api,
    pub redis: Client,
    pub random: StdRng,
    pub book: Book,
}

impl Tenant {
    /// Creates the namespace of a Redis database.
    pub async fn create(fleet: &Fleet, database: usize, profile: Profile, start: Instant) -> Self {
        let name = format!("db{database}");
        let mut redis = Client::connect(fleet.routers()[0].redis()).await;
        assert_eq!(redis.call(&format!("SELECT {database}")).await, "OK");
        let Profile { strategy, rules, .. } = profile;
        let (api, book) = (fleet.api().in_namespace(&name), Book::new(start, &KEYS, rules));
        let random = StdRng::seed_from_u64(0);
        let mut tenant =
            Self { name, profile, strategy, speaks_redis: false, has_encrypted: false, api, redis, random, book };
        let ack = if rules.acknowledges_from_memory { "memory" } else { "disk" };
        // With so low a limit, most values are only in their rows.
        let items_max = if rules.evicts { 4 } else { 0 };
        tenant.configure(json!({"strategy": strategy.name(), "write_behind_ack": ack, "max_items": items_max})).await;
        tenant
    }

    /// Sends one random request.
    pub async fn act(&mut self) {
        let key = *KEYS.choose(&mut self.random).unwrap();
        let others: Vec<_> = KEYS
            .into_iter()
            .filter(|other| *other != key && is_counter(other) == is_counter(key) && is_hash(other) == is_hash(key))
            .collect();
        let other = *others.choose(&mut self.random).unwrap();
        if self.speaks_redis && self.random.random_bool(0.6) {
            self.act_over_redis(key, other).await;
        } else {
            self.act_over_rest(key, other).await;
        }
    }

    /// Perhaps changes the strategy, the compression and encryption, or the quota.
    pub async fn reconfigure(&mut self) {
        if self.profile.is_bystander() {
            return;
        }
        let strategy = self.rare_strategy().unwrap_or(self.profile.strategy);
        if std::mem::replace(&mut self.strategy, strategy) != strategy {
            self.configure(json!({"strategy": strategy.name()})).await;
        }
        if self.random.random_bool(0.4) {
            let [compresses, encrypts, trains]: [bool; 3] = self.random.random();
            self.has_encrypted |= encrypts;
            let method = if trains { "dictionary" } else { "lz4" };
            let fields = json!({"compression_enabled": compresses, "compression_method": method, "encryption_enabled": encrypts});
            self.configure(fields).await;
        }
        if self.book.has_quota {
            self.set_quota(&json!({})).await;
        } else if self.random.random_bool(0.15) {
            let quotas = [json!({"max_items": 3}), json!({"max_memory": 2_000}), json!({"max_value_size": 50})];
            let quota = quotas.choose(&mut self.random).unwrap();
            self.set_quota(quota).await;
        }
    }

    pub async fn configure(&mut self, fields: Value) {
        self.book.note(&format!("config {fields}"));
        administer(&self.api, Method::PATCH, &format!("/api/cache/config?backend={}", self.profile.backend), &fields)
            .await;
    }

    pub async fn set_quota(&mut self, quota: &Value) {
        self.book.note(&format!("quota {quota}"));
        administer(&self.api, Method::PUT, &format!("/api/namespaces/{}/quota", self.name), quota).await;
        self.book.has_quota = *quota != json!({});
    }

    /// Sometimes returns a strategy to use instead of the usual one.
    pub fn rare_strategy(&mut self) -> Option<Strategy> {
        let strategy = *Strategy::ALL.choose(&mut self.random).unwrap();
        (self.random.random_bool(0.3) && !self.profile.is_bystander()).then_some(strategy)
    }

    /// Returns a value that is almost certainly unique. Its length is on either side of what a node keeps in its index,
    /// and of what it compresses.
    pub fn new_text(&mut self, key: &str) -> String {
        let number = self.random.random_range(1..1_000_000_000);
        let padding = *[0, 60, 60, 1_500].choose(&mut self.random).unwrap();
        if is_counter(key) { number.to_string() } else { format!("v{number}{}", "x".repeat(padding)) }
    }

    /// Returns a TTL in seconds. The long ones differ by more than the checker's tolerance.
    pub fn new_ttl(&mut self) -> u64 {
        if self.random.random_bool(0.15) { SHORT_TTL.as_secs() } else { 600 * self.random.random_range(3..20) }
    }
}

pub fn is_hash(key: &str) -> bool {
    key.starts_with('h')
}

pub fn is_counter(key: &str) -> bool {
    key.starts_with('n')
}
