//! Writes every register before a load starts, and reads all keys back through every router afterwards.

use std::net::SocketAddr;

use super::{
    book::{json_field, number_in, value_of},
    load::{Load, Shared},
    registers::{Kind, ReadTicket, Seen},
    violation::Outcome,
    worker::{Pool, integer_in},
};
use crate::{
    http::{bare, json},
    wait,
};

/// The maximum number of keys per batch request.
const BATCH_KEYS: usize = 1_000;
/// The maximum size of the values in a batch request. Routers accept bodies of up to 8 MiB.
const BATCH_BYTES: usize = 4 << 20;

impl Load {
    /// Writes every register once.
    pub async fn fill(&self) {
        let shared = &self.shared;
        let pool = Pool::new(shared.routers()[0], shared.options.timeout);
        for keys in batches(shared) {
            let mut tickets = Vec::new();
            let items: Vec<String> = keys
                .map(|key| {
                    let name = shared.names.register(key);
                    let ticket = shared.book().registers.begin_write(key).expect("nobody writes yet");
                    assert_eq!(ticket.kind, Kind::Set, "the registers are filled first");
                    tickets.push(ticket);
                    let value = value_of(&name, ticket.n, shared.options.value_bytes);
                    format!(r#"{{"key":"{name}","value":"{value}","ttl":0}}"#)
                })
                .collect();
            let body = format!("[{}]", items.join(","));
            let response = pool.call(&json("POST", "/api/cache/set-batch", &body)).await.expect("the router answers");
            let text = response.text();
            assert_eq!(json_field(&text, "failed_count"), Some("0"), "{}", &text[..text.len().min(2_000)]);
            let mut book = shared.book();
            tickets.into_iter().for_each(|ticket| book.registers.end_write(ticket, Outcome::Done));
        }
    }

    /// Returns the keys of the registers, in the order in which [`fill`](Self::fill) writes them.
    pub fn register_names(&self) -> impl Iterator<Item = String> {
        (0..self.shared.options.registers as u32).map(|key| self.shared.names.register(key))
    }

    /// Reads every key through every router and checks the values. Can be called while the load runs.
    pub async fn read_back(&self) {
        for router in &self.shared.routers() {
            self.read_back_through(*router).await;
        }
    }

    /// Reads every key through one router and checks the values.
    pub async fn read_back_through(&self, router: SocketAddr) {
        let shared = &self.shared;
        let pool = Pool::new(router, shared.options.timeout);
        for keys in batches(shared) {
            read_batch(shared, &pool, &keys.collect::<Vec<_>>()).await;
        }
        for counter in 0..shared.options.counters {
            let name = shared.names.counter(counter);
            let ticket = shared.book().counters.begin_read(counter);
            let body = get(&pool, &name).await;
            let mut book = shared.book();
            let checked = integer_in(&body).and_then(|sum| book.counters.end_read(ticket, sum.unwrap_or(0)));
            book.judge(|| name, checked);
        }
        let races: Vec<u32> = shared.book().races.keys().collect();
        for key in races {
            let name = shared.names.race(key);
            let ticket = shared.book().races.begin_read(key);
            let body = get(&pool, &name).await;
            let mut book = shared.book();
            let checked =
                integer_in(&body).and_then(|token| book.races.end_read(ticket, token.map(|token| token as u32)));
            book.judge(|| name, checked);
        }
    }
}

fn batches(shared: &Shared) -> impl Iterator<Item = std::ops::Range<u32>> {
    let (keys, each) = (shared.options.registers, BATCH_BYTES / shared.options.value_bytes.max(1));
    let each = each.clamp(1, BATCH_KEYS);
    (0..keys).step_by(each).map(move |first| first as u32..(first + each).min(keys) as u32)
}

/// Reads a key, retrying until the read succeeds. A read-back checks the stored value, not availability.
async fn get(pool: &Pool, name: &str) -> String {
    let request = bare("GET", &format!("/api/cache/get/{name}"));
    wait::until("a key to be read back", async || {
        let response = pool.call(&request).await.ok()?;
        (response.status == 200).then(|| response.text().into_owned())
    })
    .await
}

async fn read_batch(shared: &Shared, pool: &Pool, keys: &[u32]) {
    let names: Vec<String> = keys.iter().map(|key| shared.names.register(*key)).collect();
    let request = json("POST", "/api/cache/get-batch", &format!("[\"{}\"]", names.join("\",\"")));
    let (tickets, body) = wait::until("keys to be read back", async || {
        let tickets: Vec<ReadTicket> = {
            let mut book = shared.book();
            keys.iter().map(|key| book.registers.begin_read(*key)).collect()
        };
        let response = pool.call(&request).await.ok()?;
        let is_complete = response.status == 200 && json_field(&response.text(), "failed_count") == Some("0");
        is_complete.then(|| (tickets, response.text().into_owned()))
    })
    .await;
    // The results are in the order of the keys, and each contains this text exactly once.
    let mut results = body.split(r#""success":true,"found":"#).skip(1);
    let mut book = shared.book();
    for (ticket, name) in tickets.iter().zip(names) {
        let result = results.next().unwrap_or_default();
        let seen = match (json_field(result, "key"), json_field(result, "value")) {
            (Some(key), _) if key != name => Seen::Foreign(format!("the result of {key}")),
            (Some(_), Some(value)) => number_in(value, &name).map_or_else(|| Seen::Foreign(value.into()), Seen::Value),
            (Some(_), None) if result.starts_with("false") => Seen::Miss,
            _ => Seen::Foreign(format!("{result:?}")),
        };
        let checked = book.registers.end_read(ticket, &seen);
        book.judge(|| name, checked);
    }
}
