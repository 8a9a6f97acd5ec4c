"""A bucket behind a company's proxy, or with its private certificate authority."""

import pytest

from support.bellhop import run_cli
from support.certificates import Authority
from support.s3_proxy import Reply, S3Proxy


@pytest.mark.parametrize("proxy", ["", "https://127.0.0.1:1"], ids=["parsed once", "parsed by libcurl"])
@pytest.mark.parametrize("profile, variables, code", [
    ("right", {}, 0), ("other", {}, 1), ("right", {"AWS_CA_BUNDLE": "other"}, 1),
    ("other", {"SSL_CERT_FILE": "right"}, 0), ("missing", {"SSL_CERT_FILE": "right"}, 0)])
def test_the_profiles_bundle_is_trusted_too(bellhop, tls_s3rver, tmp_path, proxy, profile, variables, code):
    files = {"right": str(tls_s3rver.ca), "other": Authority(tmp_path / "other").ca, "missing": tmp_path / "missing"}
    (tmp_path / "config").write_text(f"[profile work]\nca_bundle = {files[profile]}\n")
    daemon = bellhop({"stores": {"archive": tls_s3rver.store()}}, start=False)
    done = run_cli("check", "--stores", daemon.config_path, env={
        "AWS_CONFIG_FILE": str(tmp_path / "config"), "AWS_PROFILE": "work", "AWS_CA_BUNDLE": "", "CURL_CA_BUNDLE": "",
        "https_proxy": proxy, **{name: files[which] for name, which in variables.items()}})
    assert done.returncode == code, done


@pytest.mark.parametrize("scheme, is_direct", [("https", False), ("http", False), ("http", True)])
def test_doctor_names_a_proxy_that_refuses(bellhop, scheme, is_direct):
    with S3Proxy("127.0.0.1:1") as proxy:
        proxy.rule = lambda request: Reply(403)
        store = {"type": "s3", "endpoint": proxy.endpoint if is_direct else f"{scheme}://storage.invalid", "retries": 0,
                 "bucket": "claims", "region": "eu-west-1", "access_key": "key", "secret_key": "secret"}
        daemon = bellhop({"stores": {"archive": store}}, start=False)
        done = run_cli("doctor", "--json", "-c", daemon.config_path, env={
            f"{scheme}_proxy": f"http://ana:s3cret@127.0.0.1:{proxy.port}/", "no_proxy": "", "NO_PROXY": ""})
    [line] = [each for each in done.stdout.splitlines() if "cannot be written" in each]
    assert done.returncode == 1 and "s3cret" not in done.stdout + done.stderr
    assert (f"proxy 127.0.0.1:{proxy.port} ({scheme}_proxy)" in line) != is_direct
    assert ("credentials" in line) == is_direct
