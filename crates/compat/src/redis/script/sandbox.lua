-- Builds the globals of scripts: the parts of Lua 5.1 that Redis offers, and Redis' own tables.
-- Returns them, and the function that runs a script.

local host = ...
local freeze, raw_pcall, raw_tostring, raw_sort = table.freeze, pcall, tostring, table.sort
local format, gmatch, randomseed = string.format, string.gmatch, math.randomseed

-- The state of the current run.
local command, resp, seed

-- Luau checks the budget only in functions of Lua. So no script gets a built-in that can take long: it could call it any number of
-- times between two checks, as a metamethod or from another built-in.
local function metered(builtin)
	return function(...)
		-- Each argument may be a long string that the built-in converts to a number.
		if select("#", ...) > 8 then
			for _, argument in pairs({ ... }) do
				tonumber(argument)
			end
		end
		return builtin(...)
	end
end

local function keep_only(library, names)
	local kept = {}
	for name in string.gmatch(names, "%S+") do
		kept[name] = metered(library[name])
	end
	table.clear(library)
	for name, value in pairs(kept) do
		library[name] = value
	end
	return library
end

local function result_or_error(value, why)
	if why then
		error(why, 3)
	end
	return value
end

-- Where a number stands for a string, Lua 5.1 writes 14 digits, and Luau up to 17.
local function as_text(value)
	if type(value) ~= "number" then
		return value
	end
	return value % 1 == 0 and value < 1e14 and value > -1e14 and raw_tostring(value) or host.number_text(value)
end

-- `joins.rs` turns `a .. b` into `a .. join .. b`, which Lua evaluates from the right.
local right_operand
local function operand(value)
	if type(value) ~= "number" then
		error("attempt to concatenate a " .. type(value) .. " value", 3)
	end
	return as_text(value)
end
local function joining(concat)
	return freeze(setmetatable({}, freeze({ __concat = concat })))
end
local join_left = joining(function(left)
	local right = right_operand
	right_operand = nil
	return (type(left) == "string" and left or operand(left)) .. right
end)
local join = joining(function(_, right)
	right_operand = type(right) == "string" and right or operand(right)
	return join_left
end)

-- `string` is changed in place, because the methods of strings come from it.
keep_only(string, "byte char find format gmatch gsub len lower match rep reverse sub upper")
for name in gmatch("byte len lower rep reverse sub upper", "%S+") do
	local builtin = string[name]
	string[name] = function(text, ...)
		return builtin(as_text(text), ...)
	end
end
local metered_format, metered_gsub = string.format, string.gsub
function string.format(pattern, ...)
	local arguments, at = table.pack(...), 0
	for kind in gmatch(pattern, "%%[-+ #%d.]*(.?)") do
		at = kind == "%" and at or at + 1
		if kind == "s" or kind == "q" then
			arguments[at] = as_text(arguments[at])
		end
	end
	return metered_format(as_text(pattern), unpack(arguments, 1, arguments.n))
end
function string.gsub(text, pattern, with, ...)
	if type(with) ~= "function" and type(with) ~= "table" then
		return metered_gsub(text, pattern, as_text(with), ...)
	end
	return metered_gsub(text, pattern, function(...)
		if type(with) == "table" then
			return as_text(with[(...)])
		end
		return as_text((with(...)))
	end, ...)
end
local function length(value)
	return type(value) == "string" and #value or 1
end
for _, name in ipairs({ "find", "gmatch", "gsub", "match" }) do
	local search = string[name]
	string[name] = function(text, pattern, ...)
		if length(text) * length(pattern) > host.search_bytes_max then
			host.refuse(format("string.%s: the lengths of string and pattern multiply to more than %d", name, host.search_bytes_max))
		end
		return search(as_text(text), as_text(pattern), ...)
	end
end
string.gfind = string.gmatch
freeze(string)
freeze(getmetatable(""))

local tables = keep_only(table.clone(table), "concat foreach foreachi getn insert maxn remove")
local metered_concat = tables.concat
function tables.concat(list, separator, ...)
	local texts = {}
	for at, item in next, list do
		texts[at] = type(item) == "number" and as_text(item) or item
	end
	return metered_concat(texts, as_text(separator), ...)
end
local function is_less(one, other)
	return one < other
end
function tables.sort(list, less)
	raw_sort(list, less and metered(less) or is_less)
end

local maths = keep_only(
	table.clone(math),
	"abs acos asin atan atan2 ceil cos cosh deg exp floor fmod frexp ldexp log log10 max min modf pow rad sin sinh sqrt tan tanh"
)
maths.huge, maths.pi, maths.mod = math.huge, math.pi, maths.fmod
-- Each run has a seed of its own, so that no script learns or chooses the numbers of another.
function maths.random(...)
	if seed then
		randomseed(seed)
		seed = nil
	end
	return math.random(...)
end
function maths.randomseed(number)
	seed = number + 0
end

-- The `bit` library has signed results.
local bit = {}
local function signed(number)
	return number >= 2 ^ 31 and number - 2 ^ 32 or number
end
-- It rounds its arguments to the nearest integer, where Luau's cuts them off.
local function rounded(number)
	return number + (2 ^ 52 + 2 ^ 51) - (2 ^ 52 + 2 ^ 51)
