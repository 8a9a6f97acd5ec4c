"""Random messages of either protocol, with every type of field that RabbitMQ 4.3 takes from a publisher."""

import decimal
import uuid

from common import LARGE, bodies_of
from letters import V0, V1, Letter
from support.amqp import Typed
from support.amqp10 import Array, Described, Int, Raw, Symbol, Timestamp, UByte, UInt, ULong

UUID, NOW_MS = uuid.UUID(int=0xabc << 100), 1767225600123
BYTE, SHORT, USHORT, FLOAT, CHAR, DECIMAL = (Raw.fromhex(each) for each in (
    "51fd", "61fed4", "60ffff", "723fc00000", "73000000e9", "7422500001"))
TEXTS = {"empty": "", "text": "Zürich", "nul": "a\0b", "long-text": "t" * 4097, "ascii-bytes": b"abc", "bytes": b"\xff"}

VALUES = {
    V1: {**TEXTS, "null": None, "bool": True, "byte": BYTE, "ubyte": UByte(200), "short": SHORT, "ushort": USHORT,
         "int": Int(-7), "uint": UInt(1 << 31), "long": -1 << 40, "ulong": ULong(7), "huge": ULong((1 << 64) - 1),
         "float": FLOAT, "double": 0.1, "nan": float("nan"), "decimal": DECIMAL, "symbol": Symbol("s"),
         "time": Timestamp(NOW_MS), "second": Timestamp(1000), "early": Timestamp(-1500), "uuid": UUID, "char": CHAR,
         "n" * 256: 1},
    V0: {**TEXTS, "null": None, "bool": False, **{f"number-{kind}": Typed(kind, 100) for kind in "bBsuIilfdT"},
         "latin": Typed("S", b"\xe9"), "decimal": decimal.Decimal("1.50"), "empty-table": {}, "empty-array": [],
         "table": {"a": 1, "b": {"c": [None, b"x"]}}, "array": ["a", Typed("T", 5), {"b": None}],
         "deep-decimal": [{"price": decimal.Decimal("2.5")}]}}
# Application properties have only simple types.
ANNOTATIONS = {"list": [1, "two", None], "empty-list": [], "map": {"a": Symbol("b"), Symbol("c"): [b"d"]},
               "array": Array(["a", "b"]), "deep-uuid": {"a": [UUID]}, "deep-ulong": [ULong(1)], "number-key": {1: 2},
               "deep-nan": [[float("nan")]], "described": [Described(Symbol("a:b"), 1)]}
FATAL = {V1: ("uuid", "char", "deep-uuid", "deep-ulong", "number-key", "deep-nan", "described"),
         V0: ("decimal", "deep-decimal")}

IDS = ["m1", "17", UUID.urn, "urn:uuid:" + str(UUID).upper()]
IDS_V1 = [*IDS, "i" * 256, UUID, ULong(17), b"\x00\xff", b"abc"]
SIGNED_ID = -17  # against the standard, but libraries send it
SHARED = {"content_type": ["image/tiff"], "content_encoding": ["identity"]}
PROPERTIES = {
    V1: {**SHARED, "message_id": IDS_V1, "correlation_id": [*IDS_V1, SIGNED_ID], "user_id": [b"guest"],
         "subject": ["Zürich", ""], "creation_time": [NOW_MS, 1000], "absolute_expiry_time": [4 * NOW_MS],
         "reply_to": ["/queues/answers", "/queues/a%2Fb", "/exchanges/amq.topic/answers", "answers", "r" * 256],
         "group_id": ["g", "g" * 256], "group_sequence": [0, 3], "reply_to_group_id": ["r"],
         "header": [{"durable": True}, {"priority": 7}, {"durable": True, "ttl": 86_400_000}],
         "footer": [{"x-sum": b"\x01"}]},
    V0: {**SHARED, "message_id": IDS, "correlation_id": [*IDS, ""], "user_id": ["guest"], "delivery_mode": [1, 2],
         "reply_to": ["answers", "a/b c", "/queues/answers", "/exchanges/amq.topic/answers", ""], "priority": [0, 7],
         "expiration": ["86400000"], "timestamp": [NOW_MS // 1000], "type": ["order"], "app_id": ["shop"],
         "cluster_id": ["north"]}}


def random_letter(chance):
    protocol, share = chance.choice((V1, V0)), chance.choice((0.03, 0.15, 0.5))
    fatal = [prefix + name for prefix in ("", "x-", "x-opt-") for name in FATAL[protocol]]

    def some(values, prefix=""):
        return {prefix + name: value for name, value in values.items() if chance.random() < share}

    fields = {name: chance.choice(values) for name, values in some(PROPERTIES[protocol]).items()}
    headers = {**some(VALUES[protocol]), **some(VALUES[protocol], "x-")}
    payload = chance.choice((b"order", LARGE))
    if protocol == V0:
        return Letter(V0, payload, {**fields, "headers": headers}, tuple(fatal))
    fields["application"] = {**headers, **some({"CC": "boss", "BCC": "audit"})}
    fields["annotations"] = some({**VALUES[V1], **ANNOTATIONS}, "x-opt-")
    fields["annotations"].pop("x-opt-null", None)  # RabbitMQ would close a consumer of 1.0 itself
    fatal += ["correlation_id"] * (fields.get("correlation_id") == SIGNED_ID)
    return Letter(V1, chance.choice(list(bodies_of(payload).values())), fields, tuple(fatal))
