"""A service registry.

registry.py URL register NAME ADDRESS   keeps an instance listed for as long as this process lives
registry.py URL follow                  prints the instances, now and after each change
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

TTL_MS = 6000

def register(name, address):
    key = f"services/{quote(name)}?ttlMs={TTL_MS}"
    if call("GET", f"/v1/kv/services/{quote(name)}").read() != address.encode():
        call("PUT", f"/v1/kv/{key}", address.encode())
    while call("POST", f"/v1/renew/{key}").status == 204:  # wakes no follower; 404 if the key is gone
        time.sleep(TTL_MS / 3000)

def follow():
    instances, page = {}, None
    while page is None or "cursor" in page:
        cursor = f"&cursor={page['cursor']}" if page else ""
        page = json.load(call("GET", f"/v1/kv?prefix=services/&forWatch=true{cursor}"))
        instances.update((entry["key"], entry["value"]) for entry in page["entries"])
    print(json.dumps(instances, sort_keys=True), flush=True)
    for line in call("GET", f"/v1/watch?from={page['position']}"):
        is_data = line.startswith(b"data: ") and line.endswith(b"\n")
        for change in json.loads(line[6:]).get("changes", []) if is_data else []:
            if change["kind"] == "put":
                instances[change["key"]] = change["value"]
            else:
                instances.pop(change["key"], None)
            print(json.dumps(instances, sort_keys=True), flush=True)

while True:
    try:
        {"register": register, "follow": follow}[sys.argv[2]](*sys.argv[3:])
    except (OSError, http.client.HTTPException) as error:  # both commands are safe to start again
        print(error, file=sys.stderr)
        time.sleep(0.5)
