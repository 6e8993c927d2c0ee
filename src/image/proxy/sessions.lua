-- Forwards a cancel request, and waits until the server has processed it.
local function forward_cancel(request, server)
  local address, port = server:get_addr():match("^(.*):(%d+)$")
  local socket = core.tcp()
  socket:settimeout(1)
  if socket:connect(address, tonumber(port)) and socket:send(request) then
    socket:receive("*a")
  end
  socket:close()
end

-- Returns whether the connection is a cancel request, and forwards it to every server: it is a separate connection that does not identify
-- its server, and its secret key matches only one session. Cancel requests inside TLS cannot be recognized.
local function cancel(txn)
  local code = string.pack(">I4", 80877102)
  if (txn.req:data(0, 8) or ""):sub(5) ~= code then
    return false
  end
  local request = txn.req:data(0, (string.unpack(">I4", txn.req:data(0, 4))))
  for _, server in pairs(core.backends[txn.f:be_name()].servers) do
    if server:get_stats().status:find("^UP") then
      forward_cancel(request, server)
    end
  end
  return true
end

-- HAProxy rarely checks servers that are down. So while clients wait for a primary, each is probed here, in its own task: a dead one is
-- slow.
local fetch_role, probing = dofile("/usr/local/share/roles.lua"), {}
local function probe_for_primary()
  for name, server in pairs(core.backends.primary.servers) do
    if not probing[name] then
      probing[name] = true
      core.register_task(function()
        if fetch_role(server) == "primary " .. name then
          server:check_force_up()
        end
        core.msleep(30)
        probing[name] = nil
      end)
    end
  end
end

-- Until its first check, as after each reload, HAProxy considers a server up, and would send writing clients to a standby.
-- (HAProxy 3.1 has `init-state down` for this.)
core.register_init(function()
  for name, backend in pairs(core.backends) do
    for _, server in pairs(name ~= "new-worker" and backend.servers or {}) do -- no check would bring that server up
      server:check_force_down()
    end
  end
end)

-- Holds a new connection while no server is up, instead of refusing it. A failover takes less than a second.
core.register_action("await-server", { "tcp-req" }, function(txn)
  if cancel(txn) then
    txn:done()
  end
  local backend, deadline = txn.f:be_name(), core.now().sec + 5
  while txn.f:nbsrv() == 0 and core.now().sec < deadline do
    if backend == "primary" then
      probe_for_primary()
    end
    core.msleep(20)
  end
end)

-- Runs when a standby has sent its first byte, and sets `txn.is_standby` if the node still is one. The last health
-- check may be older than a promotion; `standby_sessions.py` says why this order lets no write through.
core.register_action("confirm-standby", { "tcp-res" }, function(txn)
  local server, deadline = core.backends[txn.f:be_name()].servers[txn.f:srv_name()], core.now().sec + 4
  repeat
    local role = fetch_role(server, 2):match("^%S+")
    if role == "standby" or role == "lagging" then
      txn:set_var("txn.is_standby", 1)
      return
    elseif role then
      server:check_force_down()
      return
    end
    core.msleep(50) -- a busy node reports no role
  until core.now().sec >= deadline
end)

-- After a reload, the old worker keeps its connections but runs no health checks. This returns the new worker's status of each server, by
-- "backend/server"; empty if that worker does not respond.
local function status_from_new_worker()
  local socket, status = core.tcp(), {}
  socket:settimeout(2)
  local response = socket:connect("/tmp/haproxy.sock") and socket:send("show stat -1 4 -1\n") and socket:receive("*a")
  socket:close()
  for line in (response or ""):gmatch("[^\n]+") do
    local fields = core.tokenize(line, ",")
    status[fields[1] .. "/" .. fields[2]] = fields[18]
  end
  return status
end

-- The servers that have sessions, by "backend/server". Reading a server's status costs far more.
local function in_use()
  local servers = {}
  for backend_name, backend in pairs(core.backends) do
    for name, server in pairs(backend.servers) do
      servers[backend_name .. "/" .. name] = server:get_cur_sess() > 0 and server or nil
    end
  end
  return servers
end

-- Whether the clients of a down server belong elsewhere: another node is the primary, or this standby is. Otherwise it may just be
-- overloaded.
local function is_superseded(backend, name)
  for other, server in pairs(core.backends[backend].servers) do
    local counts = (backend == "standby") == (other == name)
    if counts and fetch_role(server) == "primary " .. other then
      return true
    end
  end
  return false
end

local function seconds()
  local now = core.now()
  return now.sec + now.usec / 1e6
end

-- Closes the sessions of servers that stay down, which a frozen node would keep open. HAProxy's `on-marked-down shutdown-sessions` leaves
-- sessions hanging forever that are still connecting when the server dies; half a second later there are none. The pooler allows more time,
-- in half seconds, as this script's argument.
local min_seconds, max_seconds = ((tonumber((...)) or 2) - 1) / 2, 10
core.register_task(function()
  local down, is_old_worker = {}, false
  while true do
    local servers, before = in_use(), down
    is_old_worker = is_old_worker or next(servers) and core.get_info().Stopping == 1
    local current_status = is_old_worker and status_from_new_worker()
    down = {}
    for name, server in pairs(servers) do
      local status = current_status and current_status[name] or not current_status and server:get_stats().status or ""
      if status:find("DOWN") then
        down[name] = before[name] or seconds()
        local down_for = seconds() - down[name]
        -- No transaction can finish on a host that does not even accept the health check.
        local grace = (server:get_stats().check_status or ""):find("L4") and 0.5 or min_seconds
        if down_for >= max_seconds or down_for >= grace and is_superseded(name:match("^(.*)/(.*)$")) then
          server:shut_sess()
        end
      end
    end
    core.msleep(next(down) and 50 or 500)
  end
end)

-- Only the pooler passes an argument. Its HAProxy must never refuse PgBouncer, which would then reject clients.
if not ... then
  dofile("/usr/local/share/removed_host.lua")
end
