"""What a file or a shell has added to the broker's password is named, and the password is neither shown nor changed."""

import json

import pytest

from support import amqp
from support.bellhop import run_cli

WORD = "hush-word"
LINE_BREAK = "the password ends in a line break"


@pytest.fixture
def command(rabbit, tmp_path):
    def run(words, password, user="guest", code=0, in_url=False):
        broker = ({"url": f"amqp://${{WHO}}:${{WORD}}@{rabbit.address}"} if in_url else
                  {"url": f"amqp://{rabbit.address}", "username": "${WHO}", "password": "${WORD}"})
        (tmp_path / "bellhop.yaml").write_text(json.dumps({"broker": broker, "listen": [{"unix": f"{tmp_path}/s"}]}))
        done = run_cli(*words.split(), "-c", tmp_path / "bellhop.yaml", env={"WHO": user, "WORD": password},
                       timeout=120)
        assert done.returncode == code and WORD not in done.stdout + done.stderr, done
        return done.stdout + done.stderr
    return run


@pytest.mark.parametrize("in_url", [False, True], ids=["key", "url"])
@pytest.mark.parametrize("password, cause", [
    (WORD + "\n", LINE_BREAK),
    (WORD + "\r", LINE_BREAK),
    (f"{WORD}\n{WORD}", "contains a line break"),
    (f'"{WORD}"', "is enclosed in quotes"),
    (f"\u201c{WORD}\u201d", "is enclosed in quotes"),
    (WORD + " ", "with a space or tab"),
    ("\ufeff" + WORD, "begins with a byte order mark"),
    (f"\ufeff'{WORD}'\r\n", "(BOM) and ends in a line break and is enclosed in quotes")])
def test_check_has_a_note(command, password, cause, in_url):
    assert cause in command("check --strict", password, in_url=in_url)


def test_the_user_name_is_judged_too(command):
    assert "the user name ends in a line break" in command("check", WORD, user="guest\n")


@pytest.mark.parametrize("password", [WORD, f'"{WORD}', f"a '{WORD}' b", "'"])
def test_an_ordinary_password_has_no_note(command, password):
    assert "the login unchanged" not in command("check", password)


def test_commands_name_the_cause_of_a_refusal(command):
    assert LINE_BREAK in command("peek jobs", WORD + "\n", code=1)
    said = command("doctor", WORD + "\n", code=1)
    assert LINE_BREAK in said and "add_user" not in said
    assert "the login unchanged" not in command("doctor", WORD, code=1)


def test_the_log_names_the_cause(bellhop):
    daemon = bellhop({"broker": {"username": "guest", "password": "${WORD}"}}, env={"WORD": WORD + "\n"})
    daemon.wait_log(f"broker refuses bellhop's login.*{LINE_BREAK}")
    with pytest.raises(amqp.ConnectionClosed):
        amqp.connect(daemon.socket)
    daemon.wait_log(f"closed by the broker.*{LINE_BREAK}")
    assert WORD not in daemon.log


def test_a_user_who_really_has_such_a_password_logs_in(command, rabbit, name, request):
    user = name("user")
    rabbit.add_user(user, f"'{WORD}'")
    request.addfinalizer(lambda: rabbit.delete_user(user))
    assert "quotes" not in command("doctor", f"'{WORD}'", user=user)
