-- Closes the proxy's ports while the nodes say that this host is not declared (see `declared_hosts.py`). Clients then
-- try their next host at once, even those without a timeout.
local fetch_role = dofile("/usr/local/share/roles.lua")

-- A node with an outdated configuration may not know a new host, so a primary that accepts this proxy overrules it.
local function is_removed(was_removed)
  local servers = core.backends.primary and core.backends.primary.servers or {}
  for _, server in pairs(servers) do
    if server:get_stats().status:find("^UP") then
      return false
    end
  end
  local is_rejected = false
  for _, server in pairs(servers) do
    local role = fetch_role(server)
    if role:find("^primary ") then
      return false
    end
    is_rejected = is_rejected or role:find("^undeclared ") ~= nil
  end
  return is_rejected or was_removed
end

local function set_ports_closed(is_closed)
  core.Warning(is_closed and "refusing clients: this host's address is not in `hosts`" or "accepting clients again")
  for name, frontend in pairs(core.frontends) do
    if name ~= "metrics" and core.backends[name] then
      frontend[is_closed and "pause" or "resume"](frontend)
    end
  end
end

core.register_task(function()
  local is_closed = false
  while true do
    core.msleep(is_closed and 250 or 1000)
    -- After a reload, the ports belong to the new worker.
    if core.get_info().Stopping == 1 then
      return
    end
    if is_removed(is_closed) ~= is_closed then
      is_closed = not is_closed
      set_ports_closed(is_closed)
    end
  end
end)
