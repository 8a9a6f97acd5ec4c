"""A small AMQP 1.0 client that holds its peer to the protocol's rules. Libraries forgive much of what it checks.

    session = amqp10.connect(daemon.socket).session()
    assert session.sender("/queues/q").send(amqp10.message(b"body", subject="s")).outcome() == "accepted"
    delivery = session.receiver("/queues/q", credit=10).receive()
    delivery.body, delivery.properties.subject, delivery.raw
    delivery.accept()

A frame that is too large, a transfer beyond the window or the credit, a gap in the delivery ids, a wrong count in a
flow or a second outcome raises Violation. Every wait has a deadline, and raises Ended if the link, session or
connection that it waits on is ended.

The codec is values.py, composites.py and messages.py; the client is connection.py, session.py and links.py.
"""

from .composites import Composite, frame
from .connection import AMQP_HEADER, SASL_HEADER, Connection, connect
from .errors import Ended, Violation
from .messages import Message, data, data_head, message, section
from .values import Array, Described, Int, Raw, Symbol, Timestamp, UByte, UInt, ULong, decode, encode

__all__ = ["AMQP_HEADER", "SASL_HEADER", "Array", "Composite", "Connection", "Described", "Ended", "Int", "Message",
           "Raw", "Symbol", "Timestamp", "UByte", "UInt", "ULong", "Violation", "connect", "data", "data_head",
           "decode", "encode", "frame", "message", "section"]
