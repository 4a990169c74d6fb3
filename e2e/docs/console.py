"""For python.test.ts: evaluates each line of its input with a client `kv`, and prints the result and the codes of failed attempts as JSON."""

import json
import logging
import sys
import time
from unittest.mock import patch

import rhea

failed = []
handler = logging.Handler()
handler.emit = lambda record: failed.append(record.args[-1].code)
rhea.log.addHandler(handler)
rhea.log.setLevel(logging.INFO)
kv = rhea.Client([sys.argv[1]], tls=sys.argv[2], timeout=60)


def losing_the_answer(call, then=lambda: None):
    """The store applies the first attempt, but its answer does not arrive."""
    ask = rhea.Stream.ask

    def lose(*args):
        ask(*args)
        rhea.Stream.ask = ask
        then()
        raise rhea._error("UNAVAILABLE", "the answer was lost")

    with patch.object(rhea.Stream, "ask", lose):
        return call()


def days_ahead(days, call):
    with patch.object(time, "time", return_value=time.time() + days * 86_400):
        return call()


def answer(result):
    print(json.dumps({"result": result, "failed": failed}), flush=True)
    failed.clear()


def pause():
    """Gives the test a turn in the middle of a call."""
    answer("paused")
    sys.stdin.readline()


while line := sys.stdin.readline():
    try:
        answer(repr(eval(line)))
    except rhea.RheaError as error:
        answer(f"{error.code}, maybe applied: {error.maybe_applied}")
kv.close()
