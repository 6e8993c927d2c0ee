local haproxy, tests = ..., {}
local equal = haproxy.equal

local function start(...)
  local port = { is_open = true }
  function port:pause()
    self.is_open = false
  end
  function port:resume()
    self.is_open = true
  end
  haproxy.core.frontends, haproxy.core.Warning = { primary = port }, function() end
  haproxy.load("sessions.lua", ...)
  haproxy.advance(1500)
  return port
end

tests["an undeclared host refuses clients until a primary accepts it"] = function()
  local node = haproxy.server("primary", "pg-1", { status = "DOWN", role = "undeclared" })
  local port = start()
  equal(port.is_open, false)
  node.role = nil
  haproxy.advance(1000)
  equal(port.is_open, false)
  node.role = "primary"
  haproxy.advance(1000)
  equal(port.is_open, true)
end

tests["the primary overrules a standby with an outdated list of hosts"] = function()
  haproxy.server("primary", "pg-1", { status = "DOWN", role = "undeclared" })
  haproxy.server("primary", "pg-2", { status = "DOWN", role = "primary" })
  equal(start().is_open, true)
end

tests["the ports stay open during a failover"] = function()
  haproxy.server("primary", "pg-1", { status = "DOWN", role = "standby" })
  equal(start().is_open, true)
end

tests["the pooler's HAProxy never refuses PgBouncer"] = function()
  haproxy.server("primary", "pg-1", { status = "DOWN", role = "undeclared" })
  equal(start("20").is_open, true)
end

return tests
