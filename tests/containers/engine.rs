//! The container engine: one test at a time, and the images that all of them use.

#![expect(unsafe_code, reason = "`testcontainers` is told by the environment where the engine is")]

use std::{
    ffi::OsString,
    path::Path,
    process::{Command, Output},
    sync::OnceLock,
    time::Instant,
};

use tokio::sync::{Mutex, MutexGuard};

use crate::gateway;

/// What `deploy/base` makes.
pub(crate) const BASE: &str = "ringhold-base:local";
pub(crate) const BALANCER: &str = "ringhold-haproxy:local";
/// The image under test, name and tag: the binary of this build.
pub(crate) const IMAGE: (&str, &str) = ("ringhold", "under-test");

/// Held by the test that has the machine.
static MACHINE: Mutex<()> = Mutex::const_new(());

/// Where the kernel weighs all containers together, in both versions of control groups, and the weight of so many processes as a test
/// starts. Without it they share what a single process gets, and on a busy machine nodes lose their leases for want of time.
const WEIGHTS: [(&str, &str); 2] =
    [("/sys/fs/cgroup/cpu/docker/cpu.shares", "10240"), ("/sys/fs/cgroup/docker/cpu.weight", "1000")];

/// The engine, for one test.
pub(crate) struct Engine {
    since: Instant,
    _weight: Weight,
    _machine: MutexGuard<'static, ()>,
}

impl Drop for Engine {
    fn drop(&mut self) {
        println!("  the test had the machine for {:.1} s", self.since.elapsed().as_secs_f64());
    }
}

impl Engine {
    /// The engine with the images.
    pub(crate) async fn take() -> Self {
        static PREPARED: OnceLock<()> = OnceLock::new();
        let (machine, since) = (MACHINE.lock().await, Instant::now());
        PREPARED.get_or_init(|| {
            build_images();
            open_gateway();
        });
        Self { since, _weight: Weight::raise(), _machine: machine }
    }
}

/// Gives the containers their former weight when it is dropped.
struct Weight(Vec<(&'static str, String)>);

impl Weight {
    /// Only root can; others need a machine that is not busy.
    fn raise() -> Self {
        let raised = WEIGHTS.iter().filter_map(|(path, weight)| {
            let former = std::fs::read_to_string(path).ok()?;
            std::fs::write(path, weight).ok()?;
            Some((*path, former))
        });
        Self(raised.collect())
    }
}

impl Drop for Weight {
    fn drop(&mut self) {
        for (path, former) in &self.0 {
            let _ = std::fs::write(path, former);
        }
    }
}

/// Runs a program of this machine; fails the test when it fails.
pub(crate) fn run(command: &mut Command) -> String {
    let Output { status, stdout, stderr } =
        command.output().unwrap_or_else(|error| panic!("{command:?} cannot be run: {error}"));
    let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    assert!(status.success(), "{command:?}: {status}\n{stdout}\n{stderr}");
    stdout.into_owned()
}

/// A program that speaks to the engine, and not through the gateway, which is for plain requests only.
pub(crate) fn program(name: &str) -> Command {
    static HOST: OnceLock<Option<OsString>> = OnceLock::new();
    let mut command = Command::new(name);
    match HOST.get_or_init(|| std::env::var_os("DOCKER_HOST")) {
        Some(host) => command.env("DOCKER_HOST", host),
        None => command.env_remove("DOCKER_HOST"),
    };
    command
}

/// `docker` with arguments.
pub(crate) fn docker(arguments: &[&str]) -> String {
    run(program("docker").args(arguments))
}

/// From here on `testcontainers` finds the engine behind the gateway.
fn open_gateway() {
    let host = docker(&["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"]);
    let socket =
        host.trim().strip_prefix("unix://").expect("the engine runs on this machine: its containers are spoken to");
    let gateway = gateway::open(socket.into());
    // SAFETY: the C library is not asked for the environment meanwhile: the other tests wait for the machine.
    unsafe { std::env::set_var("DOCKER_HOST", format!("unix://{}", gateway.display())) };
}

/// [`IMAGE`] as one word.
pub(crate) fn image() -> String {
    format!("{}:{}", IMAGE.0, IMAGE.1)
}

/// Where the repository lies.
pub(crate) fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn build_images() {
    docker(&["version"]);
    let is_there = |image: &str| !docker(&["image", "ls", "--quiet", image]).trim().is_empty();
    if !is_there(BASE) || !is_there(BALANCER) {
        run(Command::new(repository().join("deploy/base")).arg("haproxy"));
    }
    // The context holds what the Dockerfile takes from it, and not the whole repository with its outputs.
    let context = tempfile::TempDir::new().expect("a temporary folder");
    let (data, binary) = (context.path().join("deploy/data"), context.path().join("ringhold"));
    std::fs::create_dir_all(&data).expect("the folder can be made");
    for file in ["deploy/data/README", "deploy/THIRD-PARTY-NOTICES", "LICENSE"] {
        std::fs::copy(repository().join(file), context.path().join(file)).expect("the file is in the repository");
    }
    std::fs::copy(env!("CARGO_BIN_EXE_ringhold"), binary).expect("the binary is there");
    let dockerfile = repository().join("deploy/Dockerfile");
    let (dockerfile, context) = (dockerfile.to_string_lossy(), context.path().to_string_lossy());
    let base = format!("BASE={BASE}");
    let arguments = ["build", "--file", &dockerfile, "--tag", &image(), "--target", "host", "--build-arg", &base];
    docker(&[&arguments[..], &["--build-arg", "BINARY=ringhold", &context]].concat());
}
