"""Failures at moments that a real gateway cannot be made to choose."""

import json
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from rheakv import Client, RheaError


def problem(status, code):
    return json.dumps({"status": status, "code": code, "detail": "", "maybeApplied": False})


DENIED = problem(403, "PERMISSION_DENIED")


class Gateway(BaseHTTPRequestHandler):
    def respond(self, status, body, header):
        self.send_response(status)
        self.send_header(*header)
        self.end_headers()
        self.wfile.write(body.encode())

    def do_POST(self):  # as a gateway of 0.4.0 answers any batch
        self.rfile.read(int(self.headers["Content-Length"]))
        self.respond(404, problem(404, "UNKNOWN_PATH"), ("Content-Type", "application/problem+json"))

    def do_GET(self):
        position = "later" if "Last-Event-ID" in self.headers else "first"
        events = f"event: progress\ndata: {{}}\nid: {position}\n\nevent: problem\ndata: {DENIED}\n\n"
        return self.respond(200, events, ("Content-Type", "text/event-stream"))

    def log_message(self, *_):
        pass


class FailureTest(unittest.TestCase):
    def setUp(self):
        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Gateway))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        self.kv = self.enterContext(Client(f"http://127.0.0.1:{server.server_port}"))

    def test_says_to_upgrade_a_gateway_that_takes_no_batches(self):
        with self.assertRaisesRegex(RheaError, "VERSION_UNSUPPORTED: .* upgrade the cluster first"):
            self.kv.sequence("k")

    def test_a_failed_watch_has_the_position_of_its_last_progress(self):
        watch = self.kv.watch("k")
        self.assertRaises(RheaError, list, watch)
        self.assertEqual(watch.position, "later")
