//! Reads JSON as Redis' `cjson` does. A number is the nearest double, and may be hexadecimal, infinite or NaN. A string needn't be
//! UTF-8.

use mlua::{Lua, Table, Value};

/// The reader recurses, so this bounds its stack.
const DEPTH_MAX: usize = 128;

pub(super) enum JsonFault {
    /// What should have come, and how many bytes were left.
    Expected(&'static str, usize),
    Lua(mlua::Error),
}

impl From<mlua::Error> for JsonFault {
    fn from(error: mlua::Error) -> Self {
        Self::Lua(error)
    }
}

struct JsonReader<'a> {
    lua: &'a Lua,
    rest: &'a [u8],
}

pub(super) fn whole(lua: &Lua, text: &[u8]) -> Result<Value, JsonFault> {
    let mut reader = JsonReader { lua, rest: text };
    let value = reader.value(0)?;
    reader.rest.trim_ascii().is_empty().then_some(value).ok_or_else(|| reader.expected("the end"))
}

impl JsonReader<'_> {
    fn value(&mut self, depth: usize) -> Result<Value, JsonFault> {
        if depth > DEPTH_MAX {
            return Err(self.expected("a value within the recursion limit"));
        }
        if self.take("[") {
            return self.items("]", |reader, table| Ok(table.raw_push(reader.value(depth + 1)?)?));
        }
        if self.take("{") {
            return self.items("}", |reader, table| {
                let name = reader.string()?;
                reader.require(":")?;
                Ok(table.raw_set(name, reader.value(depth + 1)?)?)
            });
        }
        if self.rest.starts_with(b"\"") {
            return self.string();
        }
        let length =
            self.rest.iter().take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte)).count();
        let value = match str::from_utf8(&self.rest[..length]).unwrap_or_default() {
            "null" => Value::NULL,
            "true" => Value::Boolean(true),
            "false" => Value::Boolean(false),
            word => Value::Number(number(word).ok_or_else(|| self.expected("a value"))?),
        };
        self.rest = &self.rest[length..];
        Ok(value)
    }

    fn items(
        &mut self,
        end: &'static str,
        item: impl Fn(&mut Self, &Table) -> Result<(), JsonFault>,
    ) -> Result<Value, JsonFault> {
        let table = self.lua.create_table()?;
        if !self.take(end) {
            item(self, &table)?;
            while self.take(",") {
                item(self, &table)?;
            }
            self.require(end)?;
        }
        Ok(Value::Table(table))
    }

    fn string(&mut self) -> Result<Value, JsonFault> {
        self.require("\"")?;
        let mut text = Vec::new();
        loop {
            let length = match self.rest {
                [] => return Err(self.expected("the end of a string")),
                [b'"', rest @ ..] => {
                    self.rest = rest;
                    return Ok(Value::String(self.lua.create_string(text)?));
                }
                [b'\\', ..] => {
                    let (character, length) = escape(self.rest).ok_or_else(|| self.expected("an escape"))?;
                    text.extend(character.bytes());
                    length
                }
                [byte, ..] => {
                    text.push(*byte);
                    1
                }
            };
            self.rest = &self.rest[length..];
        }
    }

    /// Skips white space, and `sign` if that comes next.
    fn take(&mut self, sign: &str) -> bool {
        self.rest = self.rest.trim_ascii_start();
        let after = self.rest.strip_prefix(sign.as_bytes());
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }

    fn require(&mut self, sign: &'static str) -> Result<(), JsonFault> {
        self.take(sign).then_some(()).ok_or_else(|| self.expected(sign))
    }

    fn expected(&self, what: &'static str) -> JsonFault {
        JsonFault::Expected(what, self.rest.len())
    }
}

/// The character for the escape at the beginning, and the escape's length: that of `\n`, of `\u00e9`, or of a surrogate pair.
fn escape(text: &[u8]) -> Option<(String, usize)> {
    [2, 6, 12].into_iter().find_map(|length| {
        Some((serde_json::from_slice(&[b"\"", text.get(..length)?, b"\""].concat()).ok()?, length))
    })
}

fn number(word: &str) -> Option<f64> {
    let hexadecimal = |digits| u64::from_str_radix(digits, 16).ok().map(|number| number as f64);
    match word.split_once(['x', 'X']) {
        Some(("0" | "+0", digits)) => hexadecimal(digits),
        Some(("-0", digits)) => hexadecimal(digits).map(|number| -number),
        _ => word.parse().ok().filter(|_| !word.starts_with('.')),
    }
}
