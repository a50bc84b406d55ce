"""Draws goodput against load as an SVG image."""

import math
from html import escape

WIDTH, LEFT, RIGHT, TOP, BOTTOM = 640, 64, 616, 16, 276
LEGEND_TOP, LEGEND_LINE = BOTTOM + 62, 18
# The palette of Okabe and Ito, which colour-blind readers can tell apart. Further lines repeat it with dashes.
COLOURS = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9"]
DASHES = ["none", "8 4", "2 3", "8 3 2 3", "14 4", "4 8"]


def goodput_chart(lines: dict[str, dict[float, float]]) -> str:
    """Each line maps loads to goodputs, both as multiples of the capacity. The axis of the load is logarithmic."""
    loads = sorted({load for line in lines.values() for load in line})
    quarters = max(4, math.ceil(4 * max(share for line in lines.values() for share in line.values())))

    def x(load: float) -> float:
        return round(LEFT + (RIGHT - LEFT) * math.log(load / loads[0]) / (math.log(loads[-1] / loads[0]) or 1), 1)

    def y(share: float) -> float:
        return round(BOTTOM - (BOTTOM - TOP) * share * 4 / quarters, 1)

    parts = [text((LEFT + RIGHT) / 2, BOTTOM + 38, "offered load, as a multiple of the capacity")]
    parts.append(f'<g transform="rotate(-90)">{text(-(TOP + BOTTOM) / 2, 16, "goodput, as a share of the capacity")}</g>')
    for share in (quarter / 4 for quarter in range(0, quarters + 1, math.ceil(quarters / 8))):
        parts += [f'<path d="M{LEFT} {y(share)}H{RIGHT}" stroke="#ddd"/>', text(LEFT - 8, y(share) + 4, f"{share:.0%}", "end")]
    parts += [text(x(load), BOTTOM + 18, f"{load:g} ×") for load in loads]
    for index, (name, line) in enumerate(lines.items()):
        colour, dashes = COLOURS[index % len(COLOURS)], DASHES[index // len(COLOURS) % len(DASHES)]
        points, row = [(x(load), y(share)) for load, share in sorted(line.items())], LEGEND_TOP + index * LEGEND_LINE
        path = "M" + "L".join(f"{left} {top}" for left, top in points) + f"M{LEFT} {row - 4}h32"
        parts.append(f'<path d="{path}" fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"/>')
        parts += [f'<circle cx="{left}" cy="{top}" r="3" fill="{colour}"/>' for left, top in points]
        parts.append(text(LEFT + 40, row, name, "start"))
    height = LEGEND_TOP + len(lines) * LEGEND_LINE
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" font-family="sans-serif" font-size="12">'
    # The background keeps the text readable on a dark page.
    return "\n".join([head, "<title>Goodput against load</title>", '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>\n"])


def text(x: float, y: float, content: str, anchor: str = "middle") -> str:
    """Draws a label."""
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}">{escape(content)}</text>'
