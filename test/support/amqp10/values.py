"""The type system of AMQP 1.0 (part 1 of the standard). A plain int is a long, and a float a double."""

import collections
import struct
import uuid

from .errors import require

Described = collections.namedtuple("Described", "descriptor value")


class Symbol(str):
    pass


class Raw(bytes):
    """A value that is encoded already."""


class Array(list):
    """It is written only with symbols."""


UByte, UShort, UInt, ULong, Int, Timestamp = (type(name, (int,), {})
                                              for name in "UByte UShort UInt ULong Int Timestamp".split())

_CONSTANTS = {0x40: None, 0x41: True, 0x42: False, 0x43: UInt(0), 0x44: ULong(0)}
_NUMBERS = {code: (struct.Struct("!" + layout), kind) for code, layout, kind in (
    (0x56, "B", bool), (0x51, "b", int), (0x61, "h", int), (0x52, "B", UInt), (0x53, "B", ULong), (0x54, "b", Int),
    (0x55, "b", int), (0x72, "f", float), (0x73, "I", chr), (0x50, "B", UByte), (0x60, "H", UShort), (0x70, "I", UInt),
    (0x80, "Q", ULong), (0x71, "i", Int), (0x81, "q", int), (0x82, "d", float), (0x83, "q", Timestamp))}
_WIDEST = {kind: code for code, (_, kind) in _NUMBERS.items()}
_DECIMAL_BYTES = {0x74: 4, 0x84: 8, 0x94: 16}


def _sized(code, content):
    if len(content) < 256:
        return bytes([code, len(content)]) + content
    return struct.pack("!BI", code + 0x10, len(content)) + content


def _counted(code, count, content):
    if len(content) < 255 and count < 256:
        return bytes([code, len(content) + 1, count]) + content
    return struct.pack("!BII", code + 0x10, len(content) + 4, count) + content


def encode(value):
    kind = type(value)
    if value is None or kind is bool:
        return {None: b"\x40", True: b"\x41", False: b"\x42"}[value]
    if kind is ULong and value < 256:
        return bytes([0x53, value])
    if kind in _WIDEST:
        return bytes([_WIDEST[kind]]) + _NUMBERS[_WIDEST[kind]][0].pack(value)
    if kind is Raw:
        return value
    if kind is bytes:
        return _sized(0xa0, value)
    if kind in (str, Symbol):
        return _sized(0xa1 if kind is str else 0xa3, value.encode())
    if kind is uuid.UUID:
        return b"\x98" + value.bytes
    if kind is Described:
        return b"\x00" + encode(value.descriptor) + encode(value.value)
    if kind is Array:
        return _counted(0xe0, len(value), b"\xa3" + b"".join(_sized(0xa3, each.encode())[1:] for each in value))
    if kind is list:
        return _counted(0xc0, len(value), b"".join(map(encode, value)))
    if kind is dict:
        return _counted(0xc1, 2 * len(value), b"".join(encode(key) + encode(each) for key, each in value.items()))
    return encode(value.described())


def decode(data, at=0):
    """The value at this offset, and the offset behind it."""
    if data[at] == 0:
        descriptor, at = decode(data, at + 1)
        value, at = decode(data, at)
        return Described(descriptor, value), at
    return _decode_as(data[at], data, at + 1)


def _decode_as(code, data, at):
    if code in _CONSTANTS:
        return _CONSTANTS[code], at
    if code in _NUMBERS:
        layout, kind = _NUMBERS[code]
        return kind(layout.unpack_from(data, at)[0]), at + layout.size
    if code == 0x45:
        return [], at
    if code == 0x98:
        return uuid.UUID(bytes=bytes(data[at:at + 16])), at + 16
    if code in _DECIMAL_BYTES:
        return Raw(bytes([code]) + data[at:at + _DECIMAL_BYTES[code]]), at + _DECIMAL_BYTES[code]
    short = code & ~0x10
    require(short in (0xa0, 0xa1, 0xa3, 0xc0, 0xc1, 0xe0), f"unknown type {code:#x}")
    width = 4 if code & 0x10 else 1
    end = at + width + int.from_bytes(data[at:at + width], "big")
    at += width
    require(end <= len(data), "a value is cut short")
    if short == 0xa0:
        return bytes(data[at:end]), end
    if short in (0xa1, 0xa3):
        return (str if short == 0xa1 else Symbol)(data[at:end], "utf-8"), end
    items, at = _decode_items(short == 0xe0, int.from_bytes(data[at:at + width], "big"), data, at + width)
    require(at == end, "a size does not fit its elements")
    if short != 0xc1:
        return items, end
    pairs = dict(zip(items[::2], items[1::2]))
    require(2 * len(pairs) == len(items), f"a map has a key twice: {items[::2]}")
    return pairs, end


def _decode_items(is_array, count, data, at):
    items = []
    if is_array:
        if data[at] == 0:
            _, at = decode(data, at + 1)
        code, at = data[at], at + 1
    for _ in range(count):
        item, at = _decode_as(code, data, at) if is_array else decode(data, at)
        items.append(item)
    return items, at
