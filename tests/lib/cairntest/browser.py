"""Runs a file of console/tests in Chromium against running nodes.

The file can call back for what a browser can't do, such as killing a node: POST /NAME with a JSON list calls the
method NAME of a Rig."""

import contextlib
import http.server
import json
import os
import pathlib
import subprocess
import tempfile
import threading
from typing import Any, Dict, List, Optional, Sequence

from cairntest import node as nodes
from cairntest import suite

CONSOLE = pathlib.Path(__file__).resolve().parents[3] / "console"


class Rig:
    def __init__(self, members: Sequence[Any], stack: contextlib.ExitStack) -> None:
        self.members, self.stack = members, stack
        self.loads: List["subprocess.Popen[bytes]"] = []
        stack.callback(self.stop_loads)

    def cli(self, number: int, *arguments: str) -> Any:
        done = self.members[number].cli("--json", *arguments, timeout=200)
        return json.loads(done.stdout or done.stderr)

    def signal(self, number: int, action: str) -> None:
        """`action`: kill, start, pause or resume."""
        getattr(self.members[number], action)()

    def put(self, bucket: str, key: str, text: str, encoding: str = "") -> None:
        client = self.members[0].s3()
        client.put(bucket, key, text.encode(),
                   {"Content-Type": "text/html", **({"Content-Encoding": encoding} if encoding else {})})
        client.drop()

    def request(self, method: str, bucket: str, key: Optional[str], headers: Dict[str, str]) -> Dict[str, Any]:
        """An S3 request without a body."""
        client = self.members[0].s3()
        response = client.request(method, bucket, key, headers=headers)
        client.drop()
        return {"status": response.status, "text": response.body.decode()}

    def random_file(self, mib: int) -> str:
        path = self.members[0].folder / "random"
        path.write_bytes(os.urandom(mib << 20))
        return str(path)

    def load_volume(self, volume: str, op: str, depth: int) -> None:
        target = self.cli(0, "volume", "show", volume)["targets"][0]
        self._start([nodes.bin_folder() / "cairn-bench", "nvme", self.members[0].endpoint("nvmf"),
                     "--nqn", target["nqn"], "--namespace", target["namespace"], "--op", op, "--depth", depth,
                     "--span", "32MiB", "--overwrite", "--sleep", "--seconds", 900])

    def load_bucket(self, bucket: str) -> None:
        node = self.members[0]
        url = node.s3().presigned("PUT", bucket, "load")
        with tempfile.TemporaryFile() as requests:
            requests.write(f"PUT {url[url.index('/' + bucket):]}\n".encode())
            requests.seek(0)
            self._start([nodes.bin_folder() / "bench/http_load", *node.address, 1, 900, 16384], requests)

    def stop_loads(self) -> None:
        while self.loads:
            load = self.loads.pop()
            load.kill()
            load.wait()

    def _start(self, command: List[Any], stdin: Any = subprocess.DEVNULL) -> None:
        self.loads.append(subprocess.Popen(list(map(str, command)), stdin=stdin, stdout=subprocess.DEVNULL))


def serve(rig: Rig) -> http.server.HTTPServer:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            arguments = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            body = json.dumps(getattr(rig, self.path[1:])(*arguments)).encode()
            self.send_response(200)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            pass

    server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    rig.stack.callback(server.server_close)
    rig.stack.callback(server.shutdown)
    return server


def environment(rig: Rig) -> Dict[str, str]:
    described = {"rig": f"http://127.0.0.1:{serve(rig).server_port}", "chromium": suite.need("chromium"),
                 "nodes": [{**node.ready, "folder": str(node.folder)} for node in rig.members]}
    return dict(os.environ, CAIRN_BROWSER_TEST=json.dumps(described))


def run(name: str, members: Sequence[Any], timeout: int = 800) -> None:
    """With CAIRN_SCREENSHOTS=FOLDER, a picture of each page goes there."""
    with contextlib.ExitStack() as stack:
        command = [suite.need("node"), "--test-reporter=spec", CONSOLE / "tests" / f"{name}.mjs"]
        subprocess.run(list(map(str, command)), timeout=timeout, env=environment(Rig(members, stack)), check=True)
