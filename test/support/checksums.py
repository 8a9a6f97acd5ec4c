"""Reads and damages the database of a spool whose bellhop has stopped."""

import contextlib
import ctypes
import ctypes.util
import sqlite3

_xxh3 = ctypes.CDLL(ctypes.util.find_library("xxhash") or "libxxhash.so.0").XXH3_64bits_withSeed
_xxh3.restype = ctypes.c_int64
_xxh3.argtypes = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_int64]


def stop(daemon):
    daemon.sigterm()
    assert daemon.wait() == 0


def sql(spool, statement, *values):
    """Runs it in the spool's first file, and gives its rows."""
    with contextlib.closing(sqlite3.connect(spool / "messages-1.db")) as database, database:
        return database.execute(statement, values).fetchall()


def ids(spool, table):
    return [number for number, in sql(spool, f"SELECT id FROM {table} ORDER BY id")]


def flip(spool, number, column, table="message", at=-1):
    """Changes one bit. A second call repairs it."""
    [(value,)] = sql(spool, f"SELECT {column} FROM {table} WHERE id = ?", number)
    if isinstance(value, int):
        changed = value ^ 1
    else:
        data = bytearray(value.encode() if isinstance(value, str) else value)
        data[at] ^= 1
        changed = data.decode() if isinstance(value, str) else bytes(data)
    sql(spool, f"UPDATE {table} SET {column} = ? WHERE id = ?", changed, number)


def documented_checksum(mandatory, *fields):
    """The formula of docs/wire-format.md."""
    checksum = mandatory
    for field in fields:
        data = field if isinstance(field, bytes) else str(field).encode()
        checksum = _xxh3(data, len(data), checksum)
    return checksum
