"""The page's chart in SVG: the ratio to direct against the body's size. Its colours suit light and dark backgrounds."""

import math
from statistics import median

from .report import ratios

WIDTH, HEIGHT = 720, 360
LEFT, RIGHT, TOP, BOTTOM = 50, 710, 55, 305
GREY = "#767d86"
# Name, colour, dashes, and where its key begins.
SERIES = (("bellhop", "#2f7fe0", "none", 460), ("two HAProxies", "#c9650d", "7 5", 565))
TITLE = "From publisher to consumer: rate relative to direct"
TICKS = (0.01, 0.1, 0.2, 0.3, 0.5, 0.7, 1, 1.5, 2, 3, 5, 10, 100)


def text(x, y, words, anchor="middle", colour=GREY):
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{colour}">{words}</text>'


def path(points, colour, style):
    places = " ".join(f"{x:.0f},{y:.0f}" for x, y in points)
    return f'<polyline points="{places}" fill="none" stroke="{colour}" {style}/>'


def share(value, least, most):
    """Its place on a logarithmic axis, from 0 to 1."""
    return math.log(value / least, most / least)


def chart(sizes, series):
    """`sizes` has the bytes by a size's title. For each of SERIES, `series` has both sides' rates by that title."""
    shown = [0.99, 1.01, *(ratio for each in series for sides in each.values() for ratio in ratios(*sides))]
    bottom = max((tick for tick in TICKS if tick <= min(shown)), default=min(shown))
    top = min((tick for tick in TICKS if tick >= max(shown)), default=max(shown))

    def x(title):
        return LEFT + 25 + (RIGHT - LEFT - 55) * share(sizes[title], min(sizes.values()), max(sizes.values()))

    def y(ratio):
        return BOTTOM - (BOTTOM - TOP) * share(ratio, bottom, top)

    shapes = [text(10, 24, TITLE, "start"), *(text(x(title), BOTTOM + 22, title) for title in sizes),
              text((LEFT + RIGHT) / 2, HEIGHT - 10, "body size (points are medians; bars span all pairs)"),
              text(RIGHT, y(1) + 18, "direct", "end")]
    for tick in (each for each in TICKS if bottom <= each <= top):
        style = 'id="direct" stroke-width="2"' if tick == 1 else 'opacity="0.3"'
        shapes += path([(LEFT, y(tick)), (RIGHT, y(tick))], GREY, style), text(LEFT - 8, y(tick) + 5, f"{tick}×", "end")
    # The second series stands a little to the right, so that no bar hides another.
    for (name, colour, dashes, key_x), pairs, shift in zip(SERIES, series, (0, 9)):
        style = f'stroke-width="2.5" stroke-dasharray="{dashes}"'
        points = [(x(title) + shift, y(median(ours) / median(direct))) for title, (ours, direct) in pairs.items()]
        shapes += (path([(key_x, 19), (key_x + 31, 19)], colour, style), text(key_x + 38, 24, name, "start", colour),
                   path(points, colour, style))
        for (across, down), sides in zip(points, pairs.values()):
            ends = [(across, y(end(ratios(*sides)))) for end in (min, max)]
            shapes += (path(ends, colour, 'stroke-width="3" opacity="0.5"'),
                       f'<circle cx="{across:.0f}" cy="{down:.0f}" r="4" fill="{colour}"/>')
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" viewBox="0 0 {WIDTH} {HEIGHT}"',
                      '     font-family="sans-serif" font-size="15">', f"<title>{TITLE}</title>", *shapes, "</svg>\n"])
