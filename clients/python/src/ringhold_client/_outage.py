"""Logs the failures that no caller sees, and an outage only once."""

import logging
import math
import threading
import time

from ._errors import RingholdError, UnavailableError
from ._routers import Routers

log = logging.getLogger("ringhold_client")

_QUIET_SECONDS = 10.0
"""Failures that are closer together belong to one outage even if other requests succeed, as they do under a rate limit."""


class OutageLog:
    def __init__(self, routers: Routers) -> None:
        self._routers, self._lock = routers, threading.Lock()
        self._failed_at = self._logged_at = -math.inf

    def report(self, consequence: str, error: Exception) -> None:
        """Logs a warning, unless the error continues an outage that has been logged."""
        if not isinstance(error, UnavailableError) and not (isinstance(error, RingholdError) and _is_the_caches_fault(error)):
            log.warning("%s: %s", consequence, error)
            return
        with self._lock:
            previous, self._failed_at = self._failed_at, time.monotonic()
            was_quiet = self._routers.served_at >= previous and self._failed_at - previous > _QUIET_SECONDS
            if not was_quiet and not self._logged_at < self._routers.recovered_at < self._routers.down_at:
                return
            self._logged_at = self._failed_at
        log.warning("%s: %s. Further failures are not logged until the cache has recovered.", consequence, error)


def _is_the_caches_fault(error: RingholdError) -> bool:
    return (error.status or 0) >= 500 or error.code == "http_error"
