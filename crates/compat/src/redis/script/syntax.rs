//! The syntax tree of a parsed script. Variables are numbers here, not names.

use super::value::LuaValue;

/// The index of a variable. `KEYS` and `ARGV` have the first two.
pub(super) type Variable = usize;

#[derive(Debug)]
pub(super) enum LuaStatement {
    /// An assignment, with or without `local`. Variables without a value become nil.
    Assign(Vec<Variable>, Vec<LuaExpression>),
    /// `table[index] = value`
    Store {
        table: Variable,
        index: LuaExpression,
        value: LuaExpression,
    },
    Call(LuaExpression),
    /// The block of the first condition that holds. `else` and `do` have the condition `true`.
    If(Vec<(LuaExpression, Vec<Self>)>),
    /// `for counter = from, to, step do`
    Count {
        counter: Variable,
        bounds: Box<[LuaExpression; 3]>,
        body: Vec<Self>,
    },
    /// `for index, item in ipairs(table) do`
    Each {
        variables: Vec<Variable>,
        table: LuaExpression,
        body: Vec<Self>,
    },
    Break,
    Return(LuaExpression),
}

#[derive(Debug)]
pub(super) enum LuaExpression {
    Constant(LuaValue),
    Variable(Variable),
    Table(Vec<Self>),
    Index(Box<[Self; 2]>),
    Call(LuaFunction, Vec<Self>),
    Not(Box<Self>),
    Negative(Box<Self>),
    Length(Box<Self>),
    /// Operators that apply from left to right. A list, so that a long sum isn't a deep tree.
    Chain(Box<Self>, Vec<(LuaOperator, Self)>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LuaOperator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    AtMost,
    Greater,
    AtLeast,
    Join,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

/// How tightly `not`, `-` and `#` bind.
pub(super) const UNARY_RANK: u8 = 7;

impl LuaOperator {
    /// The operator, and how tightly it binds.
    pub(super) fn named(word: &str) -> Option<(Self, u8)> {
        Some(match word {
            "or" => (Self::Or, 1),
            "and" => (Self::And, 2),
            "==" => (Self::Equal, 3),
            "~=" => (Self::NotEqual, 3),
            "<" => (Self::Less, 3),
            "<=" => (Self::AtMost, 3),
            ">" => (Self::Greater, 3),
            ">=" => (Self::AtLeast, 3),
            ".." => (Self::Join, 4),
            "+" => (Self::Add, 5),
            "-" => (Self::Subtract, 5),
            "*" => (Self::Multiply, 6),
            "/" => (Self::Divide, 6),
            "%" => (Self::Remainder, 6),
            _ => return None,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LuaFunction {
    Call,
    ProtectedCall,
    ErrorReply,
    StatusReply,
    ToNumber,
    ToString,
    Type,
    Insert,
    Floor,
    Max,
    Min,
}

impl LuaFunction {
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "redis.call" => Self::Call,
            "redis.pcall" => Self::ProtectedCall,
            "redis.error_reply" => Self::ErrorReply,
            "redis.status_reply" => Self::StatusReply,
            "tonumber" => Self::ToNumber,
            "tostring" => Self::ToString,
            "type" => Self::Type,
            "table.insert" => Self::Insert,
            "math.floor" => Self::Floor,
            "math.max" => Self::Max,
            "math.min" => Self::Min,
            _ => return None,
        })
    }
}
