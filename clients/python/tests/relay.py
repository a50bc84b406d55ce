"""A load balancer in front of a real router, which misbehaves on request."""

import contextlib
import select
import socket
import threading
from collections.abc import Callable, Iterable
from urllib.parse import urlsplit


class Relay:
    def __init__(self, url: str) -> None:
        self._router = ("127.0.0.1", urlsplit(url).port or 80)
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=512)
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        self.requests: list[str] = []
        """The method and the target of each request."""
        self.connections: set[socket.socket] = set()
        self.lose: list[str] = []
        """For each entry, one request that contains it is passed on, and its connection is closed in place of the response."""
        self.forgotten: set[socket.socket] = set()
        """These connections look open, and are closed when a request arrives, as after the restart of a firewall."""
        self.respond: Callable[[str], Iterable[bytes] | None] = lambda _: None
        """May return the parts of a response in place of the router's. The connection is closed after them."""
        self._acceptor = threading.Thread(target=self._accept)
        self._acceptor.start()

    def count(self, text: str) -> int:
        return sum(text in request for request in self.requests)

    def close_connections(self) -> None:
        for connection in self.connections.copy():
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._acceptor.join()
        self._listener.close()
        self.close_connections()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self._listener.accept()[0]
                self.connections.add(client)
                threading.Thread(target=self._serve, args=[client], daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, socket.create_connection(self._router) as router:
            self._pass_on(client, router)
        self.connections.discard(client)

    def _pass_on(self, client: socket.socket, router: socket.socket) -> None:
        is_lost = False
        while data := (source := select.select([client, router], [], [])[0][0]).recv(1 << 16):
            if source is router:
                if is_lost:
                    return
                client.sendall(data)
                continue
            if client in self.forgotten:
                return
            if data.startswith((b"GET ", b"POST ", b"PUT ", b"DELETE ")):
                self.requests.append(request := data.partition(b" HTTP/")[0].decode())
                if (parts := self.respond(request)) is not None:
                    for part in parts:
                        client.sendall(part)
                    return
                if is_lost := bool(self.lose) and self.lose[0] in request:
                    del self.lose[0]
            router.sendall(data)


def response(status: int, body: bytes = b"", **headers: str) -> list[bytes]:
    lines = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in headers.items())
    return [f"HTTP/1.1 {status} Status\r\nConnection: close\r\nContent-Length: {len(body)}\r\n{lines}\r\n".encode() + body]