end
for name, operation in pairs({ band = "band", bor = "bor", bxor = "bxor", bnot = "bnot", tobit = "bor", bswap = "byteswap" }) do
	bit[name] = metered(function(...)
		local numbers = table.pack(...)
		for at = 1, numbers.n do
			numbers[at] = rounded(numbers[at])
		end
		return signed(bit32[operation](unpack(numbers)))
	end)
end
for name, operation in pairs({ lshift = "lshift", rshift = "rshift", arshift = "arshift", rol = "lrotate", ror = "rrotate" }) do
	bit[name] = function(number, by)
		return signed(bit32[operation](rounded(number), rounded(by) % 32))
	end
end
function bit.tohex(number, digits)
	digits = digits or 8
	local text = format(digits < 0 and "%08X" or "%08x", bit32.bor(rounded(number)))
	return digits == 0 and "" or string.sub(text, -math.min(math.abs(digits), 8))
end

local cjson = { null = host.null }
function cjson.encode(value)
	return result_or_error(host.encode_json(value))
end
function cjson.decode(text)
	if type(text) ~= "string" and type(text) ~= "number" then
		error("bad argument #1 to 'decode' (string expected, got " .. type(text) .. ")", 2)
	end
	return result_or_error(host.decode_json(as_text(text)))
end

local redis = {
	LOG_DEBUG = 0,
	LOG_VERBOSE = 1,
	LOG_NOTICE = 2,
	LOG_WARNING = 3,
	REPL_NONE = 0,
	REPL_AOF = 1,
	REPL_SLAVE = 2,
	REPL_REPLICA = 2,
	REPL_ALL = 3,
	REDIS_VERSION = "7.0.0",
	REDIS_VERSION_NUM = 0x070000,
}
-- `command` returns this for the status OK, whose table is quicker to make here.
local OK = host.null
function redis.pcall(...)
	local reply = command(resp, ...)
	return reply == OK and { ok = "OK" } or reply
end
function redis.call(...)
	local reply = command(resp, ...)
	if type(reply) == "table" and reply.err then
		error(reply)
	end
	return reply == OK and { ok = "OK" } or reply
end
function redis.status_reply(text)
	return type(text) == "string" and { ok = text } or { err = "ERR wrong number or type of arguments" }
end
function redis.error_reply(text)
	if type(text) ~= "string" then
		return { err = "ERR wrong number or type of arguments" }
	end
	text = string.gsub(text, "^%-", "")
	return { err = string.find(text, " ", 1, true) and text or "ERR " .. text }
end
function redis.sha1hex(...)
	if select("#", ...) ~= 1 then
		error({ err = "ERR wrong number of arguments" })
	end
	return host.sha1_hex(as_text(...))
end
function redis.setresp(version)
	if version ~= 2 and version ~= 3 then
		error({ err = "ERR RESP version must be 2 or 3." })
	end
	resp = version
end
function redis.replicate_commands()
	return true
end
-- Every write is replicated, and no client's text goes into the node's log.
function redis.set_repl() end
function redis.log() end

local function text_of_reply(has_returned, first, ...)
	if not has_returned and type(first) == "table" and type(rawget(first, "err")) == "string" then
		return false, rawget(first, "err")
	end
	return has_returned, first, ...
end

local globals = {
	_VERSION = "Lua 5.1",
	__join = join,
	bit = freeze(bit),
	cjson = freeze(cjson),
	math = freeze(maths),
	redis = freeze(redis),
	string = string,
	table = freeze(tables),
	tonumber = metered(tonumber),
	unpack = metered(unpack),
}
for name in string.gmatch("assert error getmetatable ipairs next pairs rawequal rawget rawset select setmetatable type xpcall", "%S+") do
	globals[name] = _G[name]
end
function globals.pcall(...)
	return text_of_reply(raw_pcall(...))
end
function globals.tostring(...)
	return type((...)) == "number" and as_text(...) or raw_tostring(...)
end
setmetatable(globals, {
	__index = function(_, name)
		error("Script attempted to access nonexistent global variable '" .. raw_tostring(name) .. "'", 2)
	end,
})

-- Scripts see the globals only through this empty table.
local metatable = { __index = globals }
local environment = freeze(setmetatable({}, metatable))
metatable.__metatable = false
globals._G = environment

-- Returns whether the script has returned, its value or its error, and its version of RESP.
local function run(script, run_command, keys, arguments, random_seed)
	command, resp, seed, globals.KEYS, globals.ARGV = run_command, 2, random_seed, keys, arguments
	local has_returned, result = raw_pcall(script)
	command, right_operand, globals.KEYS, globals.ARGV = nil, nil, nil, nil
	if has_returned or type(result) == "userdata" and result ~= host.null or result == "not enough memory" then
		return has_returned, result, resp
	elseif type(result) ~= "table" then
		-- Redis has this error with a capital.
		local text = string.gsub(raw_tostring(result), "attempt to modify a readonly", "Attempt to modify a readonly")
		return false, { err = "ERR " .. text }, resp
	end
	return false, type(rawget(result, "err")) == "string" and result or { err = "ERR unknown error" }, resp
end

return environment, run
