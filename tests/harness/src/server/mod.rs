//! Real Redis, memcached and database servers, each with its own port and folder. Dropping a server stops it.

mod databases;

use std::{
    fs,
    future::ready,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use ringhold_node::backend::{
    DatabaseSettings, Driver, RedisSettings, Settings, database::Database, memcached::Memcached, redis::Redis,
};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::{
    process::{free_address, stall},
    wait,
};

/// A server process, either running or killed. It can be restarted with the same address and folder.
#[derive(Debug)]
pub struct Server {
    /// The program to run.
    pub program: PathBuf,
    /// The arguments for the next start.
    pub arguments: Vec<String>,
    /// The user that runs the server and owns its folder, or `None` for the current user.
    owner: Option<Owner>,
    /// The backend settings with which a node connects to the server.
    pub settings: Settings,
    /// The address that the server listens on.
    pub address: SocketAddr,
    /// The signal that stops the server without leaving processes or shared memory behind.
    stop_signal: Signal,
    child: Option<Child>,
    /// The server's working folder.
    pub folder: TempDir,
}

/// A user id and a group id.
type Owner = (u32, u32);

impl Server {
    /// Starts an empty Redis server and waits until it responds.
    pub async fn redis() -> Self {
        let mut server = Self::redis_with(&[]);
        server.restart().await;
        server
    }

    /// Starts a Redis server with extra arguments, separated by whitespace, and waits until it listens.
    pub async fn start_redis(options: &str) -> Self {
        let mut server = Self::redis_with(&options.split_whitespace().collect::<Vec<_>>());
        server.start_listening().await;
        server
    }

    /// Configures an empty Redis server with the extra arguments `more`, without starting it.
    pub fn redis_with(more: &[&str]) -> Self {
        let mut server = Self::new("redis-server");
        let port = server.address.port().to_string();
        server.arguments(&["--port", &port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"]);
        server.arguments(more);
        server.settings = redis_at(&format!("redis://{}", server.address));
        server
    }

    /// Starts a memcached server and waits until it responds.
    pub async fn memcached() -> Self {
        Self::memcached_with(&[]).await
    }

    /// Like [`Self::memcached`], with the extra arguments `more`.
    pub async fn memcached_with(more: &[&str]) -> Self {
        let mut server = Self::new("memcached");
        let port = server.address.port().to_string();
        // memcached requires `-u` when it runs as root, and ignores it otherwise.
        server.arguments(&["-p", &port, "-l", "127.0.0.1", "-U", "0", "-u", "root", "-t", "1"]);
        server.arguments(more);
        server.settings = Settings { memcached: vec![server.address.to_string()], ..Settings::default() };
        server.restart().await;
        server
    }

    /// Creates a server with a free address and a temporary folder, without starting it.
    pub fn new(program: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            arguments: Vec::new(),
            owner: None,
            settings: Settings::default(),
            address: free_address(),
            stop_signal: Signal::KILL,
            child: None,
            folder: TempDir::new().expect("a folder"),
        }
    }

    /// Appends arguments for the next start.
    pub fn arguments(&mut self, more: &[&str]) {
        self.arguments.extend(more.iter().map(ToString::to_string));
    }

    /// Returns the driver that a node would use for this server.
    pub fn driver(&self) -> Box<dyn Driver> {
        match &self.settings {
            Settings { redis: Some(redis), .. } => Box::new(Redis::new(redis).expect("a place")),
            Settings { database: Some(database), .. } => Box::new(Database::new(database).expect("a place")),
            settings => Box::new(Memcached::new(&settings.memcached)),
        }
    }

    /// Starts the server and waits until it responds. Data that it had only in memory is gone.
    pub async fn restart(&mut self) {
        self.start();
        let driver = self.driver();
        wait::until("the server to serve", async || driver.check().await.ok()).await;
    }

    /// Starts the server and waits until it accepts connections. Unlike [`Self::restart`], this needs no valid
    /// `settings`, so it also works for a server that requires a password.
    pub async fn start_listening(&mut self) {
        self.start();
        wait::until("the server to listen", || {
            let status = self.child.as_mut().expect("it was started").try_wait();
            assert!(matches!(status, Ok(None)), "{} ended at its start", self.program.display());
            ready(TcpStream::connect(self.address).ok())
        })
        .await;
    }

    /// Starts the server without waiting for it.
    pub fn start(&mut self) {
        assert!(self.child.is_none(), "it runs already");
        let mut command = command(&self.program, self.folder.path(), self.owner);
        let missing = |error| panic!("{} cannot be started: {error}", self.program.display());
        self.child = Some(command.args(&self.arguments).spawn().unwrap_or_else(missing));
    }

    /// Kills the server and its child processes with SIGKILL.
    pub fn kill(&mut self) {
        let all = self.signal(Signal::STOP);
        let Some(mut child) = self.child.take() else { return };
        for process in &all {
            let _ = kill_process(*process, Signal::KILL);
        }
        child.wait().expect("it ends");
        // Another process may reap the killed children much later, so do not wait for that. A child's ports and files
        // are free once its `/proc/<pid>/exe` is gone.
        let begin = Instant::now();
        while all.iter().any(|process| fs::read_link(format!("/proc/{}/exe", process.as_raw_nonzero())).is_ok()) {
            assert!(begin.elapsed() < wait::TIMEOUT, "its children do not end");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Pauses the server with SIGSTOP, and waits until it can no longer respond. Its connections stay open.
    pub fn pause(&self) {
        stall(self.child.as_ref().expect("it runs"), "the server");
        // Forked children have only one thread, so the signal alone stops them.
        self.signal(Signal::STOP);
    }

    /// Resumes a paused server.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Sends a signal to the server and its children, since some servers fork for each connection. Returns their pids.
    fn signal(&self, signal: Signal) -> Vec<Pid> {
        let main = Pid::from_child(self.child.as_ref().expect("it runs"));
        // Signal the parent first, so that it forks no more children.
        let _ = kill_process(main, signal);
        let id = main.as_raw_nonzero();
        let children = fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap_or_default();
        let children = children.split_whitespace().filter_map(|id| Pid::from_raw(id.parse().ok()?));
        let all: Vec<Pid> = std::iter::once(main).chain(children).collect();
        for child in &all[1..] {
            let _ = kill_process(*child, signal);
        }
        all
    }

    /// Sends a raw command and returns the first chunk of the reply, or `None` if the server does not respond.
    pub fn ask(&self, command: &str) -> Option<String> {
        let mut stream = TcpStream::connect(self.address).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
        stream.write_all(command.as_bytes()).ok()?;
        let mut response = vec![0; 64 * 1024];
        let count = stream.read(&mut response).ok()?;
        Some(String::from_utf8_lossy(&response[..count]).into_owned())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if self.child.is_none() {
            return;
        }
        // A paused process handles no signal except SIGKILL, so resume it first.
        self.resume();
        let Some(mut child) = self.child.take() else { return };
        let _ = kill_process(Pid::from_child(&child), self.stop_signal);
        let begin = Instant::now();
        while matches!(child.try_wait(), Ok(None)) && begin.elapsed() < Duration::from_secs(10) {
            std::thread::sleep(Duration::from_millis(1));
        }
        let _ = child.kill();
        let _ = child.wait();
    }
}

/// Returns a node's backend settings for the Redis server at `url`.
pub fn redis_at(url: &str) -> Settings {
    let redis = RedisSettings { url: url.into(), db: 0, password: None, ca_file: None };
    Settings { redis: Some(redis), ..Settings::default() }
}

/// Returns a node's backend settings for the database server at `url`.
pub fn database_at(url: String) -> Settings {
    Settings { database: Some(DatabaseSettings::Server(url)), ..Settings::default() }
}

/// Builds a command that runs in `folder` as `owner`, with its output discarded.
fn command(program: &Path, folder: &Path, owner: Option<Owner>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(folder).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // Give each server its own `TMPDIR`, because a starting MariaDB deletes the temporary tables of all servers that
    // share that folder.
    command.env("TMPDIR", folder);
    if let Some((user, group)) = owner {
        command.uid(user).gid(group);
    }
    command
}
