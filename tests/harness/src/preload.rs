//! Builds the libraries with which tests inject faults into a process's calls of the C library.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// Compiles `source` in `folder` with `cc`, which Rust needs as its linker anyway. Returns the path for `LD_PRELOAD`.
pub(crate) fn compile(folder: &Path, name: &str, source: &str) -> PathBuf {
    let (file, library) = (folder.join(format!("{name}.c")), folder.join(format!("{name}.so")));
    std::fs::write(&file, source).expect("the folder can be written");
    let compiled = Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&file).status();
    assert!(compiled.is_ok_and(|status| status.success()), "cc, which Rust links with, makes a library");
    library
}
