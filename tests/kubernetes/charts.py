"""Finds the chart, and takes its released versions from the history."""

import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/helm/ringhold"
# The commits of the releases, oldest first. With --reuse-values, a Helm release keeps the values of the chart that installed it.
RELEASED = ("1168c6a", "1f45d4b", "6e93ae4", "431bbbc", "f587c04", "8160781", "09923943")


def is_in_history(*commits: str) -> bool:
    return subprocess.run(["git", "-C", ROOT, "show", "--no-patch", *commits, "--"], capture_output=True, check=False).returncode == 0


def released_chart(commit: str, folder: Path) -> Path:
    """Unpacks the chart of a commit into a subfolder, and returns that."""
    assert is_in_history(commit), f"commit {commit} is not in this clone (git fetch --unshallow)"
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", f"--prefix={commit}/", f"{commit}:deploy/helm/ringhold"])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder / commit
