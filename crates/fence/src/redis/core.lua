-- The fence: a resource's fence key keeps the largest token that it has seen, and nothing with a smaller one changes what
-- it guards. Everything below runs as one atomic step of the server.

-- A token, or nil and what is wrong. Decimal digits alone: no sign, no leading zero, no exponent, no white space. Up to
-- 2^53 - 1 a Lua number holds every integer exactly, so that the comparison is exact.
local function token_of(text)
    if type(text) ~= 'string' or #text > 16 or not string.find(text, '^[1-9][0-9]*$') then
        return nil
    end
    local number = tonumber(text)
    if number > 9007199254740991 then
        return nil
    end
    return number
end

-- What comes from outside, fit for a line of an error.
local function shown(text)
    local line = string.gsub(text, '%c', '?')
    if #line > 256 then
        line = string.sub(line, 1, 256) .. '...'
    end
    return line
end

-- Fence keys begin like this, and no key that is written for somebody does: so no token is lowered by a write, and no data
-- is taken for a token.
local FENCE = 'kunci:fence:'

local function is_fence(key)
    return string.sub(key, 1, #FENCE) == FENCE
end

-- The resource that a fence key stands for: what is between the braces, or the whole key.
local function resource_of(fence_key)
    return shown(string.match(fence_key, '^kunci:fence:{(.*)}$') or fence_key)
end

local function invalid(text)
    return { err = 'KUNCI_INVALID ' .. text }
end

-- The token that a fence key keeps as text, nil before the first; and an error where it can't be read. A key that holds
-- something else refuses everything: guessing would let a late writer in.
local function kept_by(fence_key)
    local kept = redis.pcall('GET', fence_key)
    if kept == false then
        return nil, nil
    end
    -- Not allowed to read it, say: the server's own words are the better ones.
    if type(kept) == 'table' and kept.err and not string.find(kept.err, '^WRONGTYPE') then
        return nil, kept
    end
    if type(kept) ~= 'string' or not token_of(kept) then
        local text = 'KUNCI_BROKEN resource=' .. resource_of(fence_key) .. ' the fence key ' .. shown(fence_key)
        return nil, { err = text .. ' holds no token: expected 1 to 9007199254740991' }
    end
    return kept, nil
end

-- Compares and keeps; an error where the token isn't admitted. The fence key never expires, whatever was done to it.
local function admit(fence_key, found)
    if not is_fence(fence_key) then
        return invalid('the fence key is ' .. shown(fence_key) .. ': expected one that begins with ' .. FENCE)
    end
    local number = token_of(found)
    if not number then
        return invalid('found token ' .. shown(tostring(found)) .. ': expected 1 to 9007199254740991 in plain digits')
    end
    local kept, broken = kept_by(fence_key)
    if broken then
        return broken
    end
    if kept and number < tonumber(kept) then
        local text = 'KUNCI_REJECTED resource=' .. resource_of(fence_key)
        return { err = text .. ' found=' .. found .. ' kept=' .. kept }
    end
    if kept == found then
        -- Changes nothing, but fails with OOM at maxmemory. Redis checks that only at the first write of a script, and
        -- lets PERSIST pass.
        redis.call('SET', fence_key, found, 'NX')
        redis.call('PERSIST', fence_key)
    else
        redis.call('SET', fence_key, found)
    end
    return nil
end

-- These write a key of the same name in another database or server, which has fences of its own.
local GOES_ELSEWHERE = { COPY = true, MOVE = true, MIGRATE = true }

-- What a command would touch beside the data key, as an error. The server says which keys a command has; one that says none
-- may change everything (SWAPDB), and is refused too.
local function refuse_other_keys(data_key, command, arguments)
    if GOES_ELSEWHERE[string.upper(command)] then
        return invalid(shown(command) .. ' is refused, as another fence may guard where it writes')
    end
    local keys = redis.pcall('COMMAND', 'GETKEYS', command, data_key, unpack(arguments))
    if keys.err then
        local name = shown(command)
        return invalid(name .. ' is refused, as the server does not say which keys it has: ' .. keys.err)
    end
    for _, key in ipairs(keys) do
        if key ~= data_key then
            local text = shown(command) .. ' has the key ' .. shown(key) .. ' besides ' .. shown(data_key)
            return invalid(text .. ', which another fence may guard: expected a command with one key')
        end
    end
    return nil
end

-- Lua can't pass 8,000 values to a function.
local ARGUMENTS_MAX = 7990
-- Lua's numbers are doubles, which round larger integers.
local EXACT_MAX = 2 ^ 53 - 1
local COUNTERS = { INCR = true, INCRBY = true, DECR = true, DECRBY = true }

-- The answer of a counter, as text where a number would be rounded.
local function exact(answer, command, key, field)
    if type(answer) ~= 'number' or math.abs(answer) <= EXACT_MAX then
        return answer
    elseif COUNTERS[string.upper(command)] then
        return redis.call('GET', key)
    elseif string.upper(command) == 'HINCRBY' then
        return redis.call('HGET', key, field)
    end
    return answer
end

-- Admits, and only then does a command to the data key. The token is kept first: should the command fail, nothing was
-- written, and older writers stay out.
local function admit_and_do(keys, found, command, arguments)
    if is_fence(keys[2]) then
        return invalid('the data key ' .. shown(keys[2]) .. ' is a fence key: only tokens are kept there')
    end
    if #arguments > ARGUMENTS_MAX then
        return invalid('the command has ' .. #arguments .. ' arguments: expected at most ' .. ARGUMENTS_MAX)
    end
    -- SET has one key whatever follows, and a user needs no right to ask.
    local refused = command ~= 'SET' and refuse_other_keys(keys[2], command, arguments) or admit(keys[1], found)
    if refused then
        return refused
    end
    return exact(redis.call(command, keys[2], unpack(arguments)), command, keys[2], arguments[1])
end

local function rest_of(args, first)
    local rest = {}
    for place = first, #args do
        rest[#rest + 1] = args[place]
    end
    return rest
end
