//! Runs scripts in this thread's Luau state, and carries out their commands.
//!
//! All scripts of a thread share the state. Every table that they can reach is read-only, so none leaves anything for the next.

use super::convert::{self, CallWords, TableReader};
use super::meter::{Meter, Stop};
use super::{LuaScript, ScriptAccess, ScriptInput, json};
use crate::redis::answer::{RedisAnswer, RespVersion};
use crate::redis::checksum::sha1_hex;
use crate::redis::command::{Effect, KeyCommand, is};
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::{FULL_BUDGET, SCRIPTS_MAX, SEARCH_BYTES_MAX};
use crate::redis::names::RedisDatabase;
use crate::redis::number_text::lua_text;
use bytes::Bytes;
use mlua::chunk::{ChunkMode, Compiler};
use mlua::{Function, Lua, LuaOptions, LuaString, MultiValue, StdLib, Table, Value, VmState};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

thread_local! {
    static INTERPRETER: RefCell<Option<Interpreter>> = const { RefCell::new(None) };
}

struct Interpreter {
    lua: Lua,
    /// The globals of every script.
    environment: Table,
    /// `run` of `sandbox.lua`.
    run: Function,
    /// Scripts by their id.
    loaded: BTreeMap<u64, Function>,
    meter: Rc<RefCell<Meter>>,
    words: CallWords,
    /// The size of the state after the last collection of its garbage.
    live_bytes: usize,
}

pub(super) fn run(script: &LuaScript, draft: &mut KeyDraft<'_>, input: &ScriptInput) -> CommandResult {
    INTERPRETER.with_borrow_mut(|kept| {
        let mut interpreter =
            kept.take().map_or_else(Interpreter::new, Ok).map_err(|error| failed(&error, script))?;
        if !std::mem::replace(&mut draft.has_run_script, true) {
            interpreter.meter.replace(Meter::new(draft.context.budget));
        }
        let ran = interpreter.run(script, draft, input);
        let stop = interpreter.meter.borrow().stop.clone();
        if ran.is_ok() || stop.is_some() {
            *kept = Some(interpreter);
        }
        match stop {
            None => ran.unwrap_or_else(|error| Err(failed(&error, script))),
            Some(Stop::Refused(fault)) => Err(fault),
            Some(Stop::OverBudget(fault)) => {
                draft.footprint.is_over_budget = true;
                Err(fault)
            }
        }
    })
}

