"""tour.py URL: appends to demo/visitors without losing a concurrent update, then prints the changes under demo/."""
import http.client, re, sys, time

def call(method, path, headers, body=None):
    connection = http.client.HTTPConnection(sys.argv[1].removeprefix("http://"), timeout=30)
    connection.request(method, path, body, headers)
    return connection.getresponse()

key, status, last_id = "/v1/kv/demo/visitors", 412, b""
while status == 412:  # somebody else wrote first
    got = call("GET", key, {})
    assert got.status == 200, got.read()
    status = call("PUT", key, {"If-Match": got.headers["ETag"]}, got.read() + b" python").status
assert status == 204, status

while True:  # resumes after the last complete event
    try:
        for line in call("GET", "/v1/watch?prefix=demo/", {"Last-Event-ID": last_id}):
            if re.search(rb'"status":4[01]', line):  # a refusal, which a retry would not change
                sys.exit(line.decode())
            elif line.startswith(b"data: "):
                data = line[6:-1]
            elif line.startswith(b"id: ") and line.endswith(b"\n"):
                last_id = line[4:-1]
                print(data.decode(), flush=True)
    except (OSError, http.client.HTTPException) as error:
        print(error, file=sys.stderr)
    time.sleep(1)
