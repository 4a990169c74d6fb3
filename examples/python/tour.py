"""Makes each of the ten calls: tour.py [HOST:PORT,... [FOLDER WITH CERTIFICATES]]"""

import sys

from rhea import Client

members = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:7400"
kv = Client(members.split(","), tls=sys.argv[2] if len(sys.argv) > 2 else None, timeout=30)

kv.put(b"tour/a", b"1")
print("get:", kv.get(b"tour/a"))
print("put_if_absent:", kv.put_if_absent(b"tour/a", b"2"))
print("get_and_put:", kv.get_and_put(b"tour/a", b"3"))
print("compare_and_put:", kv.compare_and_put(b"tour/a", b"3", b"4"), kv.compare_and_put(b"tour/a", b"3", b"5"))
kv.merge(b"tour/a", b"5")
kv.put(b"tour/b", b"", ttl_ms=600_000)
print("ttl:", kv.ttl(b"tour/a"), kv.ttl(b"tour/b") > 0)
print("scan:", list(kv.scan(b"tour/", b"tour0")))
kv.delete(b"tour/a")
print("after delete:", kv.get(b"tour/a"))
print("get_sequence:", kv.get_sequence(b"tour/ids", 10))
kv.close()
