"""Renewals on a fake clock, through one address that picks a gateway for each connection."""

import json
import math
import unittest
from unittest.mock import Mock, patch

from rheakv import RheaError
from rheakv._connections import Endpoint, Pool
from rheakv._gateways import Gateways
from rheakv._locks import LiveKey
from rheakv._request import Reply
from rheakv._runtime import THREADS, run

TTL = 30
HANGS, FAILS = math.inf, None
PROBLEM = json.dumps({"status": 503, "code": "UNAVAILABLE", "detail": "no store answers"}).encode()


class Service(Gateways):
    def __init__(self, delays):
        super().__init__(Pool(THREADS, [Endpoint("http://gateway.invalid")], Mock()), TTL)
        self.time, self.delays = TTL / 3, iter(delays)
        self.key = LiveKey(self, "k", TTL, 0, Mock(version="v1-1"))

    async def sleep(self, seconds, signal=None):
        self.time += seconds

    async def _attempt(self, request, limit, deadline):
        delay = self.pool.idle.pop().delay if self.pool.idle else next(self.delays)
        request.sent = self.time
        if delay is FAILS:
            self.pool.idle.append(Mock(delay=delay, idle_since=self.time))
            return Reply(503, {}, PROBLEM, self.pool.turn)
        self.time = min(self.time + min(delay, limit), deadline)
        if self.key.held and delay <= limit:
            return Reply(204, {}, b"", self.pool.turn)
        return Reply.lost(TimeoutError("timed out"), self.pool.turn)


def loss_with(delays):
    """Renews a key once. The gateway of each new connection takes the next of these times."""
    service = Service(delays)
    with patch("rheakv._gateways.now", lambda: service.time), patch("rheakv._lease.now", lambda: service.time):
        try:
            run(service.key._renew(service.key._valid_until))
        except RheaError:
            return None if service.key.held else service.key._ends[0]
    return None


class LeaseTest(unittest.TestCase):
    def test_outlasts_five_connections_to_a_bad_gateway(self):
        self.assertIsNone(loss_with([HANGS] * 5 + [0]))
        self.assertIsNone(loss_with([FAILS] * 5 + [0]))

    def test_outlasts_a_slow_cluster(self):
        self.assertIsNone(loss_with([7] * 20))

    def test_names_the_last_failure_when_it_is_lost(self):
        self.assertRegex(str(loss_with([HANGS] * 20)), "not renewed in time: .*http://gateway.invalid: timed out")
