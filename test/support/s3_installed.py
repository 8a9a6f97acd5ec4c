"""MinIO and SeaweedFS on loopback, with the interface of s3.S3Server. test/run --minio installs the first."""

import json
import os
import pathlib
import shutil
import subprocess

from .rabbitmq import free_port, wait_until
from .s3 import S3Server


class InstalledServer(S3Server):
    """One process, which keeps all it has in `folder`, and ends with the test."""

    access_key, secret_key = "TESTKEY", "TESTSECRET"
    program = None

    @classmethod
    def is_installed(cls):
        return shutil.which(cls.program) is not None

    def __init__(self, folder):
        self.folder, self.port = pathlib.Path(folder), free_port()
        self.endpoint = f"http://127.0.0.1:{self.port}"
        (self.folder / "data").mkdir()
        arguments, env = self.settings()
        with open(self.folder / "log", "wb") as log:
            self.process = subprocess.Popen(["setpriv", "--pdeathsig=KILL", self.program, *arguments], cwd=self.folder,
                                            env={**os.environ, "HOME": str(self.folder), **env},
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            wait_until(self._takes_objects, 90, self.program)
            self.delete("ready")
        except BaseException:
            self.stop()
            raise

    def _takes_objects(self):
        assert self.process.poll() is None, (self.folder / "log").read_text()[-2000:]
        try:
            self.client.request("PUT", f"/{self.bucket}")
            return self.client.request("PUT", f"/{self.bucket}/ready", body=b"ready")[0] == 200
        except OSError:
            return False

    def stop(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.folder / "data")


class Minio(InstalledServer):
    program = "minio"

    def settings(self):
        return (["server", "--address", f"127.0.0.1:{self.port}", "data"],
                {"MINIO_ROOT_USER": self.access_key, "MINIO_ROOT_PASSWORD": self.secret_key, "MINIO_UPDATE": "off",
                 "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_DOMAIN": "s3.localhost"})


class Seaweedfs(InstalledServer):
    program = "weed"

    def settings(self):
        keys = {"accessKey": self.access_key, "secretKey": self.secret_key}
        identity = {"name": "test", "credentials": [keys], "actions": ["Admin", "Read", "Write", "List"]}
        (self.folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
        ports = [f"-{name}={free_port()}" for name in ("master.port", "volume.port", "filer.port", "master.port.grpc",
                                                       "volume.port.grpc", "filer.port.grpc", "s3.port.grpc")]
        return (["server", "-dir=data", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-s3",
                 f"-s3.port={self.port}", "-s3.config=s3.json", "-s3.domainName=s3.localhost", *ports], {})
