//! The `bench` command, which measures throughput and latency from this machine, for one kind of request at a time.
//!
//! The results include the client's own overhead. If it saturates its machine, several instances are needed to saturate
//! the cluster. A caller whose request is shed backs off, and that request counts for neither throughput nor latency.

mod namespace;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Context;
use hdrhistogram::Histogram;
use indicatif::ProgressBar;
use rand::distr::{Alphanumeric, SampleString};
use reqwest::Method;
use ringhold_rpc::Backoff;
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::sleep};

use self::namespace::Namespace;
use super::progress;
use crate::{
    build_info,
    cli::{BenchArgs, Output},
    client::{Client, Path, reason},
    failure::Failure,
    fields::Fields,
    output::{print_line, table},
    terminal::print_note,
};

/// The requests to measure, named by the last segment of their path.
const MEASURED: [&str; 4] = ["set", "get", "set-batch", "get-batch"];
/// The seconds by which the items' TTL outlasts the run, so that they expire if the cleanup fails.
const EXTRA_TTL_SECONDS: u64 = 60;
/// The bounds of the pause after a shed request.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// The words with which a node and a router shed a request. Its status and code are those of any outage.
const SHED_DETAILS: [&str; 2] = ["is overloaded", "more requests than the router can serve"];

/// The state that all concurrent callers share.
struct Work {
    client: Client,
    arguments: BenchArgs,
    keys: Vec<String>,
    value: String,
}

/// The results for one kind of request.
struct Results {
    request: &'static str,
    items_per_second: f64,
    /// The latency of each successful request, in microseconds.
    times: Histogram<u64>,
    /// The number of requests that were shed, wholly or in part.
    shed: u64,
}

/// Stores the test items, measures each kind of request, and removes the items again, even after Ctrl-C.
pub(super) async fn bench(arguments: &BenchArgs, client: &Client) -> Result<(), Failure> {
    build_info::UNOPTIMISED.into_iter().for_each(print_note);
    let run: u64 = rand::random();
    let namespace = Namespace::choose(client, run).await?;
    let work = Arc::new(Work {
        client: namespace.client.clone(),
        arguments: arguments.clone(),
        keys: (0..arguments.keys).map(|number| format!("bench:{run:016x}:{number}")).collect(),
        value: Alphanumeric.sample_string(&mut rand::rng(), arguments.value_size as usize),
    });
    let measured = tokio::select! {
        measured = work.measure_all() => measured,
        _ = tokio::signal::ctrl_c() => Err(Failure::Negative("interrupted".to_owned())),
    };
    let removed = work.for_all_keys("delete-batch").await.and(namespace.delete_if_temporary().await);
    let measured = measured?;
    removed?;
    for Results { request, shed, times, .. } in measured.iter().filter(|results| results.shed > 0) {
        let all = shed + times.len();
        print_note(&format!(
            "{request}: the cluster was overloaded and shed {shed} of {all} requests; try fewer --callers"
        ));
    }
    print_line(&match client.output {
        Output::Json => json!({"results": measured.iter().map(Results::json).collect::<Vec<_>>()}).to_string(),
        Output::Table => {
            table(&["request", "items/s", "median", "99 %", "longest"], measured.iter().map(Results::row).collect())
        }
    })
}

impl Work {
    async fn measure_all(self: &Arc<Self>) -> Result<Vec<Results>, Failure> {
        self.for_all_keys("set-batch").await?;
        let length = self.arguments.seconds * 1_000 * MEASURED.len() as u64;
        let bar = progress::bar(Some(length), "{msg:9} {wide_bar} {eta} left");
        let mut measured = Vec::new();
        for request in MEASURED {
            bar.set_message(request);
            measured.push(self.measure(request, &bar).await?);
        }
        bar.finish_and_clear();
        Ok(measured)
    }

