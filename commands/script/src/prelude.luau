-- Builds the globals that scripts see. They are an allowlist of Lua 5.1's functions, plus the libraries of Redis, and every table is frozen.
-- `native` holds the functions that are written in Rust (see `libraries`).
local native = ...

local error, next, rawget, type = error, next, rawget, type
local raw_pcall, raw_xpcall, raw_sort, raw_find, raw_gsub = pcall, xpcall, table.sort, string.find, string.gsub
local select, unpack, move, gcinfo = select, unpack, table.move, gcinfo
local yield, frame_info, freeze = coroutine.yield, debug.info, table.freeze
local afford, describe = native.afford, native.describe

local function pick(library, names)
    local picked = {}
    for name in string.gmatch(names, "%S+") do
        picked[name] = assert(library[name])
    end
    return picked
end

local globals = pick(
    _G,
    "assert error getmetatable ipairs next pairs rawequal rawget rawset select setmetatable tonumber tostring type unpack"
)
globals._G = globals
globals._VERSION = "Lua 5.1"
globals.gcinfo = gcinfo

-- The collector runs by itself, so this only reports the size of the heap.
function globals.collectgarbage(option)
    return if option == "count" then gcinfo() elseif option == "step" then true else 0
end

-- Errors. `describe` turns the error of a native function into a string, and ends the run if memory has run out.

local function finish_pcall(ok, ...)
    if ok then
        return true, ...
    end
    local problem = describe((...))
    -- As in Redis, pcall returns the text of an error reply instead of its table.
    if type(problem) == "table" and type(rawget(problem, "err")) == "string" then
        return false, rawget(problem, "err")
    end
    return false, problem
end

function globals.pcall(...)
    return finish_pcall(raw_pcall(...))
end

local function finish_xpcall(handler, ok, ...)
    if ok then
        return true, ...
    end
    local _, result = finish_pcall(raw_pcall(handler, describe((...))))
    return false, result
end

function globals.xpcall(body, handler, ...)
    return finish_xpcall(handler, raw_pcall(body, ...))
end

-- Strings. One attempt to match cannot be interrupted, and may compare each byte of the subject with each byte of the pattern.

local CHEAP_SEARCH_BYTES = 65536
-- A plain search compares at least this many bytes in the time that the matcher needs for one.
local PLAIN_SPEEDUP = 16

