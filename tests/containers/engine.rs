//! Access to the container engine. It builds the images once, and lets one test at a time use them.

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

/// The name of the base image. `deploy/base` builds it and the load balancer's image, [`BALANCER`].
pub(crate) const BASE: &str = "ringhold-base:local";
pub(crate) const BALANCER: &str = "ringhold-haproxy:local";
/// The name and tag of the image under test, which contains this build's binary.
pub(crate) const IMAGE: (&str, &str) = ("ringhold", "under-test");

/// The lock that makes the tests run one at a time.
static MACHINE: Mutex<()> = Mutex::const_new(());

/// The cgroup v1 and v2 files that set the combined CPU weight of all containers, each with the value that equals ten
/// processes. By default all containers together weigh as much as one process, so on a busy machine nodes would lose
/// their leases.
const WEIGHTS: [(&str, &str); 2] =
    [("/sys/fs/cgroup/cpu/docker/cpu.shares", "10240"), ("/sys/fs/cgroup/docker/cpu.weight", "1000")];

/// One test's exclusive use of the container engine.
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
    /// Waits for exclusive use of the engine, and builds the images on first use.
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

/// A guard that restores the containers' CPU weight when it is dropped.
struct Weight(Vec<(&'static str, String)>);

impl Weight {
    /// Raises the containers' CPU weight. That needs root; other users must run these tests on an idle machine.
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

/// Runs a command on the host and returns its standard output. Panics if the command fails.
pub(crate) fn run(command: &mut Command) -> String {
    let Output { status, stdout, stderr } =
        command.output().unwrap_or_else(|error| panic!("{command:?} cannot be run: {error}"));
    let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    assert!(status.success(), "{command:?}: {status}\n{stdout}\n{stderr}");
    stdout.into_owned()
}

/// Builds a command with the original `DOCKER_HOST`, so that it talks to the container engine directly. The proxy in
/// `gateway.rs`, which `testcontainers` uses, supports only plain HTTP requests.
pub(crate) fn program(name: &str) -> Command {
    static HOST: OnceLock<Option<OsString>> = OnceLock::new();
    let mut command = Command::new(name);
    match HOST.get_or_init(|| std::env::var_os("DOCKER_HOST")) {
        Some(host) => command.env("DOCKER_HOST", host),
        None => command.env_remove("DOCKER_HOST"),
    };
    command
}

/// Runs `docker` with the given arguments and returns its output.
pub(crate) fn docker(arguments: &[&str]) -> String {
    run(program("docker").args(arguments))
}

/// Starts the proxy to the container engine (`gateway.rs`), and points `testcontainers` at it through `DOCKER_HOST`.
fn open_gateway() {
    let host = docker(&["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"]);
    let socket =
        host.trim().strip_prefix("unix://").expect("the engine runs on this machine: its containers are spoken to");
    let gateway = gateway::open(socket.into());
    // SAFETY: No other thread reads the environment through libc now, because the other tests are waiting for
    // `MACHINE`.
    unsafe { std::env::set_var("DOCKER_HOST", format!("unix://{}", gateway.display())) };
}

/// Returns [`IMAGE`] as `name:tag`.
pub(crate) fn image() -> String {
    format!("{}:{}", IMAGE.0, IMAGE.1)
}

/// Returns the repository's root folder.
pub(crate) fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn build_images() {
    docker(&["version"]);
    let is_there = |image: &str| !docker(&["image", "ls", "--quiet", image]).trim().is_empty();
    if !is_there(BASE) || !is_there(BALANCER) {
        run(Command::new(repository().join("deploy/base")).arg("haproxy"));
    }
    // The build context gets only the files that the Dockerfile needs, instead of the whole repository with its build
    // outputs.
    let context = tempfile::TempDir::new().expect("a temporary folder");
    let (data, binary) = (context.path().join("deploy/data"), context.path().join("ringhold"));
    std::fs::create_dir_all(&data).expect("the folder can be made");
    for file in ["deploy/data/README", "deploy/THIRD-PARTY-NOTICES", "LICENSE"] {
        std::fs::copy(repository().join(file), context.path().join(file)).expect("the file is in the repository");
    }
    std::fs::copy(ringhold_harness::process::binary(), binary).expect("the binary is there");
    let dockerfile = repository().join("deploy/Dockerfile");
    let (dockerfile, context) = (dockerfile.to_string_lossy(), context.path().to_string_lossy());
    let base = format!("BASE={BASE}");
    let arguments = ["build", "--file", &dockerfile, "--tag", &image(), "--target", "host", "--build-arg", &base];
    docker(&[&arguments[..], &["--build-arg", "BINARY=ringhold", &context]].concat());
}
