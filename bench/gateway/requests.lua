-- A script for wrk. Its argument is a file of whole requests, separated by NUL, from which it picks at random.
local requests = {}

function init(args)
  for text in io.open(args[1]):read("*a"):gmatch("%Z+") do
    requests[#requests + 1] = text
  end
end

function request()
  return requests[math.random(#requests)]
end

function done(summary, latency)
  local e = summary.errors
  print(string.format('{"requests":%d,"us":%d,"errors":%d,"p99Us":%d}', summary.requests, summary.duration,
    e.connect + e.read + e.write + e.status + e.timeout, latency:percentile(99)))
end
