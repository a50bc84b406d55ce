//! Network fault injection. All traffic to a node passes through a TCP proxy in the test process.
//!
//! ```text
//!  node 0 ──┐                         ┌── rule 0→1 ──►┐
//!  node 2 ──┼──► address that node 1 ─┤               ├──► address that node 1
//!  router ──┘    advertises           └◄── rule 1→0 ──┘    listens on
//! ```
//!
//! A [`rule`] applies to one direction between two processes, on all of their connections, whichever side opened them.
//! The proxy identifies the connecting process by the owner of the peer socket (`owner`), so it needs no knowledge of
//! the protocol. `pipe` forwards the bytes.

mod owner;
mod pipe;
pub mod rule;

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::JoinHandle,
    time::Duration,
};

use rule::{Party, Rule};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Notify, watch},
    task::JoinSet,
};
use tokio_util::sync::CancellationToken;

/// The pause after `accept` has failed.
const PAUSE: Duration = Duration::from_millis(10);

/// The proxies of all nodes. They run on their own thread until this value is dropped.
#[derive(Debug)]
pub struct Network {
    shared: Arc<Shared>,
    runtime: tokio::runtime::Handle,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    /// Maps the id of each registered process to the node or router that it runs.
    processes: Mutex<HashMap<u32, Party>>,
    /// The address that each node listens on behind its proxy.
    behind: Mutex<HashMap<Party, SocketAddr>>,
    rules: Mutex<HashMap<(Party, Party), watch::Sender<Rule>>>,
    /// Ends the connections that are open.
    reset: Notify,
}

impl Shared {
    fn rule(&self, from: Party, to: Party) -> watch::Receiver<Rule> {
        lock(&self.rules).entry((from, to)).or_insert_with(|| watch::Sender::new(Rule::Pass)).subscribe()
    }
}

impl Network {
    /// Starts the proxies' thread, without any proxy yet.
    pub fn start() -> Self {
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let handle = runtime.handle().clone();
        let thread = std::thread::spawn(move || runtime.block_on(stopped.cancelled()));
        Self { shared: Arc::default(), runtime: handle, stop, thread: Some(thread) }
    }

    /// Starts a proxy that forwards `advertised` to the node's `listen` address. Call it again if the listen address
    /// changes.
    pub fn add_node(&self, node: usize, advertised: SocketAddr, listen: SocketAddr) {
        let to = Party::Node(node);
        if lock(&self.shared.behind).insert(to, listen).is_some() {
            return;
        }
        let (shared, stop) = (Arc::clone(&self.shared), self.stop.clone());
        let listener = std::net::TcpListener::bind(advertised).expect("the address is free");
        listener.set_nonblocking(true).expect("a socket can be set so");
        // The task ends when the network's runtime is dropped.
        self.runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).expect("the runtime runs");
            stop.run_until_cancelled(serve(&shared, to, listener)).await;
        });
    }

    /// Registers the process id of a party. Call it again after each restart.
    pub fn register_process(&self, party: Party, process: u32) {
        let mut processes = lock(&self.shared.processes);
        processes.retain(|_, other| *other != party);
        processes.insert(process, party);
    }

    /// Sets the rule for traffic from `from` to `to`.
    pub fn set(&self, from: Party, to: Party, rule: Rule) {
        let mut rules = lock(&self.shared.rules);
        rules.entry((from, to)).or_insert_with(|| watch::Sender::new(Rule::Pass)).send_replace(rule);
    }

    /// Sets the rule for both directions between two parties.
    pub fn set_both(&self, one: Party, other: Party, rule: Rule) {
        self.set(one, other, rule);
        self.set(other, one, rule);
    }

    /// Partitions the network: holds back all traffic between the two groups, in both directions.
    pub fn cut(&self, one: &[Party], other: &[Party]) {
        for a in one {
            other.iter().for_each(|b| self.set_both(*a, *b, Rule::Hold));
        }
    }

    /// Resets all open connections. New ones can be opened at once.
    pub fn reset_all(&self) {
        self.shared.reset.notify_waiters();
    }

    /// Removes all faults. Data that was held back is delivered, as TCP would retransmit it.
    pub fn heal(&self) {
        for rule in lock(&self.shared.rules).values() {
            rule.send_replace(Rule::Pass);
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, its message has already been printed.
            let _ = thread.join();
        }
    }
}

/// Accepts connections for one node until the task is cancelled.
async fn serve(shared: &Arc<Shared>, to: Party, listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((near, peer)) = listener.accept().await else {
            // The likely cause is the limit on open files, so wait for some connections to close.
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        while connections.try_join_next().is_some() {}
        connections.spawn(pass(Arc::clone(shared), to, near, peer));
    }
}

/// Forwards one connection until it closes.
async fn pass(shared: Arc<Shared>, to: Party, near: TcpStream, peer: SocketAddr) {
    let (processes, local) = (lock(&shared.processes).clone(), near.local_addr().expect("it is connected"));
    // Reading `/proc` is slow enough to delay other connections, so it runs on a blocking thread.
    let owner = tokio::task::spawn_blocking(move || owner::of(peer, local, &processes));
    let Ok(Some(from)) = owner.await else { return };
    let listen = lock(&shared.behind).get(&to).copied().expect("it was added");
    let (there, back) = (shared.rule(from, to), shared.rule(to, from));
    tokio::select! {
        () = pipe::connect(near, listen, there, back) => {}
        () = shared.reset.notified() => {}
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
