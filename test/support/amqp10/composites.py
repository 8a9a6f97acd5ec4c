"""The described lists of AMQP 1.0: performatives, outcomes, termini, and a message's header and properties."""

import struct

from .errors import require
from .values import Array, Described, Symbol, Timestamp, UByte, UInt, ULong, UShort, encode

_TYPES = {"B": UByte, "H": UShort, "I": UInt, "L": ULong, "S": Symbol, "T": Timestamp, "A": Array,
          "M": lambda pairs: {Symbol(key): value for key, value in pairs.items()}}
_LAYOUTS = {
    "open": (0x10, "container_id hostname max_frame_size:I channel_max:H idle_time_out:I outgoing_locales:A "
                   "incoming_locales:A offered_capabilities:A desired_capabilities:A properties:M"),
    "begin": (0x11, "remote_channel:H next_outgoing_id:I incoming_window:I outgoing_window:I handle_max:I "
                    "offered_capabilities:A desired_capabilities:A properties:M"),
    "attach": (0x12, "name handle:I role snd_settle_mode:B rcv_settle_mode:B source target unsettled "
                     "incomplete_unsettled initial_delivery_count:I max_message_size:L offered_capabilities:A "
                     "desired_capabilities:A properties:M"),
    "flow": (0x13, "next_incoming_id:I incoming_window:I next_outgoing_id:I outgoing_window:I handle:I "
                   "delivery_count:I link_credit:I available:I drain echo properties:M"),
    "transfer": (0x14, "handle:I delivery_id:I delivery_tag message_format:I settled more rcv_settle_mode:B state "
                       "resume aborted batchable"),
    "disposition": (0x15, "role first:I last:I settled state batchable"),
    "detach": (0x16, "handle:I closed error"),
    "end": (0x17, "error"),
    "close": (0x18, "error"),
    "error": (0x1d, "condition:S description info:M"),
    "accepted": (0x24, ""),
    "rejected": (0x25, "error"),
    "released": (0x26, ""),
    "modified": (0x27, "delivery_failed undeliverable_here message_annotations:M"),
    "source": (0x28, "address durable:I expiry_policy:S timeout:I dynamic dynamic_node_properties:M "
                     "distribution_mode:S filter:M default_outcome outcomes:A capabilities:A"),
    "target": (0x29, "address durable:I expiry_policy:S timeout:I dynamic dynamic_node_properties:M capabilities:A"),
    "sasl_mechanisms": (0x40, "mechanisms:A"),
    "sasl_init": (0x41, "mechanism:S initial_response hostname"),
    "sasl_outcome": (0x44, "code:B additional_data"),
    "header": (0x70, "durable priority:B ttl:I first_acquirer delivery_count:I"),
    "properties": (0x73, "message_id user_id to subject reply_to correlation_id content_type:S content_encoding:S "
                         "absolute_expiry_time:T creation_time:T group_id group_sequence:I reply_to_group_id"),
}
_FIELDS = {kind: {name: _TYPES.get(letter) for name, _, letter in (field.partition(":") for field in fields.split())}
           for kind, (_, fields) in _LAYOUTS.items()}
_KINDS = {code: kind for kind, (code, _) in _LAYOUTS.items()}


class Composite:
    """Composite("flow", handle=0). A field that was not given is None."""

    def __init__(self, kind, **fields):
        assert fields.keys() <= _FIELDS[kind].keys(), f"{kind} has no {fields.keys() - _FIELDS[kind].keys()}"
        self.kind, self.fields = kind, {name: value for name, value in fields.items() if value is not None}

    @classmethod
    def of(cls, value):
        """What a decoded value stands for. A number of another type than the standard's is a violation."""
        if type(value) is not Described or value.descriptor not in _KINDS:
            return value
        kind = _KINDS[value.descriptor]
        for (name, wanted), field in zip(_FIELDS[kind].items(), value.value):
            if field is not None and wanted in (UByte, UShort, UInt, ULong):
                require(type(field) is wanted, f"{name} of {kind} is a {type(field).__name__}")
        return cls(kind, **dict(zip(_FIELDS[kind], map(cls.of, value.value))))

    def __getattr__(self, name):
        if name not in _FIELDS[self.kind]:
            raise AttributeError(f"{self.kind} has no {name}")
        return self.fields.get(name)

    def __repr__(self):
        return f"{self.kind}({', '.join(f'{name}={value!r}' for name, value in self.fields.items())})"

    def described(self):
        values = [cast(self.fields[name]) if cast and name in self.fields else self.fields.get(name)
                  for name, cast in _FIELDS[self.kind].items()]
        while values and values[-1] is None:
            values.pop()
        return Described(ULong(_LAYOUTS[self.kind][0]), values)


def frame(channel, performative, payload=b"", is_sasl=False):
    body = encode(performative)
    return b"".join((struct.pack("!IBBH", 8 + len(body) + len(payload), 2, is_sasl, channel), body, payload))
