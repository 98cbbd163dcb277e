"""The process of `kunci test-server`, and the calls to its control address."""

import http.client
import json
import os
import shutil
import subprocess
import threading
from contextlib import closing
from typing import Any
from urllib.parse import urlsplit

from ._program import packaged_program

# The limit of each step. It is long, because machines that run tests are often busy.
WITHIN = 60.0
_FIRST_LINE_BYTES_MAX = 4_096


class TestServerError(Exception):
    """The test server can't be found or started, or it refuses a call."""

    __test__ = False


class ServerProcess:
    def __init__(self, arguments: list[str]) -> None:
        name = os.environ.get("KUNCI_BIN") or packaged_program() or "kunci"
        if (program := shutil.which(name)) is None:
            raise TestServerError(
                f"found no program {name!r}: set KUNCI_BIN, or put kunci on PATH; the extra "
                "kunci-client[testing] has it for Linux on x86-64 and ARM64, and macOS on ARM64"
            )
        # The server ends when its input does, so it doesn't outlive a test that is killed. In a
        # session of its own, it outlives a Ctrl-C until the test has cleaned up.
        self._process = subprocess.Popen(
            [program, "test-server", *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
        )
        try:
            said = json.loads(self._first_line())
            self.endpoint: str = said["endpoint"]
            self.access_token: str | None = said.get("accessToken")
            self._control = urlsplit(said["control"])
        except (ValueError, LookupError, TypeError):
            self.end()
            message = f"`{program} test-server` named no endpoint: see its standard error"
            raise TestServerError(message) from None
        except BaseException:
            self.end()
            raise

    def post(self, control: str, /, **body: object) -> Any:
        return self.call("POST", control, json.dumps(body))

    def call(self, method: str, control: str, body: str | None = None) -> Any:
        # Unlike `urllib`, this uses no proxy from the environment.
        with closing(http.client.HTTPConnection(self._control.netloc, timeout=WITHIN)) as server:
            try:
                path = f"{self._control.path}/{control}"
                server.request(method, path, body, {"Content-Type": "application/json"})
                response = server.getresponse()
                answer = json.load(response)
            except (OSError, ValueError, http.client.HTTPException) as error:
                raise TestServerError(f"call the test server's `{control}`: {error}") from error
        if response.status != http.client.OK:
            raise TestServerError(f"the test server refuses `{control}`: {answer.get('detail')}")
        return answer

    def end(self) -> None:
        # Closing its input wouldn't do while a forked child has a copy. Its data is in memory.
        with self._process:
            self._process.kill()

    def _first_line(self) -> bytes:
        assert self._process.stdout is not None
        limit = threading.Timer(WITHIN, self._process.kill)
        limit.start()
        try:
            return self._process.stdout.readline(_FIRST_LINE_BYTES_MAX)
        finally:
            limit.cancel()
            limit.join()
