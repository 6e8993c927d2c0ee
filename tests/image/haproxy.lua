-- Runs the test that the variable TEST names, of the file that is this one's argument. The scripts under test get a simulated `core`:
-- HAProxy's tasks and sleeps on a clock that the test advances, and sockets that the test answers.
local haproxy = { now = 0, actions = {}, events = {}, sent = {}, listeners = {} }
local tasks = {}

local simulated = { backends = {}, tokenize = core.tokenize, Warning = error }
haproxy.core = simulated

function simulated.now()
  return { sec = haproxy.now // 1000, usec = haproxy.now % 1000 * 1000 }
end

function simulated.msleep(milliseconds)
  coroutine.yield(milliseconds)
end

function simulated.register_task(work, ...)
  local arguments = table.pack(...)
  local resume = coroutine.wrap(function()
    work(table.unpack(arguments, 1, arguments.n))
  end)
  table.insert(tasks, { due = haproxy.now, resume = resume })
end

function simulated.register_init(work)
  haproxy.init = work
end

function simulated.register_action(name, _, action)
  haproxy.actions[name] = action
end

function simulated.event_sub(kinds, handler)
  haproxy.events[kinds[1]] = handler
end

function simulated.get_info()
  return { Stopping = haproxy.is_stopping and 1 or 0 }
end

-- `haproxy.listeners` has, by address, a function from all that was sent to the answer.
function simulated.tcp()
  local address, request = nil, ""
  return {
    settimeout = function() end,
    close = function() end,
    connect = function(_, host, port)
      address = port and host .. ":" .. port or host
      return haproxy.listeners[address] ~= nil
    end,
    send = function(_, text)
      request = request .. text
      return #text
    end,
    receive = function()
      return haproxy.listeners[address](request)
    end,
  }
end

function haproxy.advance(milliseconds)
  for now = haproxy.now, haproxy.now + milliseconds do
    haproxy.now = now
    for _, task in ipairs(tasks) do
      if task.due == now then
        local sleep = task.resume()
        task.due = sleep and now + sleep
      end
    end
  end
end

-- Runs a function as a task. The returned table gets `done` and `result` when the function has returned.
function haproxy.start(work, ...)
  local state = { done = false }
  simulated.register_task(function(...)
    state.result = work(...)
    state.done = true
  end, ...)
  return state
end

-- A node behind a backend. The test changes `status`, `check_status`, `sessions`, and `role`, which is what the node itself says.
function haproxy.server(backend, name, fields)
  local server = { status = "UP", check_status = "L7OK", sessions = 0, bck = 0 }
  for key, value in pairs(fields) do
    server[key] = value
  end
  function server:get_addr()
    return name .. ":5432"
  end
  function server:get_stats()
    return self
  end
  function server:get_cur_sess()
    return self.sessions
  end
  function server:shut_sess()
    self.sessions = 0
  end
  function server:check_force_down()
    self.status = "DOWN"
  end
  function server:check_force_up()
    self.status = "UP"
  end
  haproxy.listeners[name .. ":8009"] = function()
    return server.role and server.role .. " " .. name
  end
  simulated.backends[backend] = simulated.backends[backend] or { servers = {} }
  simulated.backends[backend].servers[name] = server
  return server
end

-- A new connection to a backend, which begins with these bytes.
function haproxy.connection(backend, bytes)
  local txn = { closed = false, f = {}, req = {} }
  function txn.req:data(from, length)
    return (bytes or ""):sub(from + 1, from + length)
  end
  function txn.f:be_name()
    return backend
  end
  function txn.f:srv_name()
    return txn.server
  end
  function txn:set_var(name, value)
    self[name] = value
  end
  function txn.f:src_port()
    return 40000
  end
  function txn.f:nbsrv()
    local count = 0
    for _, server in pairs(simulated.backends[backend].servers) do
      count = count + (server.status == "UP" and 1 or 0)
    end
    return count
  end
  function txn:done()
    self.closed = true
  end
  return txn
end

local environment = setmetatable({ core = simulated }, { __index = _G })
function environment.loadfile(path)
  return assert(loadfile(path, "t", environment))
end
function environment.dofile(path)
  return environment.loadfile(path)()
end

function haproxy.load(script, ...)
  return environment.loadfile("/usr/local/share/" .. script)(...)
end

function haproxy.equal(found, expected)
  if found ~= expected then
    error(("expected %s, found %s"):format(expected, found), 2)
  end
end

local passed, problem = pcall(loadfile((...))(haproxy)[os.getenv("TEST")])
io.stdout:write(passed and "passed" or tostring(problem), "\n"):flush()
