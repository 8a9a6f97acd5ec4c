"""The figures and the chart that `test/bench/run --page` writes. Nothing is timed here."""

from xml.etree import ElementTree

import pytest

from bench.driver import page

PAGE, CHART, README = (page.ROOT / name for name in ("docs/performance.md", "docs/performance.svg", "README.md"))
SOME = {"setting": {"rabbitmq": "4.3.0"},
        "parts": {"E1": {"1 MiB, bellhop / direct": [[300, 400, 900], [200, 100, 300]],
                         "1 KiB, HAProxy / direct": [[8000], [10000]]},
                  "N1": {"99th percentile, bellhop / direct": [[8, 30, 9], [100, 120, 90]]}}}


def test_the_documents_show_the_saved_results():
    for path, text in page.render(page.load())[0].items():
        assert path.read_text("utf-8") == text, "edit test/bench/driver/page.py, then run test/bench/run --render"


def test_a_ratio_agrees_with_the_rates_beside_it():
    files, _ = page.render(SOME)
    assert "| 1 MiB | 200 | 400 | 2.0 | 1.50 to 4.0 |" in files[PAGE] and "RabbitMQ 4.3.0" in files[PAGE]
    assert "1 MiB go at 2.0 times the rate of a direct" in " ".join(files[README].split())


@pytest.mark.parametrize("ours, words", [([70, 91, 106], "about the same rate as on"),
                                         ([90, 104, 196], "about the same rate as on"),
                                         ([70, 91, 99], "0.91 times the rate of"),
                                         ([101, 104, 196], "1.04 times the rate of")])
def test_the_headline_has_a_ratio_only_if_all_pairs_lie_on_one_side(ours, words):
    files, _ = page.render({"setting": {}, "parts": {"E1": {"1 KiB, bellhop / direct": [ours, [100] * 3]}}})
    assert f"1 KiB go from publisher to consumer at {words} a direct" in " ".join(files[README].split())


def test_a_missing_figure_is_marked_and_its_part_named():
    files, missing = page.render(SOME)
    assert "| 10 MiB | ? | ? | ? | ? |" in files[PAGE]
    assert {"E1", "memory"} <= set(missing)


def test_the_neighbours_latency_is_on_the_page_and_in_the_headline():
    files, _ = page.render(SOME)
    assert "| 100 | 9.0 | 0.09 |" in files[PAGE]
    assert "9.0 ms at the 99th percentile, against 100 ms" in " ".join(files[README].split())


def test_a_single_messages_cpu_time_stands_beside_haproxys():
    files, _ = page.render({"setting": {}, "parts": {"single": {"publish, bellhop / HAProxy": [[30, 50, 31], [25]]}}})
    assert "| a publish and its confirm | 31 | 25 |" in files[PAGE]


@pytest.mark.parametrize("part", ["A1", "cloud"])
@pytest.mark.parametrize("processor", ["Model A", "Model B"])
def test_each_machine_is_named_once(part, processor):
    results = {"setting": {"processor": "Model A"}, f"{part} setting": {"processor": processor}, "parts": {}}
    assert " ".join(page.render(results)[0][PAGE].split()).count(processor) == 1


def test_a_classic_queue_has_its_own_table_and_conditions():
    parts = {**SOME["parts"], "classic": {"1 MiB, bellhop / direct": [[270, 300], [300, 300]]}}
    for setting, end in ({}, "(Model B). <!--end-->"), ({"note": "It was busy."}, "(Model B). It was busy."):
        files, _ = page.render({**SOME, "parts": parts, "classic setting": {"processor": "Model B", **setting}})
        assert "| 1 MiB | 200 | 400 | 2.0 |" in files[PAGE] and "| 1 MiB | 300 | 285 | 0.95 |" in files[PAGE]
        assert end in " ".join(files[PAGE].split())


def test_the_chart_draws_a_gain_above_direct_and_a_loss_below():
    drawing = ElementTree.fromstring(page.render(SOME)[0][CHART])
    gain, loss = drawing.findall("{*}circle")
    direct = int(drawing.find("*[@id='direct']").get("points").rpartition(",")[2])
    assert 0 < int(gain.get("cy")) < direct < int(loss.get("cy")) and int(loss.get("cx")) < int(gain.get("cx"))


def test_results_survive_saving(tmp_path, monkeypatch):
    monkeypatch.setattr(page, "RESULTS", tmp_path / "results.json")
    page.save(SOME)
    assert page.load() == SOME


def test_the_saved_results_are_those_of_a_whole_run():
    results = page.load()
    assert not page.render(results)[1] and results["setting"]["pairs"] >= 5
