"""RHEA_URL names a gateway. The scenarios that all clients share are in e2e/clients."""

import os
import random
import select
import socket
import subprocess
import sys
import textwrap
import threading
import time
import unittest
import uuid
from contextlib import suppress
from urllib.parse import urlsplit

from rheakv import Client

URL = os.environ["RHEA_URL"]
SEED = int(os.environ.get("SEED", random.randrange(2**32)))
LONG = 3600


def until(condition):
    deadline = time.monotonic() + 60
    while not (result := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.005)
    return result


class Link:
    """Relays TCP to the gateway. While `hold` is true of a request, its response is kept back."""

    def __init__(self):
        self._server = socket.create_server(("127.0.0.1", 0), backlog=512)
        self.url = f"http://127.0.0.1:{self._server.getsockname()[1]}"
        self.hold = lambda request: False
        self.is_down = False
        self.accepted, self.open, self.requests = 0, set(), []
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self.is_down = True
        with suppress(OSError):
            self._server.shutdown(socket.SHUT_RDWR)
        self._server.close()

    def count(self, text):
        return b"".join(self.requests).count(text)

    def _accept(self):
        with suppress(OSError):
            while True:
                near, _ = self._server.accept()
                self.accepted += 1
                self.open.add(near)
                threading.Thread(target=self._relay, args=(near,), daemon=True).start()

    def _relay(self, near):
        gateway, request = urlsplit(URL), b""
        with suppress(OSError), near, socket.create_connection((gateway.hostname, gateway.port)) as far:
            near.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while not self.is_down:
                for ready in select.select([near] if self.hold(request) else [near, far], [], [], 0.02)[0]:
                    if not (data := ready.recv(1 << 20)):
                        raise ConnectionError
                    if ready is near:
                        self.requests.append(request := data)
                    (far if ready is near else near).sendall(data)
        self.open.discard(near)


class Case(unittest.TestCase):
    def setUp(self):
        self.kv = self.enterContext(Client(URL))
        self.key = f"python/{uuid.uuid4()}"
        self.link = Link()
        self.addCleanup(self.link.close)

    def program(self, code, first=""):
        """Returns what a new interpreter prints. It has URL, KEY, a Client kv, and must end without a complaint."""
        imports = "import asyncio, atexit, contextlib, gc, os, signal, sys, threading, time, rheakv"
        names = f"URL, KEY = {URL.replace('127.0.0.1', 'localhost')!r}, {self.key!r}; kv = rheakv.Client(URL)"
        source = "\n".join([first, imports, names, textwrap.dedent(code)])
        command = [sys.executable, "-uB", "-Wignore::DeprecationWarning", "-c", source]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=60)
        self.assertEqual((ended.returncode, ended.stderr), (0, ""))
        return ended.stdout.split()
