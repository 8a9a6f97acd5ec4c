"""A virtual host whose topology is imported, and whose users have only what `bellhop topology` prints.

    with LockedBroker(rabbit, bellhop, tmp_path) as shop:
        daemon = shop.sidecar({"serves": ["p.a"]}, pipelines={"p": {"steps": ["a"]}})
"""

import base64
import json
import re
import uuid

from .bellhop import run_cli, short_waits
from .fleet import directory
from .retries import TIMEOUT_S, Site

PASSWORD = "s3cret-word"
# RabbitMQ's own export reads all virtual hosts, which other tests may be deleting.
EXPORT = """
Name = fun({resource, _, _, Text}) -> Text end,
Table = fun(Fields) -> maps:from_list([{Key, Value} || {Key, _, Value} <- Fields]) end,
Item = fun(Info) ->
    #{name := N, arguments := A} = Map = maps:from_list(Info), Map#{name := Name(N), arguments := Table(A)} end,
Exchanges = rabbit_exchange:info_all(<<"VHOST">>, [name, type, durable, auto_delete, arguments]),
Queues = [[{name, amqqueue:get_name(Q)}, {durable, amqqueue:is_durable(Q)}, {auto_delete, amqqueue:is_auto_delete(Q)},
           {arguments, amqqueue:get_arguments(Q)}] || Q <- rabbit_amqqueue:list(<<"VHOST">>)],
Bindings = [#{source => Name(S), destination => Name(D), routing_key => K, arguments => Table(B)}
            || {binding, S, K, D, B} <- rabbit_binding:list(<<"VHOST">>), Name(S) =/= <<>>],
All = #{exchanges => lists:map(Item, lists:sort(Exchanges)), queues => lists:map(Item, lists:sort(Queues)),
        bindings => lists:sort(Bindings)},
base64:encode_to_string(iolist_to_binary(rabbit_json:encode(All))).
"""


def printed(file, *flags):
    done = run_cli("topology", file, "--json", *flags)
    assert done.returncode == 0, done
    return json.loads(done.stdout)


def command(daemon, *words, code=0, **env):
    done = run_cli(*words, "--config", daemon.config_path, timeout=TIMEOUT_S, env=env)
    assert done.returncode == code, done
    return done


def findings(daemon, result, code=0):
    """What `doctor` says of the broker with this result."""
    lines = map(json.loads, command(daemon, "doctor", "--json", code=code).stdout.splitlines())
    return [line["text"] for line in lines
            if line["result"].lower() == result and line["check"] in ("permissions", "topology", "policy")]


def complaints(log):
    return re.findall(r"(?im)^.*(?:access_refused|permission|may not).*$", log)


class LockedBroker(Site):
    def __init__(self, node, bellhop, folder):
        self.bellhop, self.folder, self.users = bellhop, folder, []
        vhost = f"shop{uuid.uuid4().hex[:8]}"
        node.add_vhost(vhost)
        node.set_permissions("guest", vhost=vhost)
        super().__init__(node, vhost, lambda word: word)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
        self.node.delete_vhost(self.vhost)
        for user in self.users:
            self.node.delete_user(user)

    def add_user(self):
        self.users.append(f"{self.vhost}user{len(self.users)}")
        self.node.add_user(self.users[-1], PASSWORD, "^$", "^$", "^$", self.vhost)
        return self.users[-1]

    def sidecar(self, role, topology="external", without="^$", start=True, **sections):
        """The import leaves out the exchanges and queues that match `without`. The daemon has `user`."""
        user = self.add_user()
        broker = {"url": f"{self.node.url}/{self.vhost}", "username": user, "password": PASSWORD, "topology": topology}
        config = {"broker": broker, "stores": {"claims": directory(self.folder / "claims")}, **sections}
        daemon = self.bellhop(config if role is None else {**config, "role": role}, start=False,
                              env=short_waits(depths=200, long_wait=200))
        daemon.user = user
        self.grant(daemon)
        if topology == "external":
            self.import_for(daemon, without)
        return daemon.start() if start else daemon

    def grant(self, daemon, **instead):
        patterns = instead if len(instead) == 3 else {**printed(daemon.config_path, "--permissions"), **instead}
        self.node.set_permissions(daemon.user, vhost=self.vhost, **patterns)

    def import_for(self, daemon, without="^$"):
        def is_left_out(item):
            return any(re.search(without, item[key]) for key in ("name", "source", "destination") if key in item)
        kept = {kind: [item for item in items if not is_left_out(item)]
                for kind, items in printed(daemon.config_path).items()}
        text = base64.b64encode(json.dumps(kept).encode()).decode()
        self.node.eval(f'ok = rabbit_definitions:import_raw(base64:decode(<<"{text}">>)).', timeout=240)

    def exported(self):
        """The virtual host's exchanges, queues and bindings, in the form of definitions."""
        text = self.node.eval(EXPORT.replace("VHOST", self.vhost))
        return json.loads(base64.b64decode(text.strip('"')))

    def refusals(self):
        """The lines of the broker's log about its users' permissions."""
        return re.findall(f".*refused for user '{self.vhost}.*", self.node.log_path.read_text(errors="replace"))
