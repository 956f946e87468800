"""A receiver of event notifications."""

import http.server
import json
import threading


class Receiver(http.server.ThreadingHTTPServer):
    """A webhook on loopback that responds with `status`."""

    def __init__(self, status):
        super().__init__(("127.0.0.1", 0), ReceiverHandler)
        self.status, self.accepted, self.refused, self.messages = status, [], [], []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *error):
        self.shutdown()
        super().__exit__(*error)

    def events(self):
        return {(record["eventName"], record["s3"]["object"]["key"]) for record in list(self.accepted)}


class ReceiverHandler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.server.messages.append(message)
        records = message["Records"]
        status = self.server.status
        (self.server.accepted if status == 200 else self.server.refused).extend(records)
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass
