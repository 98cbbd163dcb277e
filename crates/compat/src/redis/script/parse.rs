//! Parses the tokens of a script. A script with an unknown word is refused here, before any of its commands runs.

use super::lex::{LuaToken, unescaped};
use super::syntax::{LuaExpression, LuaFunction, LuaOperator, LuaStatement, UNARY_RANK, Variable};
use super::unreadable;
use super::value::LuaValue;
use crate::redis::fault::{CommandFault, CommandResult, shown};
use crate::redis::limits::SCRIPT_DEPTH_MAX;
use bytes::Bytes;

const KEYWORDS: [&str; 21] = [
    "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil",
    "not", "or", "repeat", "return", "then", "true", "until", "while",
];
const ALWAYS: LuaExpression = LuaExpression::Constant(LuaValue::Boolean(true));

/// The statements, and how many variables they use.
pub(super) fn parse(tokens: Vec<(LuaToken<'_>, usize)>) -> CommandResult<(Vec<LuaStatement>, usize)> {
    let scope = vec![("KEYS", 0), ("ARGV", 1)];
    let mut parser = LuaParser { tokens, at: 0, variables: scope.len(), scope, depth: 0, loops: 0 };
    let body = parser.block()?;
    if parser.peek() != LuaToken::End {
        return Err(parser.unexpected("the end"));
    }
    Ok((body, parser.variables))
}

struct LuaParser<'a> {
    tokens: Vec<(LuaToken<'a>, usize)>,
    at: usize,
    /// The variables that can be named here, the newest last.
    scope: Vec<(&'a str, Variable)>,
    variables: usize,
    depth: usize,
    loops: usize,
}

impl<'a> LuaParser<'a> {
    fn block(&mut self) -> CommandResult<Vec<LuaStatement>> {
        self.descend()?;
        let (mut body, outer) = (Vec::new(), self.scope.len());
        while !self.ends_block()
            && !matches!(body.last(), Some(LuaStatement::Return(_) | LuaStatement::Break))
        {
            body.push(self.statement()?);
            self.take(";");
        }
        self.scope.truncate(outer);
        self.depth -= 1;
        Ok(body)
    }

    fn statement(&mut self) -> CommandResult<LuaStatement> {
        if self.take("if") {
            self.branches()
        } else if self.take("for") {
            self.repetition()
        } else if self.take("do") {
            let body = self.block()?;
            self.expect("end")?;
            Ok(LuaStatement::If(vec![(ALWAYS, body)]))
        } else if self.take("local") {
            let names = self.names()?;
            let values = if self.take("=") { self.expressions()? } else { Vec::new() };
            Ok(LuaStatement::Assign(names.into_iter().map(|name| self.declare(name)).collect(), values))
        } else if self.take("return") {
            let is_bare = self.ends_block() || self.peek() == LuaToken::Word(";");
            Ok(LuaStatement::Return(if is_bare {
                LuaExpression::Constant(LuaValue::Nil)
            } else {
                self.expression(0)?
            }))
        } else if self.loops > 0 && self.take("break") {
            Ok(LuaStatement::Break)
        } else {
            self.call_or_assignment()
        }
    }

    fn call_or_assignment(&mut self) -> CommandResult<LuaStatement> {
        let variable = match self.named()? {
            LuaExpression::Variable(variable) => variable,
            call => return Ok(LuaStatement::Call(call)),
        };
        let index = self.index()?;
        self.expect("=")?;
        let value = self.expression(0)?;
        Ok(match index {
            Some(index) => LuaStatement::Store { table: variable, index, value },
            None => LuaStatement::Assign(vec![variable], vec![value]),
        })
    }

    fn branches(&mut self) -> CommandResult<LuaStatement> {
        let mut branches = Vec::new();
        while branches.is_empty() || self.take("elseif") {
            let condition = self.expression(0)?;
            self.expect("then")?;
            branches.push((condition, self.block()?));
        }
        if self.take("else") {
            branches.push((ALWAYS, self.block()?));
        }
        self.expect("end")?;
        Ok(LuaStatement::If(branches))
    }

    fn repetition(&mut self) -> CommandResult<LuaStatement> {
        let names = self.names()?;
        if names.len() == 1 && self.take("=") {
            let from = self.expression(0)?;
            self.expect(",")?;
            let to = self.expression(0)?;
            let step = if self.take(",") {
                self.expression(0)?
            } else {
                LuaExpression::Constant(LuaValue::Number(1.0))
            };
            let (variables, body) = self.loop_body(names)?;
            return Ok(LuaStatement::Count {
                counter: variables[0],
                bounds: Box::new([from, to, step]),
                body,
            });
        }
        self.expect("in")?;
        // All tables are lists here, so `pairs` and `ipairs` are the same.
        if !self.take("pairs") {
            self.expect("ipairs")?;
        }
        self.expect("(")?;
        let table = self.expression(0)?;
        self.expect(")")?;
        let (variables, body) = self.loop_body(names)?;
        Ok(LuaStatement::Each { variables, table, body })
    }

    fn loop_body(&mut self, names: Vec<&'a str>) -> CommandResult<(Vec<Variable>, Vec<LuaStatement>)> {
        self.expect("do")?;
        let outer = self.scope.len();
        let variables = names.into_iter().map(|name| self.declare(name)).collect();
        self.loops += 1;
        let body = self.block()?;
        self.loops -= 1;
        self.scope.truncate(outer);
        self.expect("end")?;
        Ok((variables, body))
    }

    /// An expression whose operators all bind more tightly than `rank`.
    fn expression(&mut self, rank: u8) -> CommandResult<LuaExpression> {
        self.descend()?;
        let first = if self.take("not") {
            LuaExpression::Not(self.expression(UNARY_RANK)?.into())
        } else if self.take("-") {
            LuaExpression::Negative(self.expression(UNARY_RANK)?.into())
        } else if self.take("#") {
            LuaExpression::Length(self.expression(UNARY_RANK)?.into())
        } else {
            self.operand()?
        };
        let mut rest = Vec::new();
        while let LuaToken::Word(word) = self.peek()
            && let Some((operator, binds)) = LuaOperator::named(word).filter(|(_, binds)| *binds > rank)
        {
            self.at += 1;
            rest.push((operator, self.expression(binds)?));
        }
        self.depth -= 1;
        Ok(if rest.is_empty() { first } else { LuaExpression::Chain(first.into(), rest) })
    }

    fn operand(&mut self) -> CommandResult<LuaExpression> {
        let constant = match self.peek() {
            LuaToken::Word("nil") => LuaValue::Nil,
            LuaToken::Word(word @ ("true" | "false")) => LuaValue::Boolean(word == "true"),
            LuaToken::Number(number) => LuaValue::Number(number),
            LuaToken::Text(quoted) => LuaValue::Text(unescaped(quoted, self.line())?),
            _ if self.take("{") => return Ok(LuaExpression::Table(self.expressions_until("}")?)),
            _ => return self.indexed(),
        };
        self.at += 1;
        Ok(LuaExpression::Constant(constant))
    }

    fn indexed(&mut self) -> CommandResult<LuaExpression> {
        let base = if self.take("(") {
            let inner = self.expression(0)?;
            self.expect(")")?;
            inner
        } else {
            self.named()?
        };
        // No table holds a table, so one index is all there can be.
        Ok(match self.index()? {
            Some(index) => LuaExpression::Index(Box::new([base, index])),
            None => base,
        })
    }

    fn index(&mut self) -> CommandResult<Option<LuaExpression>> {
        if self.take(".") {
            let field = Bytes::copy_from_slice(self.name()?.as_bytes());
            return Ok(Some(LuaExpression::Constant(LuaValue::Text(field))));
        }
        if !self.take("[") {
            return Ok(None);
        }
        let index = self.expression(0)?;
        self.expect("]")?;
        Ok(Some(index))
    }

    /// A variable, or the call of a function.
    fn named(&mut self) -> CommandResult<LuaExpression> {
        let (line, first) = (self.line(), self.name()?);
        if let Some((_, variable)) = self.scope.iter().rev().find(|(name, _)| *name == first) {
            return Ok(LuaExpression::Variable(*variable));
        }
        let name = if self.take(".") { format!("{first}.{}", self.name()?) } else { first.to_owned() };
        let function = LuaFunction::named(&name).ok_or_else(|| unknown_word(line, &name))?;
        self.expect("(")?;
        Ok(LuaExpression::Call(function, self.expressions_until(")")?))
    }

    fn expressions(&mut self) -> CommandResult<Vec<LuaExpression>> {
        let mut list = vec![self.expression(0)?];
        while self.take(",") {
            list.push(self.expression(0)?);
        }
        Ok(list)
    }

    fn expressions_until(&mut self, end: &str) -> CommandResult<Vec<LuaExpression>> {
        let list = if self.peek() == LuaToken::Word(end) { Vec::new() } else { self.expressions()? };
        self.expect(end)?;
        Ok(list)
    }

    fn names(&mut self) -> CommandResult<Vec<&'a str>> {
        let mut names = vec![self.name()?];
        while self.take(",") {
            names.push(self.name()?);
        }
        Ok(names)
    }

    fn name(&mut self) -> CommandResult<&'a str> {
        match self.peek() {
            LuaToken::Word(word @ ("function" | "while" | "repeat")) => Err(unknown_word(self.line(), word)),
            LuaToken::Word(word)
                if word.starts_with(|first: char| first == '_' || first.is_ascii_alphabetic())
                    && !KEYWORDS.contains(&word) =>
            {
                self.at += 1;
                Ok(word)
            }
            _ => Err(self.unexpected("a name")),
        }
    }

    fn declare(&mut self, name: &'a str) -> Variable {
        self.scope.push((name, self.variables));
        self.variables += 1;
        self.variables - 1
    }

    fn descend(&mut self) -> CommandResult<()> {
        self.depth += 1;
        if self.depth > SCRIPT_DEPTH_MAX {
            return Err(unreadable(self.line(), format_args!("nested more than {SCRIPT_DEPTH_MAX} deep")));
        }
        Ok(())
    }

    fn ends_block(&self) -> bool {
        matches!(self.peek(), LuaToken::End | LuaToken::Word("end" | "else" | "elseif"))
    }

    fn peek(&self) -> LuaToken<'a> {
        self.tokens.get(self.at).map_or(LuaToken::End, |(token, _)| *token)
    }

    fn line(&self) -> usize {
        self.tokens.get(self.at).map_or(1, |(_, line)| *line)
    }

    fn take(&mut self, word: &str) -> bool {
        let is_next = self.peek() == LuaToken::Word(word);
        self.at += usize::from(is_next);
        is_next
    }

    fn expect(&mut self, word: &str) -> CommandResult<()> {
        if self.take(word) { Ok(()) } else { Err(self.unexpected(&format!("'{word}'"))) }
    }

    fn unexpected(&self, expected: &str) -> CommandFault {
        unreadable(self.line(), format_args!("found {}, expected {expected}", self.peek()))
    }
}

fn unknown_word(line: usize, word: &str) -> CommandFault {
    unreadable(
        line,
        format_args!("the word '{}' isn't among those that lock scripts use", shown(word.as_bytes())),
    )
}