    async fn measure(self: &Arc<Self>, request: &'static str, bar: &ProgressBar) -> Result<Results, Failure> {
        let (begin, before) = (Instant::now(), bar.position());
        let length = Duration::from_secs(self.arguments.seconds);
        let items = if request.ends_with("-batch") { self.batch() } else { 1 };
        let mut callers = JoinSet::new();
        for _ in 0..self.arguments.callers {
            let (work, bar) = (self.clone(), bar.clone());
            callers.spawn(async move {
                let (mut times, mut shed) = (histogram(), 0);
                while begin.elapsed() < length {
                    let first = rand::random_range(0..=work.keys.len() - items);
                    let latency = work.call_with_backoff(request, &work.keys[first..first + items], &mut shed).await?;
                    times.record(latency.as_micros() as u64).context("cannot record a latency")?;
                    bar.set_position(before + begin.elapsed().min(length).as_millis() as u64);
                }
                Ok::<_, Failure>((times, shed))
            });
        }
        let (mut times, mut shed) = (histogram(), 0);
        while let Some(ended) = callers.join_next().await {
            let (own_times, own_shed) = ended.context("a benchmark client task failed")??;
            times.add(own_times).context("cannot merge the latency histograms")?;
            shed += own_shed;
        }
        let items_per_second = (times.len() * items as u64) as f64 / begin.elapsed().as_secs_f64();
        Ok(Results { request, items_per_second, times, shed })
    }

    async fn for_all_keys(&self, request: &str) -> Result<(), Failure> {
        for keys in self.keys.chunks(self.batch()) {
            self.call_with_backoff(request, keys, &mut 0).await?;
        }
        Ok(())
    }

    fn batch(&self) -> usize {
        self.keys.len().min(self.arguments.batch as usize)
    }

    /// Retries a request while it is shed, for at most the client's timeout, and counts those attempts in `shed`. Returns the
    /// latency of the attempt that succeeded.
    async fn call_with_backoff(&self, request: &str, keys: &[String], shed: &mut u64) -> Result<Duration, Failure> {
        let (begin, mut backoff) = (Instant::now(), Backoff::new(BACKOFF_MIN, BACKOFF_MAX));
        loop {
            let sent_at = Instant::now();
            match self.call(request, keys).await {
                Err(failure) if is_shed(&failure) && begin.elapsed() < self.client.timeout => *shed += 1,
                ended => return ended.map(|()| sent_at.elapsed()),
            }
            sleep(backoff.pause()).await;
        }
    }

    /// Sends one request. A rejected item is an error. A miss is not, because a full cache evicts items.
    async fn call(&self, request: &str, keys: &[String]) -> Result<(), Failure> {
        let path = Path::new(&format!("/api/cache/{request}"));
        let backend = self.arguments.target.backend.as_deref();
        let ttl = self.arguments.seconds * MEASURED.len() as u64 + EXTRA_TTL_SECONDS;
        let item = |key: &String| json!({"key": key, "value": self.value, "ttl": ttl, "backend": backend});
        let (path, body) = match request {
            "get" => {
                return self
                    .client
                    .call(Method::GET, &path.segment(&keys[0]).query("backend", backend))
                    .await
                    .map(drop);
            }
            "set" => (path, item(&keys[0])),
            "set-batch" => (path, keys.iter().map(item).collect()),
            _ => (path.query("backend", backend), json!(keys)),
        };
        let response = self.client.call_with(Method::POST, &path, body.to_string()).await?;
        if response.fields().number("failed_count").unwrap_or_default() == 0 {
            return Ok(());
        }
        let results = response.list("results")?;
        let error = results.iter().find_map(|result: &Fields<'_>| result.get("error")).map(reason);
        Err(Failure::failed(format!("{request}: {}", error.unwrap_or_default())))
    }
}

impl Results {
    /// Returns the p50, p99 and maximum latency, in microseconds.
    fn times_us(&self) -> [u64; 3] {
        [self.times.value_at_quantile(0.5), self.times.value_at_quantile(0.99), self.times.max()]
    }

    fn row(&self) -> Vec<String> {
        let times = self.times_us().map(|time| format!("{:.2} ms", time as f64 / 1_000.0));
        [self.request.to_owned(), format!("{:.0}", self.items_per_second)].into_iter().chain(times).collect()
    }

    fn json(&self) -> Value {
        let [p50_us, p99_us, max_us] = self.times_us();
        let (request, requests) = (self.request, self.times.len());
        json!({"request": request, "requests": requests, "items_per_second": self.items_per_second.round(), "p50_us": p50_us, "p99_us": p99_us, "max_us": max_us,
            "shed_requests": self.shed})
    }
}

fn is_shed(failure: &Failure) -> bool {
    let text = failure.text();
    SHED_DETAILS.iter().any(|detail| text.contains(detail))
}

/// Creates an auto-resizing histogram with three significant digits.
fn histogram() -> Histogram<u64> {
    Histogram::new(3).expect("it may have up to five digits")
}
