"""A leader election.

election.py URL campaign NAME   while it leads, writes its fencing token and name to scheduler/state
election.py URL follow          prints the leader, now and after each change
"""
import http.client, json, sys, time
from urllib.parse import quote

def call(method, path, body=None, headers={}):
    connection = http.client.HTTPConnection(sys.argv[1].removeprefix("http://"), timeout=30)
    connection.request(method, path, body, headers)
    response = connection.getresponse()
    if response.status in (410, 429) or response.status > 501:
        raise ConnectionError(response.read().decode())
    assert response.status in (200, 204, 404, 409, 412), response.read()
    return response

LEASE_MS = 4000
LOCK = f"/v1/locks/scheduler?leaseMs={LEASE_MS}"

def campaign(name):
    response = call("POST", f"{LOCK}&waitMs=20000&context={quote(name)}")
    if response.status != 200:
        return
    grant = json.load(response)
    token = grant["fencingToken"]
    # The check stops the writes of a leader that was deposed and does not know it yet.
    work = {"checks": [{"key": "scheduler", "fencingToken": token}],
            "puts": [{"key": "scheduler/state", "value": f"{token} {name}"}]}
    while call("PUT", f"{LOCK}&handle={grant['handle']}").status == 200:
        call("POST", "/v1/txn", json.dumps(work))
        time.sleep(LEASE_MS / 3000)

def follow():
    event = None
    for line in call("GET", "/v1/watch-lock/scheduler"):
        if line.startswith(b"event: "):
            event = line[7:-1]
        elif event == b"holder" and line.startswith(b"data: ") and line.endswith(b"\n"):
            leader = json.loads(line[6:])
            print(f"{leader['fencingToken']} {leader['context']}" if leader else "nobody", flush=True)

while True:
    try:
        {"campaign": campaign, "follow": follow}[sys.argv[2]](*sys.argv[3:])
    except (OSError, http.client.HTTPException) as error:  # a leader steps down, and campaigns again
        print(error, file=sys.stderr)
        time.sleep(0.5)
