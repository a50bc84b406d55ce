"""A page in headless Chromium, driven by the browser's own protocol over a pipe."""

from __future__ import annotations

import base64
import json
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any, Self

CHROMIUM = ("chromium", "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--no-proxy-server")
PATIENCE_S = 60.0


class Page:
    """One page. What it asked for, and what it complained of, is kept."""

    def __init__(self) -> None:
        self._folder = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        # The browser reads from descriptor 3 and writes to 4.
        arguments = [*CHROMIUM, f"--user-data-dir={self._folder.name}", "--remote-debugging-pipe", "about:blank"]
        command = ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", *arguments]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._session: str | None = None
        self._last = 0
        self.requests: list[str] = []
        self.complaints: list[str] = []
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self._session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Network", "Log"):
            self.call(f"{domain}.enable")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._session = None
        try:
            self.call("Browser.close")
            self._process.wait(PATIENCE_S)
        finally:
            self._process.kill()
            self._folder.cleanup()

    def call(self, method: str, **parameters: Any) -> dict[str, Any]:
        """Calls the browser, and notes what it tells by itself meanwhile."""
        self._last += 1
        message: dict[str, Any] = {"id": self._last, "method": method, "params": parameters}
        if self._session:
            message["sessionId"] = self._session
        assert self._process.stdin and self._process.stdout
        self._process.stdin.write(json.dumps(message).encode() + b"\0")
        self._process.stdin.flush()
        while True:
            told = self._read()
            if told.get("id") == self._last:
                assert "error" not in told, f"{method}: {told['error']}"
                result: dict[str, Any] = told["result"]
                return result
            self._note(told.get("method"), told.get("params", {}))

    def _read(self) -> dict[str, Any]:
        assert self._process.stdout
        text = bytearray()
        while (byte := self._process.stdout.read(1)) != b"\0":
            assert byte, "the browser has ended"
            text += byte
        told: dict[str, Any] = json.loads(text)
        return told

    def _note(self, event: str | None, about: dict[str, Any]) -> None:
        if event == "Network.requestWillBeSent":
            self.requests.append(about["request"]["url"])
        elif event == "Runtime.exceptionThrown":
            self.complaints.append(str(about["exceptionDetails"].get("exception", about)))
        elif event == "Runtime.consoleAPICalled" and about["type"] == "error":
            self.complaints.append(str([one.get("description", one.get("value")) for one in about["args"]]))
        elif event == "Log.entryAdded" and about["entry"]["source"] in ("security", "violation", "javascript"):
            self.complaints.append(about["entry"]["text"])

    def run(self, script: str) -> Any:
        """The value of an expression in the page."""
        told = self.call("Runtime.evaluate", expression=script, awaitPromise=True, returnByValue=True)
        assert "exceptionDetails" not in told, f"{script}: {told['exceptionDetails']}"
        return told["result"].get("value")

    def wait(self, script: str, what: str = "") -> None:
        """Waits until an expression is true."""
        end = time.monotonic() + PATIENCE_S
        while not self.run(f"Boolean({script})"):
            assert time.monotonic() < end, f"waited for {what or script}; the page says: {self.run('document.body.innerText')}"
            time.sleep(0.02)

    def wait_text(self, text: str, place: str = "body") -> None:
        """Waits until a part of the page holds a text."""
        self.wait(f"document.querySelector({json.dumps(place)})?.innerText.includes({json.dumps(text)})", f"{text!r} in {place}")

    def open(self, url: str) -> None:
        """Opens an address anew, also one that differs only in what follows `#`."""
        self.call("Page.navigate", url="about:blank")
        self.call("Page.navigate", url=url)

    def click(self, text: str, place: str = "body") -> None:
        """Clicks on the button or link that has this text or label."""
        find = f"[...document.querySelectorAll({json.dumps(place + ' :is(a, button, summary)')})].find(one => (one.ariaLabel ?? one.innerText.trim()) === {json.dumps(text)})"
        self.wait(f"{find} && !{find}.disabled", f"a button {text!r}")
        self.run(f"{find}.click()")

    def click_on(self, selector: str) -> None:
        """Clicks on the first element that a selector finds."""
        self.wait(f"document.querySelector({json.dumps(selector)})", selector)
        self.run(f"document.querySelector({json.dumps(selector)}).click()")

    def texts(self, selector: str) -> list[str]:
        """Returns the text of each element that a selector finds, with all white space as single spaces."""
        found = self.run(f"[...document.querySelectorAll({json.dumps(selector)})].map((one) => one.innerText ?? one.textContent)")
        return [" ".join(text.split()) for text in found]

    def wait_texts(self, selector: str, expected: list[str]) -> None:
        """Waits until `texts` returns exactly these."""
        end = time.monotonic() + PATIENCE_S
        while (found := self.texts(selector)) != expected:
            assert time.monotonic() < end, f"{selector} has {found} instead of {expected}; the page says: {self.texts('body')}"
            time.sleep(0.02)

    def hover(self, selector: str, across: float = 0.5) -> None:
        """Moves the pointer over an element, at a share of its width."""
        element = f"document.querySelector({json.dumps(selector)})"
        box = self.run(f"({element}.scrollIntoView({{block: 'center'}}), {element}.getBoundingClientRect().toJSON())")
        self.call("Input.dispatchMouseEvent", type="mouseMoved", x=box["x"] + across * box["width"], y=box["y"] + box["height"] / 2)

    def fill(self, selector: str, text: str) -> None:
        """Puts a text into a field, or chooses it."""
        self.wait(f"document.querySelector({json.dumps(selector)})", selector)
        self.run(
            f"(field => {{ field.value = {json.dumps(text)};"
            " for (const event of ['input', 'change']) field.dispatchEvent(new Event(event, {bubbles: true})); })"
            f"(document.querySelector({json.dumps(selector)}))"
        )

    def type(self, text: str) -> None:
        """Writes where the focus is."""
        self.call("Input.insertText", text=text)

    def press(self, key: str) -> None:
        """Presses a key."""
        text = {"text": key} if len(key) == 1 else {"text": "\r"} if key == "Enter" else {}
        code = {"Enter": 13, "Escape": 27, "ArrowDown": 40, "ArrowUp": 38, "ArrowLeft": 37, "Tab": 9}.get(key, 0)
        self.call("Input.dispatchKeyEvent", type="keyDown", key=key, windowsVirtualKeyCode=code, **text)
        self.call("Input.dispatchKeyEvent", type="keyUp", key=key, windowsVirtualKeyCode=code)

    def look(self, width: int, height: int, is_dark: bool = False) -> None:
        """Gives the page a size, and light or dark colours."""
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=width < 500)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if is_dark else "light"}
        self.call("Emulation.setEmulatedMedia", features=[scheme])

    def picture(self, path: Path) -> None:
        """Keeps a picture of what is seen."""
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot", format="png")["data"]))
