"""No unset or mistyped argument of a write deletes, empties a value, or removes a condition."""

import inspect
from contextlib import AbstractContextManager

from support import LONG, Case

from rheakv import Check, Client, ConditionFailedError, OutcomeUnknownError, Put, RheaError

READS = {"cache", "close", "get", "holder", "list", "list_and_watch", "list_for_transaction", "observe", "watch"}
READS |= {"get_at", "history", "list_at"}
UNSET = [None, "", b"", 0, False, [], {}, [None], [""], object()]
EMPTY = ["", b""]
MEANINGFUL = {
    "value": EMPTY,
    "holder": EMPTY,
    "if_absent": [False],
    "keep_ttl": [None, False],
    "put.ttl": [None],
    "Put.ttl": [None],
    "timeout": [None],
    "wait": [None, 0, False],
    "checks": [[]],
    "gets": [[]],
    "deletes": [[]],
    "puts": [[], {}],
}
"""What a parameter of that name takes as a value of its own, or as its plain default."""


def public(kind):
    return {name for name in vars(kind) if not name.startswith("_") and callable(getattr(kind, name))}


def variants(call, name, valid):
    """Yields the valid arguments with one of them unset, for each parameter that the call has."""
    for parameter in inspect.signature(call).parameters:
        meaningful = MEANINGFUL.get(f"{name}.{parameter}") or MEANINGFUL.get(parameter, [])
        for value in UNSET:
            if repr(value) not in map(repr, meaningful):
                yield f"{name}({parameter}={value!r})", valid | {parameter: value}


class UnsetTest(Case):
    def setUp(self):
        super().setUp()
        self.version = self.kv.put(self.key, "old")

    def assert_refused(self, title, call, **arguments):
        with self.subTest(title):
            with self.assertRaises((TypeError, ValueError, RheaError)) as caught:
                if isinstance(result := call(**arguments), AbstractContextManager):
                    self.enterContext(result)
            self.assertNotIsInstance(caught.exception, OutcomeUnknownError)
        self.assertEqual(self.kv.get(self.key).version, self.version, title)

    def test_every_parameter_of_every_write(self):
        key = self.key
        writes = {
            "put": {"key": key, "value": "new"},
            "delete": {"key": key},
            "delete_prefix": {"prefix": key},
            "update": {"key": key, "change": lambda _: "new"},
            "sequence": {"name": key},
            "transaction": {"deletes": [key]},
            "keep_alive": {"key": key, "value": "new", "ttl": LONG},
            "lock": {"name": key, "ttl": LONG},
        }
        self.assertEqual(public(Client) - READS, set(writes))
        for name, valid in writes.items():
            for title, arguments in variants(call := getattr(self.kv, name), name, valid):
                self.assert_refused(title, call, **arguments)
        self.assert_refused("an update to None", self.kv.update, key=key, change=lambda _: None)

    def test_every_parameter_of_a_transactions_parts(self):
        key = self.key
        checks = {
            "version": {"key": key, "version": self.version},
            "value": {"key": key, "value": "old"},
            "absent": {"key": f"{key}/none"},
            "token": {"lock": key, "token": 1},
        }
        self.assertEqual(public(Check), set(checks))
        for name, valid in checks.items():
            for title, arguments in variants(make := getattr(Check, name), name, valid):
                self.assert_refused(title, self.delete_if, make=make, arguments=arguments)
        for title, arguments in variants(Put, "Put", {"key": key, "value": "new"}):
            self.assert_refused(title, self.kv.transaction, puts=[Put(**arguments)])

    def delete_if(self, make, arguments):
        self.kv.transaction(checks=[make(**arguments)], deletes=[self.key])

    def test_no_version_means_that_the_key_is_absent(self):
        absent = f"{self.key}/none"
        self.kv.delete(absent, if_version=None)
        self.kv.transaction(checks=[Check.version(absent, None)])
        self.kv.put(absent, "", if_version=None)
        self.assertRaises(ConditionFailedError, self.kv.put, absent, "", if_version=None)
        self.assertRaises(ConditionFailedError, self.kv.delete, absent, if_version=None)