impl Interpreter {
    fn new() -> mlua::Result<Self> {
        let lua =
            Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH | StdLib::BIT, LuaOptions::new())?;
        let meter = Rc::new(RefCell::new(Meter::new(FULL_BUDGET)));
        let host = lua.create_table()?;
        host.set("null", Value::NULL)?;
        host.set("search_bytes_max", SEARCH_BYTES_MAX)?;
        host.set("number_text", lua.create_function(|_, number: f64| Ok(lua_text(number)))?)?;
        host.set("sha1_hex", lua.create_function(|_, text: LuaString| Ok(sha1_hex(&text.as_bytes())))?)?;
        host.set("encode_json", lua.create_function(|_, value: Value| Ok(json::encode(&value)))?)?;
        host.set(
            "decode_json",
            lua.create_function(|lua, text: LuaString| json::decode(lua, &text.as_bytes()))?,
        )?;
        let of_refusal = Rc::clone(&meter);
        let refuse = move |_: &Lua, why: String| Err::<(), _>(stop(&of_refusal, CommandFault::refused(why)));
        host.set("refuse", lua.create_function(refuse)?)?;
        let sandbox = lua.load(include_str!("sandbox.lua")).set_name("=sandbox").set_mode(ChunkMode::Text);
        // Without its line numbers, which would only confuse in a script's errors.
        let (environment, run) = sandbox.set_compiler(Compiler::new().set_debug_level(0)).call(host)?;
        // Lets the sandbox's own code inline built-ins such as `type`. Scripts have another environment.
        lua.globals().set_safeenv(true);
        let of_interrupt = Rc::clone(&meter);
        lua.set_interrupt(move |_| {
            if of_interrupt.borrow_mut().step() { Ok(VmState::Continue) } else { Err(stopped()) }
        });
        Ok(Self {
            lua,
            environment,
            run,
            loaded: BTreeMap::new(),
            meter,
            words: CallWords::default(),
            live_bytes: 0,
        })
    }

    fn run(
        &mut self,
        script: &LuaScript,
        draft: &mut KeyDraft<'_>,
        input: &ScriptInput,
    ) -> mlua::Result<CommandResult> {
        self.lua.set_memory_limit(0)?;
        let function = self.load(script)?;
        // The limit counts from the live size, or a script could also use the memory of others' garbage.
        if self.lua.used_memory() > self.live_bytes + script.memory_bytes_max / 4 {
            self.lua.gc_collect()?;
            self.live_bytes = self.lua.used_memory();
        }
        let bytes_max = self.live_bytes + script.memory_bytes_max;
        let Self { lua, meter, run, words, .. } = self;
        let (keys, arguments) =
            (convert::strings(lua, input.keys())?, convert::strings(lua, input.arguments())?);
        let (access, seed) = (script.access.min(input.access), draft.context.arrived.subsec_nanos());
        let (has_returned, result, resp): (bool, Value, u8) = lua.scope(|scope| {
            let command = scope.create_function_mut(|lua, (resp, values): (u8, MultiValue)| {
                let answer = match words.read(&values).and_then(|words| call(draft, words, access)) {
                    Ok(answer) if answer == RedisAnswer::OK => return Ok(Value::NULL),
                    Ok(answer) => answer,
                    Err(mistake @ CommandFault::Mistake(_)) => mistake.into(),
                    Err(refusal) => return Err(stop(meter, refusal)),
                };
                meter.borrow_mut().keys = u32::try_from(draft.footprint.looked.len()).unwrap_or(0);
                convert::to_lua(lua, answer, version(resp))
            })?;
            // Under a limit the binding makes a protected call for each value, so the limit begins as late as it can.
            if lua.used_memory() > bytes_max {
                return Err(mlua::Error::MemoryError(String::new()));
            }
            lua.set_memory_limit(bytes_max)?;
            run.call((function, command, keys, arguments, seed))
        })?;
        lua.set_memory_limit(0)?;
        if has_returned {
            return Ok(TableReader::new(version(resp)).answer(&result, 0));
        }
        Ok(Err(match result {
            Value::Table(reply) => {
                CommandFault::Mistake(reply.raw_get::<LuaString>("err")?.to_string_lossy())
            }
            Value::Error(error) => return Err(*error),
            _ => return Err(mlua::Error::MemoryError(String::new())),
        }))
    }

    fn load(&mut self, script: &LuaScript) -> mlua::Result<Function> {
        if let Some(function) = self.loaded.get(&script.id) {
            return Ok(function.clone());
        }
        if self.loaded.len() >= SCRIPTS_MAX {
            self.loaded.pop_first();
        }
        let chunk = self.lua.load(&script.bytecode).set_name("=user_script").set_mode(ChunkMode::Binary);
        let function = chunk.set_environment(self.environment.clone()).into_function()?;
        Ok(self.loaded.entry(script.id).or_insert(function).clone())
    }
}

/// Carries out one command of a script.
fn call(draft: &mut KeyDraft<'_>, words: &[Bytes], access: ScriptAccess) -> CommandResult {
    let Some((name, arguments)) = words.split_first() else {
        return Err(CommandFault::mistake("Please specify at least one argument for this redis lib call"));
    };
    if let (true, [number]) = (is(name, "select"), arguments) {
        draft.context.database = RedisDatabase::parse(number)?;
        return Ok(RedisAnswer::OK);
    }
    let command =
        KeyCommand::named(name).ok_or_else(|| CommandFault::unknown("command in a script", name))?;
    if command.check(arguments).is_err() {
        return Err(CommandFault::mistake("Wrong number of args calling Redis command from script"));
    }
    if matches!(command.effect, Effect::Pops | Effect::Moves) {
        return Err(CommandFault::mistake("This Redis command is not allowed from script"));
    }
    if access == ScriptAccess::Reads && command.effect != Effect::Reads {
        return Err(CommandFault::mistake("Write commands are not allowed from read-only scripts."));
    }
    // The script's memory bounds what it keeps of its answers.
    let earlier_bytes = std::mem::take(&mut draft.answer_bytes);
    let answer = command.run(draft, arguments);
    draft.answer_bytes = earlier_bytes;
    answer
}

const fn version(resp: u8) -> RespVersion {
    if resp == 3 { RespVersion::Three } else { RespVersion::Two }
}

/// Ends the script with a refusal. Returns the error that unwinds it.
fn stop(meter: &RefCell<Meter>, refusal: CommandFault) -> mlua::Error {
    meter.borrow_mut().stop.get_or_insert(Stop::Refused(refusal));
    stopped()
}

fn stopped() -> mlua::Error {
    mlua::Error::runtime("the script was stopped")
}

/// An error of the interpreter itself, which isn't the script's to handle.
fn failed(error: &mlua::Error, script: &LuaScript) -> CommandFault {
    match error {
        mlua::Error::CallbackError { cause, .. } => failed(cause, script),
        mlua::Error::MemoryError(_) => CommandFault::refused(format_args!(
            "the script needs more than {} bytes of memory",
            script.memory_bytes_max
        )),
        _ => CommandFault::refused(format_args!("the script can't be run: {error}")),
    }
}
