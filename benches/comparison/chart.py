"""Draws line charts as SVG images."""

import math
from collections.abc import Callable, Mapping
from html import escape

WIDTH, LEFT, RIGHT, TOP, BOTTOM = 640, 64, 616, 16, 276
LEGEND_TOP, LEGEND_LINE = BOTTOM + 62, 18
# The palette of Okabe and Ito, which colour-blind readers can tell apart. Further lines repeat it with dashes.
COLOURS = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9"]
DASHES = ["none", "8 4", "2 3", "8 3 2 3", "14 4", "4 8"]
# The name of an axis, and the label of each tick.
Axis = tuple[str, dict[float, str]]


def goodput_chart(lines: dict[str, dict[float, float]]) -> str:
    """Each line maps loads to goodputs, both as multiples of the capacity. The axis of the load is logarithmic."""
    loads = {load: f"{load:g} ×" for line in lines.values() for load in line}
    quarters = max(4, math.ceil(4 * max(share for line in lines.values() for share in line.values())))
    shares = {quarter / 4: f"{quarter / 4:.0%}" for quarter in range(0, quarters + 1, math.ceil(quarters / 8))}
    axes = ("offered load, as a multiple of the capacity", loads), ("goodput, as a share of the capacity", shares)
    return chart("Goodput against load", lines, axes, math.log)


def capacity_chart(lines: dict[str, dict[int, float]]) -> str:
    """Each line maps numbers of nodes to capacities, as multiples of that of the smallest cluster."""
    nodes = {float(count): str(count) for line in lines.values() for count in line}
    highest = math.ceil(max(ratio for line in lines.values() for ratio in line.values()))
    axes = ("nodes", nodes), (f"capacity, to that of {min(nodes):g} nodes", {float(ratio): f"{ratio} ×" for ratio in range(highest + 1)})
    return chart("Capacity against nodes", {name: dict(line.items()) for name, line in lines.items()}, axes, float)


def chart(title: str, lines: Mapping[str, Mapping[float, float]], axes: tuple[Axis, Axis], spread: Callable[[float], float]) -> str:
    """Draws lines and their legend. `spread` makes the horizontal axis linear or logarithmic."""
    (x_name, x_ticks), (y_name, y_ticks) = axes
    low, high = spread(min(x_ticks)), spread(max(x_ticks))
    top = max(*y_ticks, *(value for line in lines.values() for value in line.values()))

    def x(value: float) -> float:
        return round(LEFT + (RIGHT - LEFT) * (spread(value) - low) / (high - low or 1), 1)

    def y(value: float) -> float:
        return round(BOTTOM - (BOTTOM - TOP) * value / top, 1)

    parts = [text((LEFT + RIGHT) / 2, BOTTOM + 38, x_name), f'<g transform="rotate(-90)">{text(-(TOP + BOTTOM) / 2, 16, y_name)}</g>']
    for value, label in y_ticks.items():
        parts += [f'<path d="M{LEFT} {y(value)}H{RIGHT}" stroke="#ddd"/>', text(LEFT - 8, y(value) + 4, label, "end")]
    parts += [text(x(value), BOTTOM + 18, label) for value, label in sorted(x_ticks.items())]
    for index, (name, line) in enumerate(lines.items()):
        colour, dashes = COLOURS[index % len(COLOURS)], DASHES[index // len(COLOURS) % len(DASHES)]
        points, row = [(x(across), y(up)) for across, up in sorted(line.items())], LEGEND_TOP + index * LEGEND_LINE
        path = "M" + "L".join(f"{across} {down}" for across, down in points) + f"M{LEFT} {row - 4}h32"
        parts.append(f'<path d="{path}" fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"/>')
        parts += [f'<circle cx="{across}" cy="{down}" r="3" fill="{colour}"/>' for across, down in points]
        parts.append(text(LEFT + 40, row, name, "start"))
    height = LEGEND_TOP + len(lines) * LEGEND_LINE
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" font-family="sans-serif" font-size="12">'
    # The background keeps the text readable on a dark page.
    return "\n".join([head, f"<title>{title}</title>", '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>\n"])


def text(x: float, y: float, content: str, anchor: str = "middle") -> str:
    """Draws a label."""
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}">{escape(content)}</text>'
