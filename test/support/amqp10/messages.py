"""Messages of AMQP 1.0 as sections (part 3.2 of the standard)."""

import struct

from .composites import Composite
from .errors import require
from .values import Described, Symbol, ULong, decode, encode

SECTIONS = ("header", "delivery-annotations", "message-annotations", "properties", "application-properties", "data",
            "amqp-sequence", "amqp-value", "footer")
_FIRST_CODE = 0x70
_BODIES = ("data", "amqp-sequence", "amqp-value")


def section(kind, value):
    if kind.endswith("annotations") or kind == "footer":
        value = {Symbol(key) if isinstance(key, str) else key: each for key, each in value.items()}
    return encode(Described(ULong(_FIRST_CODE + SECTIONS.index(kind)), value))


def data(body):
    return section("data", body)


def data_head(size):
    """The beginning of a data section whose bytes follow."""
    return b"\x00\x53\x75\xb0" + struct.pack("!I", size)


def message(body=b"", *, sections=None, header=None, annotations=None, application=None, footer=None, **properties):
    """An encoded message with one data section, or with the encoded `sections` as its body."""
    return b"".join((b"" if header is None else encode(Composite("header", **header)),
                     section("message-annotations", annotations) if annotations else b"",
                     encode(Composite("properties", **properties)) if properties else b"",
                     section("application-properties", application) if application else b"",
                     data(body) if sections is None else sections,
                     section("footer", footer) if footer else b""))


class Message:
    """`body` joins the data sections, and `body_raw` has the body's sections as they were encoded. `bare` is the bare
    message, which nobody on the way may change. `headers` has annotations and application properties together."""

    def __init__(self, raw):
        self.raw, self.sections, found, at = raw, [], {}, 0
        while at < len(raw):
            (descriptor, value), end = decode(raw, at)
            name = descriptor.split(":")[1] if isinstance(descriptor, str) else SECTIONS[descriptor - _FIRST_CODE]
            if self.sections:
                before = self.sections[-1][0]
                repeats = name == before and name in ("data", "amqp-sequence")
                require(repeats or SECTIONS.index(before) < SECTIONS.index(name), f"{name} comes after {before}")
            self.sections.append((name, value, raw[at:end]))
            found[name], at = value, end
        self.header = Composite.of(Described(0x70, found.get("header", [])))
        self.properties = Composite.of(Described(0x73, found.get("properties", [])))
        self.annotations = found.get("message-annotations") or {}
        self.application = found.get("application-properties") or {}
        self.footer, self.value = found.get("footer"), found.get("amqp-value")
        self.headers = {**self.annotations, **self.application}
        self.body = b"".join(value for name, value, _ in self.sections if name == "data")

    def _encoded(self, names):
        return b"".join(raw for name, _, raw in self.sections if name in names)

    @property
    def body_raw(self):
        return self._encoded(_BODIES)

    @property
    def bare(self):
        return self._encoded(("properties", "application-properties", *_BODIES))
