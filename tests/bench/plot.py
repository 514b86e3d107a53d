"""Draws ratios as horizontal bars on a logarithmic axis, as SVG text."""

import html
import math

WIDTH, LEFT, RIGHT, TOP, BAR, GAP = 760, 260, 50, 78, 14, 12
COLORS = ("#1f5fa8", "#d98a3d")


def text(x: float, y: float, words: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {style}>{html.escape(words)}</text>'


def rect(x: float, y: float, width: float, height: float, color: str) -> str:
    return f'<rect x="{x:.0f}" y="{y:.0f}" width="{max(width, 1):.0f}" height="{height:.0f}" fill="{color}"/>'


def ratios(title: str, sides: tuple[str, str], series: list[str], rows: dict[str, list[float]]) -> str:
    """Each row has a bar for each of the series, from 1 to its ratio. `sides` say what below and above 1 mean."""
    steps = max(1, *(math.ceil(abs(math.log2(ratio))) for row in rows.values() for ratio in row))
    half = (WIDTH - LEFT - RIGHT) / 2
    middle, row_height = LEFT + half, BAR * len(series) + GAP
    bottom = TOP + row_height * len(rows)
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{bottom + 30}" font-family="sans-serif" '
             'font-size="12" fill="#222222">', rect(0, 0, WIDTH, bottom + 30, "#ffffff"),
             text(12, 24, title, 'font-size="15" font-weight="bold"'),
             text(middle - 10, TOP - 12, "\u2190 " + sides[0], 'text-anchor="end"'),
             text(middle + 10, TOP - 12, sides[1] + " \u2192")]
    for i, name in enumerate(series):
        parts += [rect(12 + 170 * i, 36, 12, 12, COLORS[i]), text(29 + 170 * i, 46, name)]
    for step in range(-steps, steps + 1):
        x = middle + half * step / steps
        parts += [rect(x, TOP - 6, 1, bottom - TOP + 6, "#dddddd" if step else "#222222"),
                  text(x, bottom + 16, f"{2.0 ** step:.3g}", 'text-anchor="middle"')]
    for number, (label, row) in enumerate(rows.items()):
        top = TOP + row_height * number
        parts.append(text(12, top + BAR * len(series) / 2 + 4, label))
        for i, ratio in enumerate(row):
            length, y = half * math.log2(ratio) / steps, top + BAR * i
            parts += [rect(middle + min(length, 0), y, abs(length), BAR - 2, COLORS[i]),
                      text(middle + length + math.copysign(5, length), y + 10, f"{ratio:.2f}",
                           'font-size="11"' + ' text-anchor="end"' * (length < 0))]
    return "\n".join([*parts, "</svg>", ""])
