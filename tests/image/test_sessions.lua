local haproxy, tests = ..., {}
local equal = haproxy.equal

local function connect(backend, bytes)
  local txn = haproxy.connection(backend, bytes)
  return haproxy.start(haproxy.actions["await-server"], txn), txn
end

tests["a connection waits for the next primary, which is used before its next health check"] = function()
  local standby = haproxy.server("primary", "pg-2", { status = "DOWN", role = "standby" })
  haproxy.load("sessions.lua")
  local connection = connect("primary")
  haproxy.advance(1000)
  equal(connection.done, false)
  standby.role = "primary"
  haproxy.advance(100)
  equal(connection.done, true)
  equal(standby.status, "UP")
end

tests["a read-only connection is passed on only if its node says that it still is a standby"] = function()
  haproxy.load("sessions.lua")
  for role, is_passed in pairs({ standby = true, lagging = true, promoting = false, primary = false, [""] = false }) do
    haproxy.server("standby", "pg-2", { role = role })
    local txn = haproxy.connection("standby")
    txn.server = "pg-2"
    local action = haproxy.start(haproxy.actions["confirm-standby"], txn)
    haproxy.advance(5000)
    equal(action.done, true)
    equal(txn["txn.is_standby"] ~= nil, is_passed)
  end
end

tests["a connection waits for five seconds at most"] = function()
  haproxy.server("primary", "pg-1", { status = "DOWN" })
  haproxy.load("sessions.lua")
  local connection = connect("primary")
  haproxy.advance(4900)
  equal(connection.done, false)
  haproxy.advance(200)
  equal(connection.done, true)
end

tests["another node at a server's address does not count as that server"] = function()
  local server = haproxy.server("primary", "pg-1", { status = "DOWN" })
  haproxy.listeners["pg-1:8009"] = function()
    return "primary pg-9"
  end
  haproxy.load("sessions.lua")
  connect("primary")
  haproxy.advance(1000)
  equal(server.status, "DOWN")
end

tests["after a reload, only a server that has reported the right role gets connections"] = function()
  local primary = haproxy.server("primary", "pg-1", { check_status = "INI", role = "primary" })
  local standby = haproxy.server("primary", "pg-2", { check_status = "INI", role = "standby" })
  haproxy.load("sessions.lua")
  haproxy.init()
  equal(primary.status .. " " .. standby.status, "DOWN DOWN")
  local connection = connect("primary")
  haproxy.advance(50)
  equal(connection.done, true)
  equal(primary.status .. " " .. standby.status, "UP DOWN")
end

tests["a cancel request goes to every server that is up"] = function()
  local request, received = string.pack(">I4I4I4I4", 16, 80877102, 4711, 42), {}
  for name, status in pairs({ ["pg-1"] = "DOWN", ["pg-2"] = "UP", ["pg-3"] = "UP" }) do
    haproxy.server("standby", name, { status = status })
    haproxy.listeners[name .. ":5432"] = function(bytes)
      received[name] = bytes
    end
  end
  haproxy.load("sessions.lua")
  local _, txn = connect("standby", request)
  haproxy.advance(10)
  equal(received["pg-1"], nil)
  equal(received["pg-2"], request)
  equal(received["pg-3"], request)
  equal(txn.closed, true)
end

tests["the sessions of a replaced primary end after half a second"] = function()
  local old = haproxy.server("primary", "pg-1", { status = "DOWN", sessions = 3 })
  haproxy.server("primary", "pg-2", { role = "primary" })
  haproxy.load("sessions.lua")
  haproxy.advance(400)
  equal(old.sessions, 3)
  haproxy.advance(200)
  equal(old.sessions, 0)
end

tests["a primary that is only slow keeps its sessions for ten seconds"] = function()
  local slow = haproxy.server("primary", "pg-1", { status = "DOWN", sessions = 3 })
  haproxy.server("primary", "pg-2", { status = "DOWN", role = "standby" })
  haproxy.load("sessions.lua")
  haproxy.advance(9900)
  equal(slow.sessions, 3)
  haproxy.advance(200)
  equal(slow.sessions, 0)
end

tests["a worker from before a reload takes the servers' status from its successor"] = function()
  local old = haproxy.server("primary", "pg-1", { sessions = 3 })
  haproxy.server("primary", "pg-2", { status = "DOWN", role = "primary" })
  haproxy.is_stopping = true
  haproxy.listeners["/tmp/haproxy.sock"] = function()
    return "primary,pg-1," .. ("0,"):rep(15) .. "DOWN,1\n"
  end
  haproxy.load("sessions.lua")
  haproxy.advance(600)
  equal(old.sessions, 0)
end

tests["on several hosts, a node reports its role two ports above its server's"] = function()
  local fetch_role = haproxy.load("roles.lua")
  local function at(address)
    return { get_addr = function() return address end }
  end
  haproxy.listeners["10.0.0.1:5452"] = function()
    return "standby pg-1"
  end
  equal(fetch_role(at("10.0.0.1:5450")), "standby pg-1")
  equal(fetch_role(at("10.0.0.2:5450")), "")
  equal(fetch_role(at("<unknown>")), "")
end

return tests
