"""Makes the reads of one call count as one hit or one miss."""

from dataclasses import dataclass
from typing import Any

from ._encoding import Backend, given


@dataclass(slots=True)
class Lookup:
    backend: Backend | None
    is_counted: bool = False
    """Whether a read has got a response. The cluster leaves all later ones out of its statistics."""

    def params(self, **others: object) -> dict[str, Any]:
        """Returns the query of the next read."""
        return given(**others, backend=self.backend, peek=self.is_counted or None)
