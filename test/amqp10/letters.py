"""Messages of either protocol: what a test sends, and the fields that a consumer got, with their exact types."""

import dataclasses
import re

from common import send
from support.amqp import decode_table
from support.amqp10 import Message, data, decode, message
from support.retries import publish

V1, V0 = "1.0", "0-9-1"
OTHER = {V1: V0, V0: V1}

# These describe the way that a message took.
_OF_THE_WAY = re.compile(r"\w+:((x-)?(acemq|bellhop)-.*|x-(first|last)-death-.*|x-death|x-opt-deaths|x-exchange|"
                         r"x-routing-key|x-(delivery|acquired)-count)|first_acquirer|delivery_count")
_TYPES = {code: name for name, _, codes in (each.partition(":") for each in (
    "null:40 bool:414256 ubyte:50 ushort:60 uint:435270 ulong:445380 byte:51 short:61 int:5471 long:5581 float:72 "
    "double:82 decimal:748494 char:73 timestamp:83 uuid:98 binary:a0b0 string:a1b1 symbol:a3b3 list:45c0d0 map:c1d1 "
    "array:e0f0").split()) for code in bytes.fromhex(codes)}


@dataclasses.dataclass
class Letter:
    """`fields` are the arguments of amqp10.message() or of a 0-9-1 publish. In 1.0, `body` is encoded sections.
    `fatal` names the fields and headers at which RabbitMQ closes a consumer of the other protocol."""

    protocol: str
    body: bytes
    fields: dict
    fatal: tuple = ()

    def send(self, clients, exchange, key):
        if self.protocol == V1:
            send(clients.session, f"/exchanges/{exchange}/{key}" if exchange else f"/queues/{key}",
                 message(sections=self.body, **self.fields))
        else:
            assert publish(clients.channel, exchange, key, self.body, **self.fields) == "ack"

    def without(self, *names):
        def kept(pairs):
            return {name: value for name, value in pairs.items() if name not in names}
        return dataclasses.replace(self, fields={name: kept(value) if isinstance(value, dict) else value
                                                 for name, value in kept(self.fields).items()})

    def for_any_reader(self):
        """With the header that a 0-9-1 message needs if it has a fatal one."""
        headers = self.fields.get("headers", {})
        if not headers.keys() & set(self.fatal):
            return self
        return dataclasses.replace(self, fields={**self.fields, "headers": {**headers, "x-bellhop-amqp10": "yes"}})

    def with_result(self, text):
        fields = {**self.without("content_encoding").fields, "content_type": "text/plain"}
        return dataclasses.replace(self, body=data(text) if self.protocol == V1 else text, fields=fields)


def letter(protocol, body=None, fatal=(), **fields):
    return Letter(protocol, body or (data(b"order") if protocol == V1 else b"order"), fields, fatal)


def _typed(raw, at):
    """An AMQP 1.0 value as (type, value), whichever width encodes it, and the offset behind it."""
    if raw[at] == 0:
        descriptor, at = _typed(raw, at + 1)
        value, at = _typed(raw, at)
        return (descriptor, value), at
    code, name = raw[at], _TYPES[raw[at]]
    if name in ("decimal", "float", "double"):
        end = at + 1 + (4 << (code >> 4) - 7)
        return (name, raw[at + 1:end].hex()), end
    if name not in ("list", "map") or code == 0x45:
        value, end = decode(raw, at)
        return (name, value), end
    width = 4 if code & 0x10 else 1
    count, at, items = int.from_bytes(raw[at + 1 + width:at + 1 + 2 * width], "big"), at + 1 + 2 * width, []
    for _ in range(count):
        item, at = _typed(raw, at)
        items.append(item)
    return (name, items), at


def _values(raw):
    """The sections of a body of values. RabbitMQ encodes them anew, and in 0-9-1 appends an inline body's footer."""
    sections, at = [], 0
    while at < len(raw):
        section, at = _typed(raw, at)
        sections.append(section)
    return [each for each in sections if each[0] != ("ulong", 0x78)]


def fields_of(delivery):
    """A delivery of either protocol as {"subject": ..., "application:tenant": ..., "body": ...}."""
    if not isinstance(delivery, Message):
        headers = decode_table(delivery.headers_raw, typed=True) if delivery.headers_raw else {}
        found = {**delivery.properties, **{f"header:{name}": tuple(value) for name, value in headers.items()},
                 "headers": None, "body": delivery.body}
        if found.get("type") == "amqp-1.0":
            found["body"] = _values(delivery.body)
    else:
        found = {**delivery.header.fields, "body": delivery.body or _values(delivery.body_raw),
                 "body's kind": {name for name, _, _ in delivery.sections if re.match("data|amqp-", name)},
                 **{name: (type(value).__name__, value) for name, value in delivery.properties.fields.items()}}
        places = {"message-annotations": "annotation", "application-properties": "application", "footer": "footer"}
        for name, _, raw in delivery.sections:
            if name in places:
                (_, (_, items)), _ = _typed(raw, 0)
                found.update({f"{places[name]}:{key}": value for (_, key), value in zip(items[::2], items[1::2])})
    return {name: value for name, value in found.items() if not _OF_THE_WAY.fullmatch(name)}
