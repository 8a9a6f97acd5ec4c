"""Holds a schema against a sample, and against small files that it has to accept or to refuse.

    schema_check.py SCHEMA SAMPLE
    schema_check.py SCHEMA --accepts    only the files on standard input, each ended by a NUL

Says what is wrong and ends with 1; silent and 0 when all is well.
"""

import json
import sys

import jsonschema
import yaml

BROKER = "broker: { url: amqp://localhost }\n"

GOOD = {
    "the smallest file": BROKER + "stores: { claims: { type: filesystem, path: /claims } }",
    "a list of URLs": "broker: { url: [amqp://a, 'amqp://u:p@b:5673/v'] }",
    "TLS": "broker: { url: 'amqps://a:5671/v', tls: { ca: x, cert: y, key: z, verify: false, server_name: s } }",
    "a Unix socket": "broker: { url: ['amqp+unix:///run/s', 'amqp+unix://u:p@/run/s?vhost=%2F'] }",
    "expansions": "broker: { url: '${URL}', username: '${U:-}', password: '${file:/p}', heartbeat: '${H:-30s}' }",
    "a route without anything": BROKER + "routes: [{ name: a }]",
    "a bucket": BROKER + "stores: { a: { type: s3, bucket: claims } }",
    "a bucket with all of it": BROKER + "stores: { a: { type: s3, endpoint: 'http://h:1', region: r, bucket: '${B}', prefix: a/b/, path_style: false,"
                               " access_key: '${A:-}', secret_key: s, session_token: t, sse: 'aws:kms:k', timeout: 1s, retries: 0, probe: false } }",
    "zeros": BROKER + "claim_check: { threshold: 0 }\nconsume: { hold_max: 0 }",
    "retries": BROKER + "queues: [{ match: 'a.*', retry: [1s, 5m], payload: none }, { match: b, retry: [] }]",
    "keys for workers that fail": BROKER + "kept_queues: Quorum\nqueues: [{ match: a, timeout: off, on_crash: retry }]",
    "a retired step": BROKER + "pipelines: { p: { timeout: 5m, steps: [{ name: a, retired: true, timeout: 1s }, b], advance: publish } }",
    "steps with keys": BROKER + "pipelines: { p: { retry: [1s], steps: [{ name: a, undo: true }, 2, '${S}'], advance: publish } }",
    "a spool": BROKER + "spool: {}\nroutes: [{ name: a, durability: spool }, { name: b, durability: confirm }]",
    "a spool's drain rates": BROKER + "spool: { drain_rate: 500 }",
    "HTTP": BROKER + "http: { enabled: true, publish: [''], consume: ['a.#'] }",
    "admin": BROKER + "admin: { socket: /run/a.sock, tcp: '127.0.0.1:9419' }",
    "TCP": BROKER + "listen: [{ tcp: '127.0.0.1:5673' }, { tcp: '[::1]:1', anonymous: true }, { tcp: '0.0.0.0:1', users: { a: b } }]",
}