local function bounded(search)
    return function(subject, pattern, ...)
        if type(subject) == "string" and type(pattern) == "string" and #subject * #pattern > CHEAP_SEARCH_BYTES then
            local _, plain = ...
            local is_plain = search == raw_find and plain
            afford(#subject * #pattern / (is_plain and PLAIN_SPEEDUP or 1))
        end
        return search(subject, pattern, ...)
    end
end

-- In a replacement, Lua 5.1 drops a `%` that escapes nothing, where Luau raises an error.
local function drop_needless_escape(escaped)
    if escaped == "" then
        return "\0"
    end
    return not raw_find(escaped, "[%d%%]") and escaped
end

-- A callback of a native function cannot yield, as redis.call has to. So the matches are collected first, and `replace` is called from Lua.
-- That needs memory for each match, which is why it is done only for subjects up to this length.
local COLLECTED_SUBJECT_BYTES = 65536

local function replace_from_lua(subject, pattern, replace, ...)
    local values, count, captures = {}, 0, 1
    raw_gsub(subject, pattern, function(...)
        captures = select("#", ...)
        for index = 1, captures do
            values[count + index] = select(index, ...)
        end
        count += captures
    end, ...)
    for first = 1, count, captures do
        values[first] = replace(unpack(values, first, first + captures - 1)) or false
    end
    local first = 1 - captures
    return raw_gsub(subject, pattern, function()
        first += captures
        return values[first]
    end, ...)
end

local function gsub(subject, pattern, ...)
    local replacement = ...
    if type(replacement) == "function" and type(subject) == "string" and #subject <= COLLECTED_SUBJECT_BYTES then
        return replace_from_lua(subject, pattern, ...)
    elseif type(replacement) == "string" and raw_find(replacement, "%", 1, true) then
        return raw_gsub(subject, pattern, (raw_gsub(replacement, "%%(.?)", drop_needless_escape)), select(2, ...))
    end
    return raw_gsub(subject, pattern, ...)
end

globals.string = pick(string, "byte char format len lower rep reverse sub upper")
for name, search in pick(string, "find gmatch match") do
    globals.string[name] = bounded(search)
end
globals.string.gsub = bounded(gsub)
globals.string.gfind = globals.string.gmatch
getmetatable("").__index = globals.string
freeze(getmetatable(""))

-- Tables.

globals.table = pick(table, "concat getn insert maxn remove")

local function ascending(a, b)
    return a < b
end

-- Sorts `list[first..last]` in Lua, so that `precedes` can use redis.call.
local function merge_sort(list, first, last, precedes)
    if first >= last then
        return
    end
    local middle = (first + last) // 2
    merge_sort(list, first, middle, precedes)
    merge_sort(list, middle + 1, last, precedes)
    local left, from, right = move(list, first, middle, 1, {}), 1, middle + 1
    for to = first, last do
        if right <= last and (to == right or precedes(list[right], left[from])) then
            list[to] = list[right]
            right += 1
        else
            list[to] = left[from]
            from += 1
        end
    end
end

-- The comparison is always a Lua function, so that the meter sees each one. The native sort comes first, because it is faster and decides the
-- order of equal elements.
function globals.table.sort(list, precedes)
    if precedes == nil then
        return raw_sort(list, ascending)
    end
    local ok, problem = raw_pcall(raw_sort, list, function(a, b)
        return precedes(a, b)
    end)
    if ok then
        return
    elseif type(problem) == "string" and raw_find(problem, "attempt to yield across", 1, true) then
        return merge_sort(list, 1, #list, precedes)
    end
    error(describe(problem), 0)
end

-- These two are written in Lua so that their callbacks can use redis.call.
function globals.table.foreach(entries, visit)
    for key, value in next, entries do
        local result = visit(key, value)
        if result ~= nil then
            return result
        end
    end
end

function globals.table.foreachi(list, visit)
    for index = 1, #list do
        local result = visit(index, list[index])
        if result ~= nil then
            return result
        end
    end
end

-- Numbers.

globals.math = pick(
    math,
    "abs acos asin atan atan2 ceil cos cosh deg exp floor fmod frexp huge ldexp log log10 max min modf pi pow rad sin sinh sqrt tan tanh"
)
globals.math.mod = math.fmod
globals.math.random = native.random
globals.math.randomseed = native.randomseed

-- The libraries of Redis. The driver resumes a yield with the reply, and whether that is an error.

local redis = native.redis

function redis.call(...)
    local reply, is_error = yield(...)
    if is_error then
        error(reply)
    end
    return reply
end

function redis.pcall(...)
    return (yield(...))
end

globals.redis = redis
globals.server = redis
globals.bit = native.bit
globals.cjson = native.cjson
globals.cmsgpack = native.cmsgpack
globals.struct = native.struct

setmetatable(globals, freeze({
    __index = function(_, name)
        error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
    end,
}))
for _, value in next, globals do
    if type(value) == "table" and not table.isfrozen(value) then
        freeze(value)
    end
end

-- The script's frame is never further from an error than this many frames of the prelude and of native functions.
local FRAMES_MAX = 8

local function locate(problem)
    for level = 2, FRAMES_MAX do
        local source, line = frame_info(level, "sl")
        if source == "user_script" then
            return { problem, line }
        end
    end
    return { problem }
end

-- Returns true and the script's result, or false and a table with the error and its line.
local function main(script, keys, args)
    local ok, result = raw_xpcall(script, locate, keys, args)
    return ok, result
end

return globals, main
