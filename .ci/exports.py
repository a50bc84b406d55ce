"""Checks that the published Rust libraries still export what an earlier commit did.

    exports.py TOOL COMMIT [CRATE…]

TOOL is the path of cargo-semver-checks. Each of its findings fails the check, except for a new variant or field that is in the table of grown
types in the changelog's first release. Run this from the root of the clone.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

# The lints that report growth, each with a pattern that captures the type and its new member.
GROWTH = {
    "enum_variant_added": r"variant (?P<type>\w+)::?(?P<member>\w+) in ",
    "constructible_struct_adds_field": r"field (?P<type>\w+)\.(?P<member>\w+) in ",
    "enum_struct_variant_field_added": r"field (?P<member>\w+) of variant (?P<type>\w+)::\w+ in ",
}
# The tool's exit status after a complete run with findings.
LINTS_FAILED = 100
# JSON output is unstable. Only rustdoc gets RUSTC_BOOTSTRAP, because build scripts that saw it would have all dependencies checked again.
RUSTDOC = """#!/bin/sh
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow
"""
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", "target")).resolve()


def main(tool: str, commit: str, *selected: str) -> None:
    allowed = named_growth(Path("CHANGELOG.md").read_text())
    released = document_commit(commit, selected)
    current = document(Path.cwd(), selected)
    if not released:
        sys.exit(f"{commit} has no such library")
    breaks = [f"{crate}: the library is gone" for crate in released if crate not in current]
    for crate in sorted(released.keys() & current.keys()):
        found = findings(tool, released[crate], current[crate])
        found += [("reexport_missing", path) for path in sorted(lost_reexports(released[crate], current[crate]))]
        refused = [f"{crate}: {lint}: {text}" for lint, text in found if growth(lint, text) not in allowed]
        print(f"{crate}: {len(refused)} breaking, {len(found) - len(refused)} named in the changelog", flush=True)
        breaks += refused
    if breaks:
        advice = f"Restore what {commit} exported. If a wire or state type had to grow, add it to the table in CHANGELOG.md."
        sys.exit("\n".join([*breaks, advice]))


def named_growth(changelog: str) -> set[tuple[str, str]]:
    """Returns each type and new member that the first release names. Types lose their modules, which the tool does not report."""
    release = changelog.split("\n## ")[1]
    table = release.partition("| type | new variants or fields |")[2].partition("\n\n")[0]
    rows = re.findall(r"^ *\| `(?:\w+::)*(\w+)` \|(.*)", table, re.MULTILINE)
    return {(name, member) for name, members in rows for member in re.findall(r"`(\w+)`", members)}


def growth(lint: str, text: str) -> tuple[str, str] | None:
    """Returns the type and its new member, if the finding reports growth."""
    match = re.match(GROWTH[lint], text) if lint in GROWTH else None
    return (match["type"], match["member"]) if match else None


def document_commit(commit: str, selected: tuple[str, ...]) -> dict[str, Path]:
    """Returns the rustdoc JSON file of each library of a commit. The files are kept for later runs with the same compiler."""
    revision = subprocess.check_output(["git", "rev-parse", "--verify", f"{commit}^{{commit}}"], text=True).strip()
    compiler = subprocess.check_output(["rustdoc", "--version"], text=True).split()[1]
    kept = TARGET / "exports" / "-".join([revision, compiler, *selected])
    if not kept.exists():
        partial = kept.with_name(f"{kept.name}.partial")
        partial.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory() as source:
            subprocess.run(["tar", "-xmC", source], input=subprocess.check_output(["git", "archive", revision]), check=True)
            share_dependencies(Path(source))
            # With a wrapper, Cargo keeps these crates' outputs apart from the clone's, but shares those of their dependencies.
            for file in document(Path(source), selected, RUSTC_WORKSPACE_WRAPPER="env").values():
                file.replace(partial / file.name)
        partial.rename(kept)
    return {file.stem: file for file in kept.iterdir()}


def share_dependencies(source: Path) -> None:
    """Gives a workspace the clone's profiles and, where they fit, its versions of dependencies, so that each is checked only once."""
    manifest = source / "Cargo.toml"
    profiles = re.compile(r"^\[profile\..*?(?=^\[|\Z)", re.MULTILINE | re.DOTALL)
    manifest.write_text(profiles.sub("", manifest.read_text()) + "".join(profiles.findall(Path("Cargo.toml").read_text())))
    shutil.copy("Cargo.lock", source)
    subprocess.run(["cargo", "update", "--workspace", "--quiet"], cwd=source, check=True)


