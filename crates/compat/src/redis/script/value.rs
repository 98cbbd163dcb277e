//! The values of a script, with Lua's rules for truth, equality, order, and conversion between numbers and strings.

use super::syntax::LuaOperator;
use crate::redis::fault::{CommandFault, CommandResult};
use bytes::Bytes;

/// From here on Lua writes a number with an exponent.
const WHOLE_DIGITS_BOUND: f64 = 1e14;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum LuaValue {
    Nil,
    Boolean(bool),
    Number(f64),
    Text(Bytes),
    /// A list, by its place among the tables of the run.
    Table(usize),
    /// The table `{ok = …}`, as which Redis gives a status to a script.
    Status(Bytes),
    /// The table `{err = …}`.
    Error(Bytes),
}

impl LuaValue {
    pub(super) fn holds(&self) -> bool {
        !matches!(self, Self::Nil | Self::Boolean(false))
    }

    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Nil => "nil",
            Self::Boolean(_) => "boolean",
            Self::Number(_) => "number",
            Self::Text(_) => "string",
            Self::Table(_) | Self::Status(_) | Self::Error(_) => "table",
        }
    }

    pub(super) fn as_number(&self) -> Option<f64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Text(text) => number_of(text),
            _ => None,
        }
    }

    pub(super) fn number(&self) -> CommandResult<f64> {
        self.as_number().ok_or_else(|| self.misused("perform arithmetic on"))
    }

    /// A text, or a number as one. Lua and Redis round fractions in different ways, and no lock needs them.
    pub(super) fn as_text(&self) -> CommandResult<Option<Bytes>> {
        match self {
            Self::Text(text) => Ok(Some(text.clone())),
            Self::Number(number) if number.fract() == 0.0 && number.abs() < WHOLE_DIGITS_BOUND => {
                Ok(Some(number.to_string().into()))
            }
            Self::Number(_) => Err(CommandFault::refused(
                "the script turns a number into text: expected a whole one of at most 14 digits",
            )),
            _ => Ok(None),
        }
    }

    pub(super) fn text(&self) -> CommandResult<Bytes> {
        self.as_text()?.ok_or_else(|| self.misused("concatenate"))
    }

    pub(super) fn misused(&self, verb: &str) -> CommandFault {
        CommandFault::mistake(format_args!("user_script: attempt to {verb} a {} value", self.kind()))
    }

    /// Applies an operator to both of its values.
    pub(super) fn with(self, operator: LuaOperator, right: Self) -> CommandResult<Self> {
        let calculate = |rule: fn(f64, f64) -> f64| Ok(Self::Number(rule(self.number()?, right.number()?)));
        let compare = |rule: fn(std::cmp::Ordering) -> bool| {
            let order = match (&self, &right) {
                (Self::Number(left), Self::Number(right)) => left.partial_cmp(right),
                (Self::Text(left), Self::Text(right)) => Some(left.cmp(right)),
                _ => return Err(right.misused(&format!("compare a {} with", self.kind()))),
            };
            Ok(Self::Boolean(order.is_some_and(rule)))
        };
        // Lua compares tables by identity, and each status and each error is a table of its own.
        let is_equal = || self == right && !matches!(self, Self::Status(_) | Self::Error(_));
        match operator {
            LuaOperator::Or => Ok(if self.holds() { self } else { right }),
            LuaOperator::And => Ok(if self.holds() { right } else { self }),
            LuaOperator::Equal => Ok(Self::Boolean(is_equal())),
            LuaOperator::NotEqual => Ok(Self::Boolean(!is_equal())),
            LuaOperator::Less => compare(std::cmp::Ordering::is_lt),
            LuaOperator::AtMost => compare(std::cmp::Ordering::is_le),
            LuaOperator::Greater => compare(std::cmp::Ordering::is_gt),
            LuaOperator::AtLeast => compare(std::cmp::Ordering::is_ge),
            LuaOperator::Join => Ok(Self::Text([self.text()?, right.text()?].concat().into())),
            LuaOperator::Add => calculate(|left, right| left + right),
            LuaOperator::Subtract => calculate(|left, right| left - right),
            LuaOperator::Multiply => calculate(|left, right| left * right),
            LuaOperator::Divide => calculate(|left, right| left / right),
            LuaOperator::Remainder => calculate(|left, right| left - (left / right).floor() * right),
        }
    }
}

/// The number that a text spells, as `tonumber` reads it.
pub(super) fn number_of(text: &[u8]) -> Option<f64> {
    let text = str::from_utf8(text.trim_ascii()).ok()?;
    match text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        Some(digits) => u64::from_str_radix(digits, 16).ok().map(|number| number as f64),
        None => text.parse().ok(),
    }
}
