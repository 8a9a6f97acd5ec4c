"""A RabbitMQ cluster on loopback, of nodes like those of rabbitmq.py.

    with Cluster() as cluster:
        daemon = bellhop({"broker": {"url": cluster.url}})      # a list, with every node
        cluster.home_of("orders.dlq").shutdown()
"""

import concurrent.futures
import shutil
import tempfile
import uuid

from . import rabbitmq


class Cluster:
    """`kind` is the class of its nodes. They share a cookie and an epmd."""

    def __init__(self, size=3, kind=rabbitmq.Node):
        self.folder = tempfile.mkdtemp(prefix="bellhop-cluster-", dir=rabbitmq.ROOT / "tmp")
        self.nodes = [kind(f"{self.folder}/{number}") for number in range(size)]
        peers = "".join(f"cluster_formation.classic_config.nodes.{number} = {node.name}\n"
                        for number, node in enumerate(self.nodes, 1))
        secret, epmd_port = uuid.uuid4().hex, rabbitmq.free_port()
        for node in self.nodes:
            node.port, node.dist_port, node.tls_port = (rabbitmq.free_port() for _ in range(3))
            node.epmd_port = epmd_port
            node.extra_config = f"cluster_formation.peer_discovery_backend = classic_config\n{peers}"
            cookie = node.folder / "home" / ".erlang.cookie"
            cookie.parent.mkdir(parents=True)
            cookie.write_text(secret)
            cookie.chmod(0o400)

    def __enter__(self):
        try:
            with concurrent.futures.ThreadPoolExecutor() as pool:  # each node waits for its peers
                list(pool.map(lambda node: node.launch(), self.nodes))
            rabbitmq.wait_until(self.is_whole, 60, "a cluster of all nodes", pause_s=0.5)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            if node.process and node.process.poll() is None:
                node.kill()  # the last node would stop slowly, without a majority
        for node in self.nodes:
            node.stop()
        shutil.rmtree(self.folder, ignore_errors=True)

    @property
    def url(self):
        return [node.url for node in self.nodes]

    def is_whole(self):
        return all(node.eval("length(rabbit_nodes:list_serving()).") == str(len(self.nodes)) for node in self.nodes)

    def home_of(self, queue):
        """The node that has a classic queue of the default virtual host."""
        name = self.nodes[0].eval(f'{{ok, Queue}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, '
                                  f'<<"{queue}">>)), node(amqqueue:get_pid(Queue)).')
        [home] = [node for node in self.nodes if node.name in name]
        return home
