#!/usr/bin/env python3
"""A page of another origin uploads from headless Chromium, which enforces the bucket's CORS rules."""

import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import queue
import signal
import subprocess
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, tenants  # noqa: E402

# The browser resolves no name and starts none of its own traffic: it reaches the page and the node, both on loopback.
CHROMIUM_FLAGS = ["--headless", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--no-proxy-server",
                  "--disable-background-networking", "--disable-component-update", "--disable-sync",
                  "--disable-default-apps", "--disable-extensions", "--disable-domain-reliability", "--no-pings",
                  "--disable-breakpad", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
CONTENT = "from a browser " * 100_000
PAGE = """<!doctype html><script type="module">
const links = %s, content = "from a browser ".repeat(100000);
async function outcome(url, options) {
  try {
    const response = await fetch(url, options), text = await response.text();
    return {status: response.status, etag: response.headers.get("ETag"), text: text.slice(0, 200)};
  } catch (error) {
    return "blocked";
  }
}
const put = {method: "PUT", body: content, headers: {"Content-Type": "text/x-test"}};
const form = new FormData();
for (const [name, value] of Object.entries(links.fields)) form.append(name, value);
form.append("file", new Blob([content]), "upload.txt");
await fetch("/result", {method: "POST", body: JSON.stringify({
  put: await outcome(links.put, put),
  get: await outcome(links.get),
  expired: await outcome(links.expired, put),
  delete: await outcome(links.delete, {method: "DELETE"}),
  form: await outcome(links.form, {method: "POST", body: form}),
})});
</script>"""


class PageHandler(http.server.BaseHTTPRequestHandler):
    def respond(self, body):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.respond(self.server.page.encode())

    def do_POST(self):
        result = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.respond(b"")
        self.server.results.put(result)

    def log_message(self, *_):
        pass


class Browser(tenants.TenantTest):
    def setUp(self):
        super().setUp()
        self.site = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), PageHandler))
        threading.Thread(target=self.site.serve_forever, daemon=True).start()
        self.addCleanup(self.site.shutdown)
        self.origin = f"http://127.0.0.1:{self.site.server_port}"  # The port makes it another one than the node's.

        def link(method, **more):
            return self.node.url + self.owner.presigned(method, self.bucket, "put ü+", **more)
        self.site.results = queue.Queue()
        self.site.page = PAGE % json.dumps({
            "put": link("PUT", headers={"content-type": "text/x-test"}), "get": link("GET"), "delete": link("DELETE"),
            "expired": link("PUT", stamp="20200101T000000Z"), "form": f"{self.node.url}/{self.bucket}",
            "fields": self.owner.form_fields(self.bucket, "posted")})

    def allow(self, origin):
        methods = "".join(f"<AllowedMethod>{method}</AllowedMethod>" for method in ("GET", "PUT", "POST"))
        self.owner.configure(self.bucket, "cors", (
            f"<CORSConfiguration><CORSRule><AllowedOrigin>{origin}</AllowedOrigin>{methods}<AllowedHeader>content-type"
            "</AllowedHeader><ExposeHeader>ETag</ExposeHeader></CORSRule></CORSConfiguration>"))

    def visit(self):
        """What the page reports."""
        log = self.tmp / "chromium.log"
        as_root = ["--no-sandbox"] if os.geteuid() == 0 else []  # Its sandbox is for other users only.
        with open(log, "wb") as output:
            browser = subprocess.Popen(
                [suite.need("chromium"), *CHROMIUM_FLAGS, *as_root, f"--user-data-dir={self.tmp}/profile", self.origin],
                env=self.client_env(HOME=str(self.tmp)), stdout=output, stderr=output, start_new_session=True)
        try:
            return self.site.results.get(timeout=180)
        except queue.Empty:
            self.fail(f"the page has not reported:\n{log.read_text()[-3000:]}")
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(browser.pid, signal.SIGKILL)
            browser.wait()

    def test_an_allowed_origin_uploads_by_link_and_by_form(self):
        self.allow(self.origin)
        result, etag = self.visit(), f'"{hashlib.md5(CONTENT.encode()).hexdigest()}"'
        self.assertEqual(result["put"], {"status": 200, "etag": etag, "text": ""})
        self.assertEqual(result["get"], {"status": 200, "etag": etag, "text": CONTENT[:200]})
        self.assertEqual(result["form"], {"status": 204, "etag": etag, "text": ""})
        self.assertEqual(result["expired"]["status"], 403)  # The page can read errors, too.
        self.assertEqual(result["delete"], "blocked")
        for key in ("put ü+", "posted"):
            self.assertTrue(self.far.get(self.bucket, key).body == CONTENT.encode(), key)

    def test_another_origin_is_blocked(self):
        self.allow("http://page.example")
        self.assertEqual(set(map(str, self.visit().values())), {"blocked"})
        self.assertEqual(self.far.head(self.bucket, "put ü+").status, 404)


if __name__ == "__main__":
    suite.main()
