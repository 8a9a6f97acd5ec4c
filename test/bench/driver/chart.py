"""The page's chart in SVG: throughput against the body's size. Its colours suit light and dark backgrounds."""

import math
from statistics import median

WIDTH, HEIGHT = 720, 360
LEFT, RIGHT, TOP, BOTTOM = 50, 710, 50, 305
GREY = "#767d86"
SERIES = (("through bellhop", "#2f7fe0", "none"), ("direct", "#c9650d", "7 5"))
TITLE = "From publisher to consumer, MB/s"


def text(x, y, words, anchor="middle", colour=GREY):
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{colour}">{words}</text>'


def path(points, colour, style):
    places = " ".join(f"{x:.0f},{y:.0f}" for x, y in points)
    return f'<polyline points="{places}" fill="none" stroke="{colour}" {style}/>'


def chart(sizes, rates):
    """By a size's title: its bytes, and for each of SERIES the messages a second of all trials."""
    series = [{title: [rate * sizes[title] / 1e6 for rate in sides[at]] for title, sides in rates.items()}
              for at in range(len(SERIES))]
    most = max((max(values) for each in series for values in each.values()), default=1)
    step = next(digit * 10**power for power in range(9) for digit in (1, 2, 5) if 6 * digit * 10**power >= most)
    top, smallest = step * math.ceil(most / step), min(sizes.values())

    def x(title):
        return LEFT + 25 + (RIGHT - LEFT - 55) * math.log(sizes[title] / smallest, max(sizes.values()) / smallest)

    def y(value):
        return BOTTOM - (BOTTOM - TOP) * value / top

    shapes = [text(10, 24, TITLE, "start"), *(text(x(title), BOTTOM + 22, title) for title in sizes),
              text((LEFT + RIGHT) / 2, HEIGHT - 10, "body size (points are medians; bars span all trials)")]
    for value in range(0, top + 1, step):
        shapes += (path([(LEFT, y(value)), (RIGHT, y(value))], GREY, 'opacity="0.3"'),
                   text(LEFT - 8, y(value) + 5, f"{value:,}", "end"))
    for (name, colour, dashes), trials, key_x in zip(SERIES, series, (430, 615)):
        style = f'stroke-width="2.5" stroke-dasharray="{dashes}"'
        shapes += (path([(key_x, 19), (key_x + 31, 19)], colour, style), text(key_x + 38, 24, name, "start", colour),
                   path([(x(title), y(median(values))) for title, values in trials.items()], colour, style))
        for title, values in trials.items():
            ends = [(x(title), y(end(values))) for end in (min, max)]
            shapes += (path(ends, colour, 'stroke-width="3" opacity="0.5"'),
                       f'<circle cx="{x(title):.0f}" cy="{y(median(values)):.0f}" r="4" fill="{colour}"/>')
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" viewBox="0 0 {WIDTH} {HEIGHT}"',
                      '     font-family="sans-serif" font-size="15">', f"<title>{TITLE}</title>", *shapes, "</svg>\n"])
