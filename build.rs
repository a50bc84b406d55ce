//! Adds the commit to the version of a release build, marks an unoptimised build, and detects which external programs are
//! installed. Tests that need a missing program are shown as ignored, with the reason. With `RINGHOLD_REQUIRE_TOOLS=1`
//! none is ignored, and a missing program fails its tests.
//!
//! Cargo recompiles the package whenever this script runs, and it runs the script at every build if a
//! `rerun-if-changed` path does not exist. So only existing paths are registered. `PATH` is not registered either,
//! because it differs between a terminal and an editor. `.ci/rebuild` checks both.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

const PROGRAMS: [(&str, &str); 13] = [
    ("bash", "has_bash"),
    ("prlimit", "has_prlimit"),
    ("memcached", "has_memcached"),
    ("mariadbd", "has_mariadb"),
    ("postgres", "has_postgres"),
    ("pgbouncer", "has_pgbouncer"),
    ("strace", "has_strace"),
    ("chromium", "has_chromium"),
    ("node", "has_node"),
    ("go", "has_go"),
    ("nginx", "has_nginx"),
    ("haproxy", "has_haproxy"),
    ("ccache", "has_ccache"),
];

/// A file that changes whenever apt installs or removes a package. On other systems, `touch build.rs` makes the tests
/// notice a new program.
const PACKAGE_DATABASE: &str = "/var/lib/dpkg/status";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=RINGHOLD_VERSION");
    println!("cargo::rustc-check-cfg=cfg(unoptimised)");
    if env::var("OPT_LEVEL").as_deref() == Ok("0") {
        println!("cargo::rustc-cfg=unoptimised");
    }
    let is_release = env::var("PROFILE").as_deref() == Ok("release");
    // Only release builds include the commit, because a development build would otherwise be recompiled after each
    // commit.
    if is_release && env::var_os("RINGHOLD_VERSION").is_none() {
        add_commit_to_version();
    }
    println!("cargo::rerun-if-env-changed=RINGHOLD_REQUIRE_TOOLS");
    let are_required = env::var("RINGHOLD_REQUIRE_TOOLS").is_ok_and(|value| value == "1");
    // Only tests use the detected programs, so installing a package must not trigger another release build.
    if !is_release && !are_required {
        rerun_if_changed(PACKAGE_DATABASE);
    }
    let path = env::var_os("PATH").unwrap_or_default();
    // Debian keeps each version of PostgreSQL in a folder outside the path.
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let folders: Vec<PathBuf> = env::split_paths(&path).chain(versions.map(|entry| entry.path().join("bin"))).collect();
    for (program, cfg) in PROGRAMS {
        println!("cargo::rustc-check-cfg=cfg({cfg})");
        if are_required || folders.iter().any(|folder| folder.join(program).is_file()) {
            println!("cargo::rustc-cfg={cfg}");
        }
    }
    detect_redis(are_required);
}

/// Detects the versions and the features of Redis that tests need.
fn detect_redis(is_required: bool) {
    let printed = |program: &str, flag: &str| {
        let output = Command::new(program).arg(flag).output().map(|output| [output.stdout, output.stderr].concat());
        String::from_utf8_lossy(&output.unwrap_or_default()).into_owned()
    };
    let version = printed("redis-server", "--version");
    let major = version.split_once(" v=").and_then(|(_, number)| number.split('.').next()?.parse::<u32>().ok());
    let found = [
        ("has_redis", major >= Some(7)),
        // The differential test compares replies byte for byte, and other versions word some replies differently.
        ("has_redis_7_0", version.contains(" v=7.0.")),
        ("has_redis_tls", major >= Some(7) && printed("redis-cli", "--help").contains("--tls")),
    ];
    for (cfg, is_found) in found {
        println!("cargo::rustc-check-cfg=cfg({cfg})");
        if is_required || is_found {
            println!("cargo::rustc-cfg={cfg}");
        }
    }
}

/// Runs this script again when the file changes, if the file exists.
fn rerun_if_changed(file: &str) {
    if Path::new(file).exists() {
        println!("cargo::rerun-if-changed={file}");
    }
}

/// Adds the commit to the version, if the package is the root of a Git repository.
fn add_commit_to_version() {
    let git = |arguments: &str| {
        let output = Command::new("git").arg("rev-parse").args(arguments.split(' ')).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    if let (Some(""), Some(commit)) = (git("--show-prefix").as_deref(), git("--short=9 HEAD")) {
        // Run this script again when the commit changes. The reflog changes with every commit, but a clone may have it
        // disabled, so register `HEAD` too.
        for file in ["--git-path logs/HEAD", "--git-path HEAD"].into_iter().filter_map(git) {
            rerun_if_changed(&file);
        }
        println!("cargo::rustc-env=RINGHOLD_VERSION={}+{commit}", env!("CARGO_PKG_VERSION"));
    }
}
