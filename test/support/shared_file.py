"""The file that a large fleet shares: 50 pipelines of five steps, and 200 routes."""


def shared_file(with_rules=False):
    """Pipeline p0 has the steps s0 to s4. Route r0 matches the routing key k0, and the first 50 start a pipeline."""
    def steps():
        return [{"name": f"s{i}", "undo": True} if with_rules else f"s{i}" for i in range(5)]

    rules = {"retry": ["1s", "1m"], "track": True} if with_rules else {}
    routes = [{"name": f"r{i}", "match": {"routing_key": f"k{i}"}} for i in range(200)]
    for i in range(50):
        routes[i]["slip"] = {"pipeline": f"p{i}"}
    queues = {"queues": [{"match": f"q{i}.*", "retry": ["1s"]} for i in range(50)]} if with_rules else {}
    return {"pipelines": {f"p{i}": {"advance": "publish",
                                    "steps": steps(), **rules} for i in range(50)}, "routes": routes, **queues}


def beside_shared_file(config):
    """The configuration, with the file's pipelines and routes before its own."""
    shared = shared_file()
    return {**config, "pipelines": {**shared["pipelines"], **config["pipelines"]},
            "routes": shared["routes"] + config["routes"]}
