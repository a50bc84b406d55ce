"""Runs a command with the proxy variables pointing at a loopback listener, and fails if anything connects to that listener."""

import os
import socketserver
import subprocess
import sys
import threading

VARIABLES = ("http_proxy", "https_proxy", "all_proxy")
requests: list[bytes] = []


class Trap(socketserver.StreamRequestHandler):
    """Records the first line of a request, and closes the connection."""

    timeout = 5

    def handle(self) -> None:
        requests.append(b"a connection without a request")
        requests[-1] = self.rfile.readline(200).strip()


def main(command: list[str]) -> int:
    with socketserver.TCPServer(("127.0.0.1", 0), Trap) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        environment = {name: value for name, value in os.environ.items() if name.lower() != "no_proxy"}
        for name in VARIABLES:
            environment[name] = environment[name.upper()] = f"http://127.0.0.1:{server.server_address[1]}"
        status = subprocess.run(command, env=environment, check=False).returncode
        server.shutdown()
    if requests:
        print(f"{len(requests)} requests went to the proxy, such as {requests[:5]}", file=sys.stderr)
    return 1 if status or requests else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
