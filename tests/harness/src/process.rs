//! Child processes of the `ringhold` binary. Each is killed by its pid when its [`Process`] is dropped.

use std::{
    collections::VecDeque,
    env,
    ffi::OsStr,
    fs::File,
    net::{SocketAddr, UdpSocket},
    ops::Range,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::{LazyLock, Mutex},
    time::Instant,
};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use tokio::net::TcpSocket;

use super::wait::TIMEOUT;

/// Returns the release build that `RINGHOLD_RELEASE_BINARY` names. The tests then start it instead of their own build,
/// and hold it to the documented figures without any allowance.
pub fn release_binary() -> Option<String> {
    env::var("RINGHOLD_RELEASE_BINARY").ok()
}

/// Returns the path of the [`release_binary`], or else of the `ringhold` binary that was built with the running tests.
///
/// Cargo passes that in the environment. A test binary that is run directly, for example in a debugger, finds it beside
/// the `build` folder that it is in.
pub fn binary() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        release_binary().or_else(|| env::var("CARGO_BIN_EXE_ringhold").ok()).unwrap_or_else(|| {
            let test = env::current_exe().expect("a test knows its program");
            let build = test.ancestors().find(|folder| folder.ends_with("build")).expect("Cargo builds tests there");
            build.with_file_name("ringhold").display().to_string()
        })
    });
    &PATH
}

/// A running `ringhold` process.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    /// The file that receives the process's standard error.
    pub log: PathBuf,
    /// The file that receives the process's standard output.
    pub output: PathBuf,
}

impl Process {
    /// Starts `ringhold` with `arguments` and no inherited environment. Its output is appended to files in `folder`.
    pub fn start(name: &str, folder: &Path, arguments: &[impl AsRef<OsStr>]) -> Self {
        Self::start_with(name, folder, arguments, &[])
    }

    /// Like [`Self::start`], with the given environment variables.
    pub fn start_with(
        name: &str,
        folder: &Path,
        arguments: &[impl AsRef<OsStr>],
        environment: &[(&str, &str)],
    ) -> Self {
        Self::start_of(Path::new(binary()), name, folder, arguments, environment)
    }

    /// Like [`Self::start_with`], but runs the given binary, such as an earlier release.
    pub fn start_of(
        binary: &Path,
        name: &str,
        folder: &Path,
        arguments: &[impl AsRef<OsStr>],
        environment: &[(&str, &str)],
    ) -> Self {
        std::fs::create_dir_all(folder).expect("the folder can be made");
        let (log, output) = (folder.join(format!("{name}.log")), folder.join(format!("{name}.out")));
        let child = command_of(binary, folder, arguments)
            .env("RUST_LOG", "info")
            .envs(environment.iter().copied())
            .stdout(File::options().create(true).append(true).open(&output).expect("the file can be made"))
            .stderr(File::options().create(true).append(true).open(&log).expect("the file can be made"))
            .spawn()
            .expect("the binary starts");
        Self { name: name.into(), child, log, output }
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).unwrap_or_else(|error| panic!("{} cannot be signalled: {error}", self.name));
    }

    /// Pauses the process with SIGSTOP and waits until all of its threads have stopped. SIGCONT resumes it.
    pub fn stall(&self) {
        stall(&self.child, &self.name);
    }

    /// Kills the process with SIGKILL, to simulate a crash, and waits until it has exited.
    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        let _ = self.child.wait();
    }

    /// Sends SIGTERM and waits until the process exits.
    pub fn terminate(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait()
    }

    /// Waits until the process exits.
    pub fn wait(&mut self) -> ExitStatus {
        let start = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().expect("the child can be asked") {
                return status;
            }
            assert!(start.elapsed() < TIMEOUT, "{} does not end; its log is {}", self.name, self.log.display());
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
    }

    /// Returns the process's standard error so far.
    pub fn logged(&self) -> String {
        std::fs::read_to_string(&self.log).expect("the log can be read")
    }

    /// Returns the process's standard output so far.
    pub fn printed(&self) -> String {
        std::fs::read_to_string(&self.output).expect("the output can be read")
    }

    /// Returns whether the process is still running.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("the child can be asked").is_none()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking()
            && let Ok(log) = std::fs::read_to_string(&self.log)
        {
            let tail: Vec<&str> = log.lines().rev().take(30).collect();
            eprintln!("--- the end of {}'s log", self.name);
            tail.iter().rev().for_each(|line| eprintln!("{line}"));
        }
    }
}

/// Returns a command that runs `ringhold` with `arguments` in `folder`, with an empty environment and no standard
/// input.
pub fn command(folder: &Path, arguments: &[impl AsRef<OsStr>]) -> Command {
    command_of(Path::new(binary()), folder, arguments)
}

fn command_of(binary: &Path, folder: &Path, arguments: &[impl AsRef<OsStr>]) -> Command {
    let mut command = Command::new(binary);
    command.args(arguments).current_dir(folder).env_clear().stdin(Stdio::null());
    command
}

/// The first port that [`free_address`] hands out; `PORTS` is the size of the range. The range is below the OS's
/// ephemeral ports, so that no other socket gets a port by chance between its selection and its use.
const PORT_FIRST: u16 = 12_000;
const PORTS: u16 = 20_000;
/// The number of ports that a process claims at once. It holds the first one as a UDP socket, which marks the claim.
const BLOCK_PORTS: u16 = 100;
/// The number of its latest blocks that a process keeps claimed.
const BLOCKS_KEPT: usize = 20;

/// Returns a free loopback address, for a process that must be told its port. No other test gets the same address while that
/// process restarts, not even one in another test process.
pub fn free_address() -> SocketAddr {
    static PORTS_LEFT: Mutex<(Range<u16>, VecDeque<UdpSocket>)> = Mutex::new((0..0, VecDeque::new()));
    let (left, claims) = &mut *PORTS_LEFT.lock().expect("no thread panics with the lock");
    let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
    loop {
        if let Some(free) = left.map(address).find(|address| is_free(*address)) {
            return free;
        }
        let by_pid = (std::process::id().wrapping_mul(7_919) % u32::from(PORTS / BLOCK_PORTS)) as u16 * BLOCK_PORTS;
        let first = PORT_FIRST + left.end.checked_sub(PORT_FIRST).unwrap_or(by_pid) % PORTS;
        *left = first + BLOCK_PORTS..first + BLOCK_PORTS;
        if let Ok(claim) = UdpSocket::bind(address(first)) {
            left.start = first + 1;
            claims.push_front(claim);
            claims.truncate(BLOCKS_KEPT);
        }
    }
}

/// Returns whether the address can be bound. The probe never listens: a child that another test forks meanwhile would
/// inherit the listener and block the port until it calls `exec`.
fn is_free(address: SocketAddr) -> bool {
    let probe = TcpSocket::new_v4().expect("a socket");
    probe.set_reuseaddr(true).expect("it is an option");
    probe.bind(address).is_ok()
}

/// Pauses a running child with SIGSTOP and waits until all of its threads have stopped. The signal goes to one thread,
/// and the others keep serving requests until that thread gets a core.
pub fn stall(child: &Child, name: &str) {
    let pid = Pid::from_child(child);
    kill_process(pid, Signal::STOP).unwrap_or_else(|error| panic!("{name} cannot be signalled: {error}"));
    let stopped = waitpid(Some(pid), WaitOptions::UNTRACED).expect("the child can be waited for");
    assert!(stopped.is_some_and(|(_, status)| status.stopped()), "{name} exited instead of stopping");
}
