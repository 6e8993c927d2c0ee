-- Provides `lua.from-local-network`: whether a client is in a Docker network of this container, like `samenet` in pg_hba.conf. Docker may
-- choose the subnet, so the rendered configuration cannot name it.

-- The kernel prints addresses in hexadecimal, in the machine's byte order.
local function dotted(hexadecimal)
  return ("%d.%d.%d.%d"):format(string.pack("=I4", tonumber(hexadecimal, 16)):byte(1, 4))
end

local networks = {}
for line in io.lines("/proc/net/route") do
  local destination, mask = line:match("^%S+%s+(%x+)%s+00000000%s+%x+%s+%d+%s+%d+%s+%d+%s+(%x+)")
  if destination and mask ~= "00000000" then
    table.insert(networks, core.parse_addr(dotted(destination) .. "/" .. dotted(mask)))
  end
end

core.register_fetches("from-local-network", function(txn)
  local client = core.parse_addr(txn.f:src())
  for _, network in ipairs(networks) do
    if core.match_addr(network, client) then
      return 1
    end
  end
  return 0
end)
