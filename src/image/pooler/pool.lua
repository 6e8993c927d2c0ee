-- For the HAProxy between PgBouncer and the nodes: holds each connection until there is a free connection slot and a primary or,
-- in the pooler of the standbys, a standby.

-- Runs a command on PgBouncer's admin console, which admits the same Unix user. Returns the rows, each a list of strings, or nothing if the
-- command failed.
local function pgbouncer_command(command)
  local parameters = "user\0pgbouncer\0database\0pgbouncer\0\0"
  local socket, response = core.tcp(), ""
  socket:settimeout(2)
  if socket:connect("/run/postgresql/.s.PGSQL.6432") then
    socket:send(string.pack(">I4I4", #parameters + 8, 196608) .. parameters)
    socket:send("Q" .. string.pack(">I4z", #command + 5, command) .. "X\0\0\0\4")
    response = socket:receive("*a") or ""
  end
  socket:close()
  local rows, at = {}, 1
  while at + 5 <= #response do
    local kind, length = string.unpack(">c1I4", response, at)
    if kind == "C" then -- CommandComplete
      return rows
    elseif kind == "D" then
      local row, from = {}, at + 7
      for column = 1, string.unpack(">I2", response, at + 5) do
        local size = math.max(string.unpack(">i4", response, from), 0) -- -1 for a null
        row[column] = response:sub(from + 4, from + 3 + size)
        from = from + 4 + size
      end
      table.insert(rows, row)
    end
    at = at + 1 + length
  end
end

-- Counts the drains, so that the cleanup of one does not undo a later one.
local generation = 0
-- Whether a drain is in progress, and until when connections are released sooner.
local is_draining, reclaim_until = false, 0

-- Closes each server connection when its transaction ends, so that the next transaction waits for the new primary. RECONNECT would do that
-- too, but drops the connections that are already waiting.
local function drain()
  generation, is_draining = generation + 1, true
  pgbouncer_command("SET server_lifetime=0")
end

-- Reloads PgBouncer's settings from its file, unless another drain has begun.
local function restore_settings(own_generation)
  while own_generation == generation and not pgbouncer_command("RELOAD") do
    core.msleep(500)
  end
  if own_generation == generation then
    is_draining, reclaim_until = false, 0
  end
end

-- Makes PgBouncer release idle and old connections for ten seconds, because a pool has too few.
local function reclaim_connections()
  local now, previous_deadline = core.now().sec, reclaim_until
  reclaim_until = now + 10
  if is_draining or previous_deadline > now then
    return
  end
  core.register_task(function()
    pgbouncer_command("SET server_idle_timeout=1")
    pgbouncer_command("SET server_lifetime=5")
    if is_draining then
      return drain()
    end
    while core.now().sec < reclaim_until do
      core.msleep(1000)
    end
    if not is_draining then
      restore_settings(generation)
    end
  end)
end

-- PgBouncer rejects clients after a failed login, so a connection waits until a node itself confirms that it is the primary: the last
-- health check may be a tenth of a second old.
local fetch_role = dofile("/usr/local/share/roles.lua")

local max_connections = tonumber((...)) or math.huge -- the configuration of an earlier release has no argument
local await_slot = loadfile("/usr/local/share/connection_limit.lua")(max_connections, pgbouncer_command, reclaim_connections)
local cancel_request = string.pack(">I4", 80877102)

-- Whether a server has this role, and HAProxy cannot choose a standby that was promoted since its last health check.
local function is_ready(role)
  for is_backup = 0, 1 do -- the other site's servers are slow to ask, and are used only if no other is up
    local has_standby = false
    for _, server in pairs(core.backends[role].servers) do
      local stats = server:get_stats()
      local reported = stats.bck == is_backup and stats.status:find("^UP") and fetch_role(server):match("^%S+")
      if reported == "primary" then
        return role == "primary"
      elseif reported == "promoting" then
        return false
      end
      has_standby = has_standby or reported == "standby"
    end
    if has_standby and role == "standby" then
      return true
    end
  end
  return false
end

local function await_server(txn, role)
  local is_cancel = (txn.req:data(0, 8) or ""):sub(5) == cancel_request
  if not is_cancel and not await_slot(txn.f:src_port()) then
    txn:done()
  end
  while not is_ready(role) do
    -- After a reload, this worker runs no health checks, and may have the wrong nodes. PgBouncer starts no other login while this one waits.
    if core.get_info().Stopping == 1 then
      txn:set_var("txn.to_new_worker", 1)
      return
    end
    core.msleep(20)
  end
end

for _, role in ipairs({ "primary", "standby" }) do
  core.register_action("await-" .. role, { "tcp-req" }, function(txn)
    await_server(txn, role)
  end)
end

-- A primary that is about to stop withdraws its role, and waits for the pool to drain. One that does not respond at all is slow or dead.
core.event_sub({ "SERVER_DOWN" }, function(_, event)
  -- Prefixed with `*` while the next check runs, and absent until the node's name is resolved.
  if (event.reference:get_stats().check_status or ""):find("L7RSP") then
    drain()
    local own_generation = generation
    core.register_task(function()
      core.msleep(10000)
      restore_settings(own_generation)
    end)
  end
end)
core.event_sub({ "SERVER_UP" }, function()
  core.register_task(restore_settings, generation)
end)
core.register_task(restore_settings, generation) -- the previous worker may have exited before doing so
