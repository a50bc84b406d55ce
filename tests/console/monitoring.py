"""The Overview, Activity and Cluster screens: charts, the ring, and what they show when a node is lost."""

from __future__ import annotations

import os
import signal
import socket
from urllib.parse import urlsplit

import recording
import screens
from api import Api
from browser import Page


def charts_have_axes_and_show_values(page: Page, api: Api) -> None:
    Api(api.url, namespace="charts").post("cache/warm", {str(number): number for number in range(70)})
    page.look(1280, 800)
    api.open(page, "overview?namespace=charts&range=60")
    page.wait_texts(".chart h3", ["Throughput", "Latency", "Hit rate", "Error rate", "Items", "Memory", "Evictions"])
    # These sections load separately, and push the charts down.
    page.wait("document.querySelector('.alerts') && document.querySelector('#now .headline')")
    items = ".plot[aria-label=Items]"
    assert page.texts(f"{items} .y") == ["0", "20", "40", "60", "80"]
    assert page.texts(".plot[aria-label='Hit rate'] .y")[-1] == "100%" and page.texts(".plot[aria-label=Memory] .y")[-1].endswith("iB")
    assert page.texts(f"{items} .x") and page.run(f"Boolean(document.querySelector('{items} .line'))")
    page.hover(items, 0.99)
    page.wait_texts(f"{items} .tip b", ["70"])
    page.hover("h1")
    page.wait_texts(f"{items} .tip b", [])
    page.run(f"document.querySelector('{items}').focus()")
    page.press("ArrowLeft")
    page.wait_texts(f"{items} .tip b", ["70"])


def charts_have_a_range_and_marks(page: Page, api: Api) -> None:
    own = Api(api.url, namespace="marks")
    own.text("PATCH", "cache/config", '{"default_ttl": 77}')
    own.post("cache/set", {"key": "k", "value": 1})
    own.post("cache/get-batch", ["k", "k", "k", "missing"])
    api.open(page, "overview?namespace=marks&range=60")
    page.wait_text("The configuration changed", "#events")
    page.wait_text("75%\nlast 3 minutes", "#now")
    assert page.texts(".plot[aria-label='Error rate'] .event.configuration")
    page.fill("[name=range]", "5")
    page.wait_texts("#hour > header h2", ["Last 5 minutes"])
    page.fill("#title select", "default")
    page.wait("location.hash === '#/overview?range=5'")


def activity_names_who_sent_a_large_value_and_who_deleted_it(page: Page, api: Api, key: str) -> None:
    job = Api(api.url, api.key("uploader", scopes=["read", "write"]))
    job.post("cache/set", {"key": "huge", "value": "x" * 400_000})
    api.sign_in(page, key, "activity")
    page.wait_text("(uploader)", "#load")
    page.wait_text("huge", "#slow")
    assert any("(uploader)" in row and "391 KiB" in row for row in page.texts("#slow tr")), page.texts("#slow tr")
    page.wait("document.querySelectorAll('#routers tbody tr').length === 3")
    page.fill("[name=by]", "caller")
    page.wait_texts("#load th:not(.numeric)", ["Caller"])
    address = urlsplit(api.url)
    with socket.create_connection((address.hostname, address.port), timeout=60) as client:
        # The list has the connections with the most traffic.
        client.sendall(b"GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n")
        row = f"[...document.querySelectorAll('#clients tr')].find((row) => row.innerText.includes(':{client.getsockname()[1]}'))"
        page.wait(row)
        page.run(f"{row}.querySelector('button').click()")
        page.click("Close the connection", "dialog")
        page.wait_text("The connection was closed", "#said")
        while client.recv(1 << 20):
            pass
    job.text("DELETE", "cache/delete/huge")
    page.click("huge", "#slow")
    page.wait_text("(uploader) at 127.0.0.1, with DELETE /api/cache/delete/", "#item")


