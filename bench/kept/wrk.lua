-- Sends requests with the given method and a random body of the given size, and prints the totals as the last line.
function init(args)
  local bytes = {}
  for i = 1, tonumber(args[2]) do
    bytes[i] = string.char(math.random(0, 255))
  end
  wrk.method = args[1]
  if wrk.method ~= "GET" then
    wrk.body = table.concat(bytes)
  end
  -- The caller times the turn from this line on.
  print("started")
  io.flush()
end

function done(summary)
  local e = summary.errors
  print(string.format("%d %d %d", summary.requests, summary.duration, e.connect + e.read + e.write + e.status))
end
