-- Returns what the node behind an HAProxy server currently reports, "ROLE NAME" (see `role_endpoint.py`), or "".
return function(server, timeout_seconds)
  local address, port = server:get_addr():match("^(.*):(%d+)$")
  if not address then -- the name is not resolved yet
    return ""
  end
  -- With several hosts, a node's published ports are consecutive.
  local role_port = port == "5432" and 8009 or tonumber(port) + 2
  local socket = core.tcp()
  socket:settimeout(timeout_seconds or 0.2)
  local response = socket:connect(address, role_port) and socket:receive("*a")
  socket:close()
  return response or ""
end
