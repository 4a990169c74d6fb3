"""work_queue.py URL NAME: a worker. It runs the jobs under queue/jobs/, and records each under queue/results/.

A job's value is the number of seconds that it takes. A job whose worker dies runs again, but is recorded once.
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

TTL_MS = 4000

def run(job):
    name = job["key"].removeprefix("queue/jobs/")
    claim = f"queue/claims/{name}"
    claimed = call("PUT", f"/v1/kv/{quote(claim)}?ttlMs={TTL_MS}", sys.argv[2].encode(), {"If-None-Match": "*"})
    if claimed.status != 204:
        return False
    version = claimed.headers["ETag"]  # renewals keep it
    for _ in range(int(job["value"])):
        time.sleep(1)  # the work
        if call("POST", f"/v1/renew/{quote(claim)}?ttlMs={TTL_MS}", None, {"If-Match": version}).status != 204:
            return True
    call("POST", "/v1/txn", json.dumps({
        "checks": [{"key": claim, "version": version}, {"key": job["key"], "version": job["version"]}],
        "deletes": [{"key": claim}, {"key": job["key"]}],
        "puts": [{"key": f"queue/results/{name}", "value": sys.argv[2]}]}))
    return True

def work():
    page = json.load(call("GET", "/v1/kv?prefix=queue/&end=queue/results/&forWatch=true"))  # claims, then jobs
    keys = {entry["key"] for entry in page["entries"]}
    for job in page["entries"]:
        is_free = job["key"].startswith("queue/jobs/") and job["key"].replace("jobs", "claims", 1) not in keys
        if is_free and run(job):
            return
    for line in call("GET", f"/v1/watch?from={page['position']}"):  # until a job arrives or a claim ends
        if line == b"event: changes\n":
            return

while True:
    try:
        work()
    except (OSError, http.client.HTTPException) as error:  # a claim that is left behind expires
        print(error, file=sys.stderr)
        time.sleep(0.5)
