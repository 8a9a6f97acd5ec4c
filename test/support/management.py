"""A RabbitMQ with the management plugin, and its API as an administrator uses it."""

import base64
import http.client
import json
from urllib.parse import quote

from . import rabbitmq


class ManagedNode:
    """`url` has the login of a user with the tag `monitoring` and empty patterns."""

    def __init__(self, plugins=(), statistics_ms=200, config=""):
        self.port = rabbitmq.free_port()
        self.node = rabbitmq.Node.start(plugins=["rabbitmq_management", *plugins], config=(
            f"management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = {self.port}\n"
            f"collect_statistics_interval = {statistics_ms}\n{config}"))
        self.url = self.add_user("watcher", "monitoring")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.node.kill()  # a clean end takes six seconds with this plugin
        self.node.stop()

    def call(self, method, *path, **body):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=300)
        connection.request(method, "/api/" + "/".join(quote(each, safe="") for each in path),
                           json.dumps(body) if body else None,
                           {"authorization": "Basic " + base64.b64encode(b"guest:guest").decode(),
                            "content-type": "application/json"})
        answer = connection.getresponse()
        text = answer.read()
        connection.close()
        assert answer.status < 300, (path, answer.status, text)
        return json.loads(text) if text else None

    def add_user(self, user, tag):
        """Returns the API's URL with its login."""
        self.call("PUT", "users", user, password="s3cret/word", tags=tag)
        self.admit(user, "/")
        return f"http://{user}:s3cret%2Fword@127.0.0.1:{self.port}"

    def admit(self, user, vhost):
        self.call("PUT", "permissions", vhost, user, configure="^$", write="^$", read="^$")
