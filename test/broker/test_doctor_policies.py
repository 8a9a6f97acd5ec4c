"""`bellhop doctor` leads a person to the policies in one line, and lists them for programs."""

import json

from support.bellhop import Bellhop, run_cli


def test_one_line_leads_to_the_policies_of_all_virtual_hosts(rabbit, module_vhost, tmp_path):
    config = Bellhop({"broker": {"url": rabbit.url, "username": "guest", "password": "guest",
                                 "vhosts": ["/", module_vhost]},
                      "pipelines": {"line": {"advance": "publish", "steps": ["a", "b"], "declare": True}}},
                     folder=tmp_path, start=False).config_path
    lines = run_cli("doctor", "-c", config, timeout=120).stdout.splitlines()
    [line] = [each for each in lines if "polic" in each.replace(str(tmp_path), "")]
    assert line.split()[:2] == ["skip", "policy"] and "`bellhop check --broker`" in line
    assert "rabbitmqctl set_policy" in run_cli("check", "--broker", "-c", config, timeout=120).stdout

    entries = map(json.loads, run_cli("doctor", "--json", "-c", config, timeout=120).stdout.splitlines())
    texts = [each["text"] for each in entries if (each["check"], each["result"]) == ("policy", "skip")]
    assert len(texts) > 4 and all("rabbitmqctl set_policy" in text for text in texts)