def document(source: Path, selected: tuple[str, ...], **variables: str) -> dict[str, Path]:
    """Builds the rustdoc JSON file of each published library at once. The tool would build each one's dependencies separately."""
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=source))
    files = {
        target["name"]: TARGET / "doc" / f"{target['name']}.json"
        for package in metadata["packages"]
        for target in package["targets"]
        if "lib" in target["kind"] and package["publish"] != [] and (not selected or package["name"] in selected)
    }
    for file in files.values():
        file.unlink(missing_ok=True)
    rustdoc = TARGET / "exports" / "rustdoc"
    rustdoc.write_text(RUSTDOC)
    rustdoc.chmod(0o755)
    # With the tests' feature of tokio, its dependants are the ones that Clippy has already checked.
    packages = [f"--package={name}" for name in selected] or ["--workspace", "--features=tokio/test-util"]
    environment = {**os.environ, **variables, "CARGO_TARGET_DIR": str(TARGET), "RUSTDOC": str(rustdoc)}
    subprocess.run(["cargo", "doc", "--locked", "--no-deps", "--lib", "--all-features", *packages], cwd=source, env=environment, check=True)
    return files


def findings(tool: str, released: Path, current: Path) -> list[tuple[str, str]]:
    """Returns the lint and the text of each failure and warning. Exits if the tool fails or its report cannot be read."""
    options = ["--release-type=minor", "--color=never", f"--baseline-rustdoc={released}", f"--current-rustdoc={current}"]
    run = subprocess.run([tool, "semver-checks", *options], check=False, capture_output=True, text=True)
    summary = re.search(r" [1-9]\d* checks: \d+ pass, (?:(\d+) fail, (\d+) warn)?", run.stderr)
    lints = re.findall(r"^--- (?:failure|warning) (\w+):(?s:.*?)^Failed in:\n((?:.+\n)+)", run.stdout, re.MULTILINE)
    failures, warnings = map(int, summary.groups("0")) if summary else (0, 0)
    if not summary or len(lints) != failures + warnings or run.returncode != (LINTS_FAILED if failures else 0):
        sys.exit(f"{run.stdout}{run.stderr}{tool} gave no complete report on {current.stem}; its exit status was {run.returncode}")
    return sorted({(lint, line.strip()) for lint, lines in lints for line in lines.splitlines()})


def lost_reexports(released: Path, current: Path) -> set[str]:
    """Returns the paths that re-exported another crate's item and are gone. The tool sees only a crate's own items."""
    return {path for path, is_foreign in exported(released) if is_foreign} - {path for path, _ in exported(current)}


def exported(file: Path) -> Iterator[tuple[str, bool]]:
    """Yields the path of each documented item in a crate's public modules, and whether another crate defines it."""
    crate = json.loads(file.read_text())
    index = {item["id"]: item for item in crate["index"].values() if item["crate_id"] == 0}

    def walk(module: int, prefix: str) -> Iterator[tuple[str, bool]]:
        for item in (index[child] for child in index[module]["inner"]["module"]["items"]):
            if item["visibility"] != "public" or "doc(hidden)" in str(item["attrs"]):
                continue
            named = item["inner"].get("use", item)
            path, is_glob = f"{prefix}::{named['name']}", named.get("is_glob")
            yield (f"{prefix}::* from {named['name']}" if is_glob else path), named["id"] not in index
            if named["id"] in index and "module" in index[named["id"]]["inner"]:
                yield from walk(named["id"], prefix if is_glob else path)

    return walk(crate["root"], file.stem)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
