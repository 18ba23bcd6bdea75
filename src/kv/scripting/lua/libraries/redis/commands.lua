-- The functions of `redis` that need the server. They all call one Rust function, which is put
-- into `slot` for each run of a script.

local redis, slot = ...
local error, select = error, select

-- A Rust function has space for fewer arguments than `unpack` can return.
local DIRECT_ARGUMENTS_MAX = 7000

local function command(number)
  return function(...)
    local count = select("#", ...)
    if count > DIRECT_ARGUMENTS_MAX then return slot[1](-number, count, {...}) end
    return slot[1](number, ...)
  end
end

redis.call, redis.pcall, redis.acl_check_cmd = command(1), command(2), command(3)

function redis.log(...)
  if select("#", ...) > DIRECT_ARGUMENTS_MAX then error("too many arguments", 2) end
  slot[1](4, ...)
end
