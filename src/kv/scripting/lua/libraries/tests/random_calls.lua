-- Calls the functions of `string` and `table` with random arguments, and returns a line for each
-- call with its results or its error. ARGV has the seed and the number of rounds.

local state, lines = tonumber(ARGV[1]), {}

local function below(bound)
  state = state * 16807 % 2147483647
  return state % bound
end

local function pick(choices)
  return choices[below(#choices) + 1]
end

local function text(pieces, count_max)
  local result = ""
  for _ = 1, below(count_max + 1) do result = result .. pick(pieces) end
  return result
end

local function show(...)
  local result = ""
  for index = 1, select("#", ...) do
    local value = select(index, ...)
    local kind = type(value)
    local is_object = kind == "table" or kind == "function"
    result = result .. " " .. kind .. (is_object and "" or ":" .. tostring(value))
  end
  return result
end

local function try(name, call, ...)
  lines[#lines + 1] = name .. show(...) .. " ->" .. show(pcall(call, ...))
end

local SUBJECT = {
  "a", "a", "b", "ab", "(", ")", " ", "1", "]", "^", "%", "-", "\0", "Z", "\v", "\200",
}
local PATTERN = {
  "a", "a", "b", ".", ".", "*", "*", "+", "-", "?", "(", ")", "(.)", "(a*)", "()", "^", "$", "%",
  "[", "]", "%a", "%S", "%s", "%d", "%w", "%p", "%c", "%x", "%u", "%L", "%z", "%1", "%2", "%0",
  "%b()", "%baa", "%b", "%f[%a]", "%f[%z]", "%f", "[ab]", "[^a]", "[a-z]", "[]]", "[^]]", "[%]]",
  "[a-]", "[ -%%]", "\0",
}
local TEMPLATE = { "x", "%0", "%1", "%2", "%%", "%", "-" }
local FLAGS = { "-", "+", " ", "#", "0" }
local WIDTHS = { "", "", "", "1", "7", "20", "123" }
local PRECISIONS = { "", "", ".", ".0", ".1", ".3", ".14", ".17", ".40" }
local CONVERSIONS = { "d", "i", "e", "E", "f", "g", "G", "g", "s", "q", "%", "y", "" }
local NUMBERS = { 0, 1, -1, 0.5, 1.5, 2.5, 0.1, 255, 1e5, 1e-5, 1e14, 1e15, 2 ^ 53, -123456.789 }
local ODD = { true, {}, "2", "x", 1.5 }

-- Mostly a small integer, sometimes nil or something else.
local function position()
  local kind = below(12)
  if kind < 3 then return nil end
  return kind == 3 and pick(ODD) or below(15) - 6
end

local function matches(subject, pattern)
  local result = ""
  for first, second in string.gmatch(subject, pattern) do result = result .. show(first, second) end
  return result
end

local function replace(first, second)
  if first == "a" then return false end
  return first == "1" and {} or second or 2.5
end

local function with_list(change)
  return function(...)
    local list = { "c", 2, "a", "b" }
    return show(change(list, ...)), show(unpack(list, -6, 9))
  end
end

local function sorted(count, order)
  local list, result = {}, ""
  for index = 1, count do list[index] = { key = below(4), index = index } end
  table.sort(list, function(a, b) return a.key * order < b.key * order end)
  table.foreachi(list, function(_, item) result = result .. " " .. item.index end)
  return result
end

local insert = with_list(function(...) table.insert(...) end)
local remove = with_list(function(...) return show(table.remove(...)) end)
local concat = with_list(function(...) return (table.concat(...)) end)

for _ = 1, tonumber(ARGV[2]) do
  local s, p = text(SUBJECT, 8), text(PATTERN, 5)
  try("find", function(...) return show(string.find(...)) end, s, p, position(), below(8) == 0)
  try("match", function(s, ...) return show(s:match(...)) end, s, p, position())
  try("gmatch", matches, s, p)
  try("gsub", function(...) return show(string.gsub(...)) end, s, p, text(TEMPLATE, 3), position())
  try("gsub", function(s, ...) return show(s:gsub(...)) end, s, p, replace, position())
  try("gsub", string.gsub, s, p, { a = "A", b = false, [1] = 1 / 3, ab = true })
  try("sub", string.sub, s, position(), position())
  try("byte", string.byte, s, position(), position())
  try("rep", string.rep, s, position())
  try("char", string.char, below(300), position())
  try("case", function(s) return s:upper(), s:lower(), s:reverse(), s:len() end, s)

  local directive = "%" .. text(FLAGS, 3) .. pick(WIDTHS) .. pick(PRECISIONS)
  local scale = tonumber("1e" .. below(24) - 12)
  local number = below(2) == 0 and pick(NUMBERS) or (below(2e6) - 1e6) / 7 * scale
  try("format", string.format, "<" .. directive .. pick(CONVERSIONS), number)
  local natural = below(3) * below(200)
  try("format", string.format, directive .. pick({ "o", "u", "x", "X", "c" }), natural)
  try("format", string.format, directive .. pick({ "s", "q" }), s .. pick({ '"\r\n\\', s:rep(30) }))

  try("insert", insert, position(), "new")
  try("remove", remove, position())
  try("concat", concat, position(), position(), position())
  try("sort", sorted, below(12), below(3) - 1)
end
return lines
