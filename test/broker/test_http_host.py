"""Which Host a request over TCP may name, and what the log says of a refusal."""

from support.http import Door
from support.publishing import count

DOTTED = {"Host": "bellhop.shop"}


def listening(door, **listener):
    door = door({"listen": [{"unix": "{socket}"}, {"tcp": "127.0.0.1:0", **listener}]})
    return door, door.daemon.wait_log(r"listening address=tcp:(\S+)").group(1), f"/v1/queues/{door.queue}"


def test_a_host_with_a_dot_needs_a_valid_password_and_gets_no_challenge(door):
    door, address, target = listening(door, users={"app": "secret"})
    for user in None, "app:guess", "other:secret", "app:":
        answer = Door(address, user).post(target, b"x", DOTTED)
        assert answer.status == 403 and "password" in answer.problem and "www-authenticate" not in answer.headers
    line = door.daemon.wait_log(r"HTTP request refused.*").group(0)
    assert "host=bellhop.shop" in line and "peer=" in line and "challenge" in line
    assert count(door.direct, door.queue) == 0
    assert Door(address, "app:secret").post(target, b"mine", DOTTED).status == 204
    assert door.direct.get_wait(door.queue).body == b"mine"
    assert door.daemon.log.count("HTTP request refused") == 1, "repeats are only counted"


def test_no_password_lets_an_origin_pass(door):
    door, address, target = listening(door, users={"app": "secret"})
    for host in {}, DOTTED:
        assert Door(address, "app:secret").post(target, b"x", {"Origin": "http://shop.example", **host}).status == 403
    door.daemon.wait_log(r"HTTP request refused.*origin=\S*shop\.example")
    assert count(door.direct, door.queue) == 0


def test_an_anonymous_listener_has_no_password_that_could_help(door):
    door, address, target = listening(door, anonymous=True)
    assert Door(address, "app:secret").post(target, b"x", DOTTED).status == 403
    door.daemon.wait_log(r"HTTP request refused.*host=bellhop\.shop.*users")


def test_http_1_0_is_served(door):
    door, address, target = listening(door, users={"app": "secret"})
    assert door.post(target, b"x", {"Host": None}, "--http1.0").status == 204
    for host in {}, DOTTED, {"Host": None}:
        assert Door(address, "app:secret").post(target, b"x", host, "--http1.0").status == 204
    assert count(door.direct, door.queue) == 4