BAD = {
    "no broker": "service: x",
    "an unknown key": BROKER + "serivce: x",
    "S3 without a bucket": BROKER + "stores: { a: { type: s3 } }",
    "a prefix that needs escapes": BROKER + "stores: { a: { type: s3, bucket: claims, prefix: 'a b' } }",
    "an endpoint with a path": BROKER + "stores: { a: { type: s3, bucket: claims, endpoint: 'http://h/p' } }",
    "an unknown encryption": BROKER + "stores: { a: { type: s3, bucket: claims, sse: aes } }",
    "half of a key pair": BROKER + "stores: { a: { type: s3, bucket: claims, access_key: a } }",
    "a spool without a size": BROKER + "spool: { max_bytes: none }",
    "a drain rate of nothing": BROKER + "spool: { drain_rate: 0 }",
    "a drain rate with a unit": BROKER + "spool: { drain_rate: 5/s }",
    "HTTP for one exchange that is no list": BROKER + "http: { publish: orders }",
    "a certificate without its key": "broker: { url: amqps://a, tls: { cert: x } }",
    "an unknown key of TLS": "broker: { url: amqps://a, tls: { password: x } }",
    "a Unix socket without a path": "broker: { url: 'amqp+unix://host' }",
    "a Unix socket with an unknown parameter": "broker: { url: 'amqp+unix:///run/s?x=y' }",
    "an unknown parameter": "broker: { url: 'amqp://a?x=y' }",
    "a host alone": "broker: { url: a }",
    "a user without a password": "broker: { url: amqp://a, username: x }",
    "a store of a type that there is not": BROKER + "stores: { a: { type: s3 } }",
    "retention without a unit": BROKER + "stores: { a: { type: filesystem, path: /x, retention: 30 } }",
    "retention of a memory store": BROKER + "stores: { a: { type: memory, retention: 30d } }",
    "a memory store with a path": BROKER + "stores: { a: { type: memory, path: /x } }",
    "a store without a path": BROKER + "stores: { a: { type: filesystem } }",
    "an ambiguous threshold": BROKER + "claim_check: { threshold: 64k }",
    "a time that may be months": BROKER + "consume: { hold_max: 1M }",
    "a switch that is neither": BROKER + "admin: { watch: maybe }",
    "a spool without a value": BROKER + "spool:",
    "an x- key below the top": BROKER + "log: { x-a: b }",
    "a negative threshold": BROKER + "claim_check: { threshold: -1B }",
    "a mode that is not octal": BROKER + "listen: [{ unix: /x, mode: 0o999 }]",
    "no listener": BROKER + "listen: []",
    "a listener of both kinds": BROKER + "listen: [{ unix: /x, tcp: 'a:1' }]",
    "users and anonymous": BROKER + "listen: [{ tcp: 'a:1', users: { a: b }, anonymous: true }]",
    "a step that is no name": BROKER + "pipelines: { p: { steps: ['a,b'], advance: publish } }",
    "kept queues of no type": BROKER + "kept_queues: stream",
    "a timeout that is on": BROKER + "queues: [{ match: a, timeout: on }]",
    "a retired pipeline": BROKER + "pipelines: { p: { retired: true, steps: [a] } }",
    "a step without a name": BROKER + "pipelines: { p: { steps: [{ undo: true }] } }",
    "a rule without a match": BROKER + "queues: [{ retry: [1s] }]",
    "a delay that is no list": BROKER + "queues: [{ match: a, retry: 1s }]",
    "a delay of nothing": BROKER + "queues: [{ match: a, retry: [0] }]",
    "a step twice": BROKER + "pipelines: { p: { steps: [a, a] } }",
    "a route without a name": BROKER + "routes: [{ match: { exchange: a } }]",
    "a durability that there is not": BROKER + "routes: [{ name: a, durability: disk }]",
    "a slip of both kinds": BROKER + "routes: [{ name: a, slip: { pipeline: p, itinerary: [{ exchange: e }] } }]",
    "a slip beside to": BROKER + "routes: [{ name: a, slip: { pipeline: p }, to: { exchange: e } }]",
    "an empty to": BROKER + "routes: [{ name: a, to: {} }]",
    "a reserved header": BROKER + "routes: [{ name: a, headers: { bellhop-claim-key: x } }]",
    "no sessions": BROKER + "limits: { sessions: 0 }",
    "a level that there is not": BROKER + "log: { level: loud }",
}


def keys_of(schema):
    """Every key that the schema has somewhere."""
    if isinstance(schema, list):
        return set().union(*map(keys_of, schema))
    if not isinstance(schema, dict):
        return set()
    properties = schema.get("properties", {})
    return set(properties).union(*map(keys_of, schema.values()), *map(keys_of, properties.values()))


def keys_in(value):
    """Every key that a document has somewhere."""
    if isinstance(value, list):
        return set().union(*map(keys_in, value))
    if not isinstance(value, dict):
        return set()
    return set(value).union(*map(keys_in, value.values()))


def refusals(validator, files):
    """Of files that should be accepted."""
    for name, text in files.items():
        document, = filter(None, yaml.safe_load_all(text))
        for error in validator.iter_errors(json.loads(json.dumps(document))):  # as in an editor, keys are text
            yield f"{name}: refused at {list(error.absolute_path)}: {error.message}"


def faults(validator, schema, sample):
    wrong = list(refusals(validator, {"the sample": sample, **GOOD}))
    for name, text in BAD.items():
        if validator.is_valid(yaml.safe_load(text)):
            wrong.append(f"{name}: accepted")

    # What an editor offers is what the sample shows. Of keys that exclude each other, all but one are in a comment.
    wrong.extend(f"the sample has no {key}" for key in sorted(keys_of(schema) - keys_in(yaml.safe_load(sample)))
                 if f"{{ {key}: " not in sample)
    return wrong


def main():
    with open(sys.argv[1], encoding="utf-8") as file:
        schema = json.load(file)
    jsonschema.Draft7Validator.check_schema(schema)
    validator = jsonschema.Draft7Validator(schema)
    if sys.argv[2] == "--accepts":
        files = sys.stdin.buffer.read().decode().split("\0")[:-1]
        wrong = list(refusals(validator, {repr(text): text for text in files})) if files else ["no file came"]
    else:
        with open(sys.argv[2], encoding="utf-8") as file:
            wrong = faults(validator, schema, file.read())
    print("\n".join(wrong), end="\n" if wrong else "")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
