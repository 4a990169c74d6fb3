"""quota.py URL NAME: creates quota/NAME unless quota/ has ten keys, and prints "admitted" or "refused"."""
import http.client, json, random, sys, time

URL, NAME = sys.argv[1:]
PREFIX, LIMIT = "quota/", 10

def call(method, path, body=None):
    """Returns the response, or None after a failed check, an outage or an unknown outcome."""
    connection = http.client.HTTPConnection(URL.removeprefix("http://"), timeout=30)
    try:
        connection.request(method, path, body and json.dumps(body))
        response = connection.getresponse()
        status, text = response.status, response.read()
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()
    if 400 <= status < 500 and status not in (410, 412, 429):  # a retry would not change it
        sys.exit(text.decode())
    return json.loads(text) if status == 200 else None

def admit(key):
    while True:
        page = call("GET", f"/v1/kv?prefix={PREFIX}&keysOnly=true&forTransaction=true")
        if page is not None:
            keys = [entry.get("key") for entry in page["entries"]]
            if key in keys:  # an earlier attempt was applied, but its response was lost
                return True
            if len(keys) >= LIMIT:
                return False
            # The check fails if a key under the prefix was added, changed or removed since the list.
            transaction = {"checks": [{"rangeToken": page["rangeToken"]}], "puts": [{"key": key, "value": ""}]}
            if call("POST", "/v1/txn", transaction) is not None:
                return True
        time.sleep(random.uniform(0, 0.2))

print("admitted" if admit(PREFIX + NAME) else "refused")
