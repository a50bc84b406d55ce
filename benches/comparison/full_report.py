"""Turns the measurements of benches/full into its table and its verdict."""

from collections import Counter
from dataclasses import dataclass

from full_load import KEY_BYTES, WRITES_PER_SECOND, Tally
from full_meter import Usage
from full_steps import ABSENCE_SECONDS, Outcome

# What a copied record takes on the wire besides its key and value, as measured in a join without load or eviction.
RECORD_METADATA_BYTES = 40
DRAIN_BYTES_RATIO_MAX = 1.2
PAUSE_RESENT_SHARE_MAX = 0.05
FAULTS = ("crash", "pause")
EXAMPLES_MAX = 5


@dataclass
class Result:
    """The measurements of one step."""

    step: str
    value_bytes: int
    # The average node's records and its limit, before the step.
    records: int
    max_memory: int
    outcome: Outcome
    usage: Usage
    tallies: list[Tally]

    @property
    def written(self) -> int:
        return sum(len(tally.written) for tally in self.tallies)

    @property
    def errors(self) -> Counter[str]:
        return sum((tally.errors for tally in self.tallies), Counter())

    @property
    def wrong_values(self) -> list[str]:
        return [text for tally in self.tallies for text in tally.wrong_values]

    def load_bytes(self, steady: "Result") -> float:
        """The bytes that this step's load would have caused in a steady cluster."""
        return self.written * steady.usage.sent_bytes / steady.written

    def minimum_bytes(self, steady: "Result") -> float:
        return self.load_bytes(steady) + self.outcome.moved_records * (KEY_BYTES + self.value_bytes + RECORD_METADATA_BYTES)

    def figures(self, steady: "Result") -> dict[str, str]:
        usage, waits = self.usage, [wait for tally in self.tallies for wait in tally.waits]
        hits, reads = sum(tally.hits for tally in self.tallies), sum(tally.reads for tally in self.tallies)
        return {
            "records per node": f"{self.records:,}",
            "duration, s": f"{usage.seconds:.1f}",
            "requests": f"{len(waits):,}",
            "failed requests": f"{self.errors.total():,}",
            "wrong or stale values": f"{len(self.wrong_values):,}",
            "leases lost by healthy nodes": f"{usage.lost_leases}",
            "longest wait, ms": f"{1000 * max(waits).seconds:,.0f}",
            "a node's CPU time in that wait, ms": f"{1000 * max(waits).cpu_seconds:,.0f}",
            "the most in any wait, ms": f"{1000 * max(wait.cpu_seconds for wait in waits):,.0f}",
            "sent between nodes, MB": f"{usage.sent_bytes / 1e6:,.1f}",
            "to the affected node, MB": f"{usage.to_subject_bytes / 1e6:,.1f}",
            "from the affected node, MB": f"{usage.from_subject_bytes / 1e6:,.1f}",
            "minimum, MB": f"{self.minimum_bytes(steady) / 1e6:,.1f}",
            "the load's part of the minimum, MB": f"{self.load_bytes(steady) / 1e6:,.1f}",
            "sent, to the minimum": f"{usage.sent_bytes / self.minimum_bytes(steady):.2f}",
            "records in fills, % of a node's": f"{100 * usage.filled_records / self.records:.1f}",
            "CPU time of all nodes, s": f"{usage.cpu_seconds:.1f}",
            "time to full redundancy, s": f"{self.outcome.recovery_seconds:.1f}",
            "peak resident memory, MiB": f"{usage.peak_resident_bytes / 2**20:,.0f}",
            "that peak, to `max_memory`": f"{usage.peak_resident_bytes / self.max_memory:.2f}",
            "hit ratio, %": f"{100 * hits / max(1, reads):.1f}",
        }

    def examples(self) -> list[str]:
        """The most common errors, and the first wrong values."""
        return [f"{count} × {error}" for error, count in self.errors.most_common(EXAMPLES_MAX)] + self.wrong_values[:EXAMPLES_MAX]

    def violations(self, steady: "Result") -> list[str]:
        """Checks the counts. Times depend on the machine, and are not checked."""
        counts = {"wrong or stale values": len(self.wrong_values), "ranges that lost all their replicas": self.usage.reset_ranges}
        if self.step not in FAULTS:
            counts |= {"failed requests": self.errors.total(), "leases lost by healthy nodes": self.usage.lost_leases}
        if self.step == "crash":
            counts["failed reads"] = sum(count for error, count in self.errors.items() if error.startswith("MGET"))
        found = [f"{name}: {count:,}" for name, count in counts.items() if count]
        if not any(tally.hits for tally in self.tallies):
            found.append("no read returned a value that could be checked")
        if self.step == "drain" and (ratio := self.usage.sent_bytes / self.minimum_bytes(steady)) > DRAIN_BYTES_RATIO_MAX:
            found.append(f"the nodes sent {ratio:.2f} times the minimum, but at most {DRAIN_BYTES_RATIO_MAX} is allowed")
        # In a small cache, the load alone changes more than the allowed share.
        allowed = max(int(PAUSE_RESENT_SHARE_MAX * self.records), int(WRITES_PER_SECOND * ABSENCE_SECONDS))
        if self.step == "pause" and self.usage.filled_records > allowed:
            found.append(f"{self.usage.filled_records:,} records were sent again, but at most {allowed:,} are allowed")
        return found


def table(results: list[Result]) -> str:
    """A Markdown table with one column per step. The first result must be that of the steady cluster."""
    columns = [result.figures(results[0]) for result in results]
    rows = [["step", *(result.step for result in results)], ["---", *["--:"] * len(results)]]
    rows += [[name, *(column[name] for column in columns)] for name in columns[0]]
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)
