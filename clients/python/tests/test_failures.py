"""Failures at moments that a real gateway cannot be made to choose."""

import json
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from rheakv import Client, OutcomeUnknownError, RheaError

TTL = 0.1
DENIED = json.dumps({"status": 403, "code": "PERMISSION_DENIED", "detail": "", "maybeApplied": False})


class Gateway(BaseHTTPRequestHandler):
    def respond(self, status, body, header):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(status)
        self.send_header(*header)
        self.end_headers()
        self.wfile.write(body.encode())

    def do_PUT(self):
        threading.Event().wait(TTL)  # a response this late makes the client renew first
        self.respond(204, "", ("ETag", '"v1-1"'))

    def do_POST(self):
        self.respond(403, DENIED, ("Content-Type", "application/problem+json"))

    def do_DELETE(self):
        self.do_POST()

    def do_GET(self):
        position = "later" if "Last-Event-ID" in self.headers else "first"
        events = f"event: progress\ndata: {{}}\nid: {position}\n\nevent: problem\ndata: {DENIED}\n\n"
        self.respond(200, events, ("Content-Type", "text/event-stream"))

    def log_message(self, *_):
        pass


class FailureTest(unittest.TestCase):
    def setUp(self):
        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Gateway))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        self.kv = self.enterContext(Client(f"http://127.0.0.1:{server.server_port}"))

    def test_keep_alive_does_not_deny_its_write_if_the_first_renewal_fails(self):
        with self.assertRaises(OutcomeUnknownError), self.kv.keep_alive("k", "v", ttl=TTL):
            self.fail("it is held")

    def test_a_failed_watch_has_the_position_of_its_last_progress(self):
        watch = self.kv.watch("k")
        self.assertRaises(RheaError, list, watch)
        self.assertEqual(watch.position, "later")
