-- The library functions that call back into the script, or that keep state between calls.
--
-- Written in Lua, they are metered like the script, and an error passes through them unchanged.
-- They use only local variables, so nothing that a script does to the globals can affect them.

local helpers = ...
local check_foreach, check_sort = helpers.check_foreach, helpers.check_sort
local check_gmatch, check_gsub = helpers.check_gmatch, helpers.check_gsub
local concat, next_match, sub = helpers.concat, helpers.next_match, helpers.sub
local refuse_replacement, substitute = helpers.refuse_replacement, helpers.substitute
local charge_comparison = helpers.charge_comparison
local next, rawget, type, unmetered_sort = next, rawget, type, table.sort

function table.foreach(...)
  check_foreach(...)
  local t, visit = ...
  for key, value in next, t do
    local result = visit(key, value)
    if result ~= nil then return result end
  end
end

function table.foreachi(...)
  local length = check_foreach(...)
  local t, visit = ...
  for index = 1, length do
    local result = visit(index, rawget(t, index))
    if result ~= nil then return result end
  end
end

local function ascending(a, b)
  if type(a) == "string" and #a > 64 then charge_comparison(a) end
  return a < b
end

-- Lua's own sort decides the order of equal elements. It can take quadratic time, so every
-- comparison goes through a Lua function, which the meter counts.
function table.sort(...)
  check_sort(...)
  local t, less = ...
  unmetered_sort(t, less and function(a, b) return (less(a, b)) end or ascending)
end

-- `next_match` returns the offsets of a match, counted from 0, and then its captures.
function string.gmatch(...)
  local subject, pattern = check_gmatch(...)
  local offset = 0
  local function advance(start, stop, ...)
    if not start then return end
    offset = stop > start and stop or stop + 1
    return ...
  end
  return function()
    return advance(next_match(subject, pattern, offset))
  end
end
string.gfind = string.gmatch

local function by_function(replace, start, stop, ...)
  if start then return start, stop, (replace(...)) end
end

local function by_table(replacements, start, stop, key)
  if start then return start, stop, replacements[key] end
end

function string.gsub(...)
  local _, _, replacement = ...
  local kind = type(replacement)
  local look_up = kind == "function" and by_function or kind == "table" and by_table
  if not look_up then return substitute(...) end

  local subject, pattern, count_max = check_gsub(...)
  local pieces, copied, offset, count = {}, 0, 0, 0
  while count < count_max do
    local start, stop, value =
      look_up(replacement, next_match(subject, pattern, offset, replacement))
    if not start then break end
    if value then
      kind = type(value)
      if kind ~= "string" and kind ~= "number" then refuse_replacement(value) end
      pieces[#pieces + 1] = sub(subject, copied + 1, start)
      pieces[#pieces + 1] = value
      copied = stop
    end
    offset, count = stop > start and stop or stop + 1, count + 1
  end
  pieces[#pieces + 1] = sub(subject, copied + 1)
  return concat(pieces), count
end
