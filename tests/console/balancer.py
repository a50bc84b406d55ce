"""Routers behind one address, each asked in its turn."""

from __future__ import annotations

import http.client
import itertools
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self
from urllib.parse import urlsplit

# Where it listens.
FRONT = "http://127.0.0.2:"
# Of the connection, not of the answer.
OWN = {"connection", "transfer-encoding", "keep-alive", "content-length"}


class Balancer:
    """Passes requests on, by the name that they came with or by the router's own."""

    def __init__(self, *urls: str, keeps_name: bool = False) -> None:
        dropped = OWN if keeps_name else OWN | {"host"}
        routers = itertools.cycle([urlsplit(url).netloc for url in urls])
        lock = threading.Lock()

        class Handler(BaseHTTPRequestHandler):
            def answer(self) -> None:
                """Asks the next router."""
                # The browser fetches the icon whenever it likes, which must not take a router's turn.
                if self.path == "/favicon.ico":
                    self.send_response(204)
                    self.end_headers()
                    return
                with lock:
                    router = http.client.HTTPConnection(next(routers), timeout=30)
                body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
                headers = {name: value for name, value in self.headers.items() if name.lower() not in dropped}
                router.request(self.command, self.path, body or None, headers)
                told = router.getresponse()
                text = told.read()
                self.send_response(told.status)
                for name, value in told.getheaders():
                    if name.lower() not in OWN:
                        self.send_header(name, value)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)
                router.close()

            do_GET = do_POST = do_DELETE = do_PATCH = do_PUT = answer

            def log_message(self, *_: Any) -> None:
                """Says nothing."""

        self._server = ThreadingHTTPServer(("127.0.0.2", 0), Handler)
        self.url = f"{FRONT}{self._server.server_port}"

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()
