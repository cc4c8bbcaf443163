-- Sends POST requests, or PUT requests with a random body of the given size, and prints the totals as the last line.
function init(args)
  local bytes = {}
  for i = 1, tonumber(args[1]) do
    bytes[i] = string.char(math.random(0, 255))
  end
  wrk.method = #bytes == 0 and "POST" or "PUT"
  wrk.body = table.concat(bytes)
end

function done(summary)
  local e = summary.errors
  print(string.format("%d %d %d", summary.requests, summary.duration, e.connect + e.read + e.write + e.status))
end
