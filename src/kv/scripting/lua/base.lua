-- The base functions and guards that call back into the script or pass on any number of values.
--
-- This code is not instrumented, so it charges for whatever is not a few instructions. It sees
-- Lua's own functions in `native`, and those of `base.rs` and `errors.rs` in `helpers`.

local native, helpers, public, environment, proxies, watched = ...
local coroutine, error, rawget, select, type =
  native.coroutine, native.error, native.rawget, native.select, native.type
local caught, count_list, join = helpers.caught, helpers.count_list, helpers.join
local allocate, lookup = environment["(allocate)"], environment["(lookup)"]
local metamethod, FEW_SLOTS = helpers.metamethod, helpers.FEW_SLOTS

-- Guards ------------------------------------------------------------------------------------------

local function counted(...)
  local len = select("#", ...)
  if len > 16 then count_list(len) end
  return ...
end

environment["(varargs)"] = counted

environment["(bind)"] = function(first)
  allocate(128)
  return function(...) return counted(first, ...) end
end

local function concat_with_metamethods(...)
  local operands, has_called = { ... }, false
  local count = select("#", ...)
  allocate(64 + 16 * count)
  local right = operands[count]
  for index = count - 1, 1, -1 do
    local left = operands[index]
    local text = join(left, right)
    local handler = not text and (metamethod(left, "__concat") or metamethod(right, "__concat"))
    if text then
      right = text
    elseif handler then
      right, has_called = handler(left, right), true
    elseif has_called then
      helpers.refuse_concat(left, right)
    else
      -- The instruction fails with a message that names the variable.
      return false
    end
  end
  return true, right
end

environment["(concat)"] = function(...)
  local text = join(...)
  if text then return true, text end
  local is_done, result = concat_with_metamethods(...)
  return is_done, result
end

-- Tables ------------------------------------------------------------------------------------------

local function next(t, key)
  local found, value = native.next(proxies[t] or t, key)
  -- Between indexes that are not consecutive, Lua may have skipped many slots of an array.
  local from = key or 0
  if watched[t] or type(from) == "number" and found ~= from + 1
    and (from > FEW_SLOTS or type(found) == "number" and found > FEW_SLOTS)
  then
    helpers.count_next(t, key, found)
  end
  if found == nil then return nil end
  return found, value
end
public.next = next

function public.pairs(...)
  local t = ...
  if type(t) ~= "table" then helpers.pairs(...) end
  return next, t, nil
end

local function next_index(t, index)
  if watched[t] then lookup(t) end
  -- The comparison refuses a string, which the addition would read as a number.
  index = index >= 0 and index + 1 or 0
  local value = rawget(t, index)
  if value ~= nil then return index, value end
end

function public.ipairs(...)
  local t = ...
  if type(t) ~= "table" then helpers.ipairs(...) end
  return next_index, t, 0
end

function public.unpack(...)
  return native.unpack(helpers.unpack(...))
end

function public.select(...)
  local index = ...
  if index == "#" then return select("#", ...) - 1 end
  return select(helpers.select(index, select("#", ...)), ...)
end

function public.tostring(...)
  local text, handler = helpers.tostring(...)
  if text then return text end
  return (handler((...)))
end

-- Errors ------------------------------------------------------------------------------------------

-- Passes on the results of a protected call. A limit is not caught.
local function finish(wants_text, succeeded, ...)
  if succeeded then return counted(true, ...) end
  local may_continue, value = caught(..., wants_text)
  if not may_continue then error(nil) end
  return false, value
end

-- Lua's own would copy a list at each level of a recursion without a charge.
function public.assert(...)
  if not ... then helpers.assert(...) end
  return counted(...)
end

function public.pcall(...)
  return finish(true, native.pcall(counted(...)))
end

-- Lua would call the handler before it unwinds the stack. After an error from the meter's hook, the
-- handler would then run with the hook turned off.
local function handle(handler, succeeded, ...)
  if succeeded then return true, ... end
  local is_handled, result = finish(false, native.pcall(handler, ...))
  if is_handled then return false, result end
  return false, "error in error handling"
end

function public.xpcall(body, handler)
  return handle(handler, finish(false, native.pcall(body)))
end

-- Coroutines --------------------------------------------------------------------------------------

local function create(body)
  helpers.count_coroutine()
  return coroutine.create(body)
end

local function resume(...)
  -- A collection is due if the stacks of coroutines may have grown enough.
  allocate(0)
  return finish(false, coroutine.resume(counted(...)))
end

local function results_or_error(succeeded, ...)
  if succeeded then return ... end
  error((...), 0)
end

local function wrap(body)
  local thread = create(body)
  return function(...) return results_or_error(resume(thread, ...)) end
end

public.coroutine = {
  create = create,
  resume = resume,
  running = coroutine.running,
  status = coroutine.status,
  wrap = wrap,
  yield = coroutine.yield,
}

-- Runs a script, and returns whether it succeeded, and its first result or its error.
return function(script)
  local succeeded, result = native.xpcall(script, helpers.note_position)
  return succeeded, result
end
