local haproxy, tests = ..., {}
local equal = haproxy.equal

local commands = {}

local function message(kind, body)
  return kind .. string.pack(">I4", #body + 4) .. body
end

-- Answers in PostgreSQL's protocol. SHOW SERVERS has one row: the connection from port 40000.
local function load_pool()
  haproxy.listeners["/run/postgresql/.s.PGSQL.6432"] = function(request)
    local command = string.unpack("z", request, string.unpack(">I4", request) + 6)
    if command ~= "SHOW SERVERS" then
      table.insert(commands, command)
      return message("C", "SET\0")
    end
    local row = string.pack(">I2s4s4s4i4s4s4s4s4s4", 9, "S", "app", "app", -1, "new", "", "", "", "40000")
    return message("D", row) .. message("C", "SHOW\0")
  end
  haproxy.load("pool.lua", "10")
  haproxy.advance(10)
  commands = {}
end

tests["a connection waits for a server that says itself that it is the primary"] = function()
  local server = haproxy.server("primary", "pg-1", { role = "standby" })
  load_pool()
  local connection = haproxy.start(haproxy.actions["await-primary"], haproxy.connection("primary"))
  haproxy.advance(8000)
  equal(connection.done, false)
  server.role = "primary"
  haproxy.advance(50)
  equal(connection.done, true)
end

tests["a connection to the standbys waits while it could reach one that is being promoted"] = function()
  haproxy.server("standby", "pg-2", { role = "standby" })
  local promoted = haproxy.server("standby", "pg-3", { role = "promoting" })
  load_pool()
  local connection = haproxy.start(haproxy.actions["await-standby"], haproxy.connection("standby"))
  haproxy.advance(500)
  equal(connection.done, false)
  promoted.status = "DOWN"
  haproxy.advance(50)
  equal(connection.done, true)
end

tests["the pool leaves a primary that is about to stop, until another one is up"] = function()
  local server = haproxy.server("primary", "pg-1", { status = "DOWN", check_status = "* L7RSP" })
  load_pool()
  haproxy.events.SERVER_DOWN(nil, { reference = server })
  haproxy.advance(1000)
  equal(table.concat(commands, "; "), "SET server_lifetime=0")
  haproxy.events.SERVER_UP()
  haproxy.advance(10)
  equal(commands[2], "RELOAD")
end

tests["without another primary, the pool returns to its settings after ten seconds"] = function()
  local server = haproxy.server("primary", "pg-1", { status = "DOWN", check_status = "L7RSP" })
  load_pool()
  haproxy.events.SERVER_DOWN(nil, { reference = server })
  haproxy.advance(10100)
  equal(table.concat(commands, "; "), "SET server_lifetime=0; RELOAD")
end

tests["the pool stays with a primary whose health check has timed out"] = function()
  local server = haproxy.server("primary", "pg-1", { status = "DOWN", check_status = "L7TOUT" })
  load_pool()
  haproxy.events.SERVER_DOWN(nil, { reference = server })
  haproxy.advance(1000)
  equal(#commands, 0)
end

return tests