def a_total_outage_is_called_one(page: Page, api: Api, pid: int) -> None:
    api.open(page, "overview")
    page.wait("document.querySelector('#now .headline')")
    os.kill(pid, signal.SIGKILL)
    page.wait_texts(".alerts li:first-child strong", ["Total outage"])
    page.wait_texts("#health .critical", ["Outage"])
    page.wait_text("no node serves requests", "#now")


def the_ring_shows_who_holds_what_and_what_moves(page: Page, api: Api) -> None:
    page.look(1280, 800)
    api.open(page, "cluster")
    page.wait_text("All ranges are in place", "#ring")
    cluster = api.get("cluster")
    nodes = cluster["nodes"]
    assert page.texts("#ring .label") == [str(node["id"]) for node in nodes]
    lengths = page.run("[...document.querySelectorAll('#ring .primary')].map((band) => band.getTotalLength())")
    for node, length in zip(nodes, lengths, strict=True):
        assert abs(length / sum(lengths) - node["share"]) < 0.01, (node, lengths)
    assert len(page.texts("#ring .replica")) == len(cluster["placement"])
    page.wait_texts("table.nodes [data-name=Items]", [f"{node['usage']['items']:,}" for node in nodes])
    loads = page.texts("table.nodes [data-name=Load]")
    assert len(loads) == len(nodes) and all(text.endswith("ops/s") for text in loads), loads
    page.wait_text("of 100\u00a0MiB", "table.nodes")
    page.wait_text(nodes[0]["release"], "#membership")
    page.wait("document.querySelector('#round-trips tbody')?.textContent.includes(' ms')")
    page.hover("table.nodes tbody tr")
    page.wait("document.querySelectorAll('#ring .primary.dimmed').length === 2")

    def choose(action: str) -> None:
        page.click(f"Actions for node {nodes[0]['id']}")
        page.click(action, "details[open]")

    choose("Check if safe to stop")
    page.wait_text("is safe to stop", "dialog")
    page.click("Close", "dialog")
    page.wait("document.activeElement.matches('.menu:not([open]) summary')", "the focus to return to the closed menu")
    page.click("Pause rebalancing")
    page.wait_text("Resume rebalancing")
    choose("Drain node")
    page.wait_text("replicas will be filled", "dialog")
    page.click("Drain node", "dialog")
    page.wait_text("Draining", "table.nodes")
    page.wait_text("moving", "#ring figcaption")
    assert page.texts("#ring path.mark.info")
    choose("Cancel drain")
    page.click("Resume rebalancing")
    page.wait_text("All ranges are in place", "#ring")
    for action, following in (("Start maintenance", "End maintenance"), ("End maintenance", "Start maintenance")):
        page.click(action)
        page.click(action, "dialog")
        page.wait_text(following, "#membership")


def the_loss_of_a_node_is_seen(page: Page, api: Api, pid: int) -> None:
    api.open(page, "overview")
    page.wait_texts(".alerts li", ["No alerts"])
    # This keeps the other nodes from replacing the lost replicas while the screens are checked.
    api.text("POST", "cluster/pause")
    screens.visit(page, "Keys")
    page.click("Live changes")
    page.wait_texts("#found .status", ["Live"])
    with recording.expecting_a_failover(api):
        os.kill(pid, signal.SIGKILL)
    page.wait_text("Changes may be missing here", "#found")
    page.wait_texts("#found .status", ["Live"])
    screens.visit(page, "Cluster")
    page.wait_text("Down", "table.nodes")
    page.wait_text("under-replicated", "#ring figcaption")
    assert page.texts("#ring path.mark.warning") and page.texts("#ring path:is(.down, .missing)")
    screens.visit(page, "Overview")
    page.wait_text("remove it if it will never return", ".alerts")
    page.wait_text("Ranges are under-replicated", ".alerts")
    severities = page.texts(".alerts .badge")
    assert severities[0] == "Critical" and severities == sorted(severities, key=["Critical", "Warning", "Info"].index), severities
    poor = page.run(screens.POOR)
    assert not poor, poor
