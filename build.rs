//! Tells the binary of a release which commit it is made from, and the tests which programs are installed, so that those which need a missing
//! one are shown as ignored, with the reason. With `RINGHOLD_REQUIRE_TOOLS=1`, none is ignored, and a missing program fails its tests.

use std::{env, fs, path::PathBuf, process::Command};

const PROGRAMS: [(&str, &str); 9] = [
    ("redis-server", "has_redis"),
    ("memcached", "has_memcached"),
    ("mariadbd", "has_mariadb"),
    ("postgres", "has_postgres"),
    ("pgbouncer", "has_pgbouncer"),
    ("strace", "has_strace"),
    ("chromium", "has_chromium"),
    ("node", "has_node"),
    ("go", "has_go"),
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=RINGHOLD_VERSION");
    // Builds for development would be made anew with each commit.
    if env::var("PROFILE").as_deref() == Ok("release") && env::var_os("RINGHOLD_VERSION").is_none() {
        tell_commit();
    }
    println!("cargo::rerun-if-env-changed=PATH");
    println!("cargo::rerun-if-env-changed=RINGHOLD_REQUIRE_TOOLS");
    let are_required = env::var("RINGHOLD_REQUIRE_TOOLS").is_ok_and(|value| value == "1");
    let path = env::var_os("PATH").unwrap_or_default();
    // Debian keeps each version of PostgreSQL in a folder outside the path.
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let folders: Vec<PathBuf> = env::split_paths(&path).chain(versions.map(|entry| entry.path().join("bin"))).collect();
    for (program, cfg) in PROGRAMS {
        println!("cargo::rustc-check-cfg=cfg({cfg})");
        let found = folders.iter().map(|folder| folder.join(program)).find(|path| path.is_file());
        // A place where it may be installed later.
        let place = found.clone().unwrap_or_else(|| PathBuf::from("/usr/bin").join(program));
        println!("cargo::rerun-if-changed={}", place.display());
        if are_required || found.is_some() {
            println!("cargo::rustc-cfg={cfg}");
        }
    }
    // The differential test compares replies byte for byte, and each version of Redis words some of them differently.
    println!("cargo::rustc-check-cfg=cfg(has_redis_7_0)");
    let version = Command::new("redis-server").arg("--version").output();
    if are_required || version.is_ok_and(|output| String::from_utf8_lossy(&output.stdout).contains(" v=7.0.")) {
        println!("cargo::rustc-cfg=has_redis_7_0");
    }
}

/// Adds the commit to the version, unless the sources are a part of some other repository, or of none.
fn tell_commit() {
    let git = |asked: &str| {
        let output = Command::new("git").arg("rev-parse").args(asked.split(' ')).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    if let (Some(""), Some(log), Some(commit)) =
        (git("--show-prefix").as_deref(), git("--git-path logs/HEAD"), git("--short=9 HEAD"))
    {
        println!("cargo::rerun-if-changed={log}");
        println!("cargo::rustc-env=RINGHOLD_VERSION={}+{commit}", env!("CARGO_PKG_VERSION"));
    }
}
