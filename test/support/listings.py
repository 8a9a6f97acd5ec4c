"""What rabbitmqctl lists, without the seconds it takes to start. Each item is an Erlang term as text."""

import base64
import re


def _lines(node, expression):
    text = node.eval('base64:encode_to_string(unicode:characters_to_binary('
                     f'[io_lib:format("~0p~n", [Each]) || Each <- {expression}])).')
    return [] if text == "[]" else base64.b64decode(text.strip('"')).decode().split("\n")[:-1]


def client_properties(node, word, *more):
    """The client properties of each connection that has this word among them, and `more` items of list_connections."""
    items = ", ".join(("client_properties", *more))
    each = f"[catch rabbit_reader:info(Pid, [{items}]) || Pid <- rabbit_networking:local_connections()]"
    return _lines(node, f'[Info || Info <- {each}, string:find(io_lib:format("~0p", [Info]), "{word}") =/= nomatch]')


def without_sidecar_property(rows):
    """Rows of client_properties() without the property that bellhop appends."""
    return [re.sub(r',\{<<"bellhop">>,longstr,<<"\{.*\}">>\}\]', "]", row) for row in rows]


def binding_arguments(node, exchange, key):
    """The arguments of each binding of the exchange with this key."""
    source = f'rabbit_misc:r(<<"/">>, exchange, <<"{exchange}">>)'
    return _lines(node, f'[Arguments || {{binding, _, <<"{key}">>, _, Arguments}} '
                        f'<- rabbit_binding:list_for_source({source})]')


def queue_count(node, queue, item="messages"):
    """One number of a queue, by its name in list_queues. A quorum queue brings them up to date every few seconds."""
    name = f'rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)'
    return int(node.eval(f"{{ok, Queue}} = rabbit_amqqueue:lookup({name}), "
                         f"[{{_, Count}}] = rabbit_amqqueue:info(Queue, [{item}]), Count."))
