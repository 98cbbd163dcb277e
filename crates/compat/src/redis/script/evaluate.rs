//! Runs a script on a draft of the keys, and counts its steps. It uses no clock and nothing random.

use super::syntax::{LuaExpression, LuaFunction, LuaOperator, LuaStatement, Variable};
use super::value::LuaValue;
use super::{LuaScript, ScriptInput, check_text};
use crate::redis::answer::RedisAnswer;
use crate::redis::command::{KeyCommand, is};
use crate::redis::draft::KeyDraft;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::STEP_BYTES;
use crate::redis::names::RedisDatabase;
use bytes::Bytes;

/// How many steps a call of a Redis command costs; an expression costs one.
const COMMAND_STEPS: usize = 8;

pub(super) fn run(script: &LuaScript, draft: &mut KeyDraft<'_>, input: &ScriptInput) -> CommandResult {
    let tables =
        [&input.keys, &input.arguments].map(|texts| texts.iter().cloned().map(LuaValue::Text).collect());
    let mut variables = vec![LuaValue::Table(0), LuaValue::Table(1)];
    variables.resize(script.variables, LuaValue::Nil);
    let mut evaluator = LuaEvaluator { draft, variables, tables: tables.into() };
    match evaluator.block(&script.body)? {
        BlockEnd::Returned(value) => evaluator.answer_of(value),
        BlockEnd::Reached | BlockEnd::Broken => Ok(RedisAnswer::Nil),
    }
}

/// How a block ended.
enum BlockEnd {
    Reached,
    Broken,
    Returned(LuaValue),
}

struct LuaEvaluator<'a, 'b> {
    draft: &'a mut KeyDraft<'b>,
    variables: Vec<LuaValue>,
    /// No table contains nil or another table.
    tables: Vec<Vec<LuaValue>>,
}

impl LuaEvaluator<'_, '_> {
    fn block(&mut self, body: &[LuaStatement]) -> CommandResult<BlockEnd> {
        self.draft.spend(1)?;
        for statement in body {
            match self.statement(statement)? {
                BlockEnd::Reached => {}
                other => return Ok(other),
            }
        }
        Ok(BlockEnd::Reached)
    }

    fn statement(&mut self, statement: &LuaStatement) -> CommandResult<BlockEnd> {
        match statement {
            LuaStatement::Assign(variables, values) => {
                let values = self.values(values)?;
                self.assign(variables, values)?;
            }
            LuaStatement::Store { table, index, value } => {
                let (index, value) = (self.value(index)?, self.value(value)?);
                let table = table_of(&self.variables[*table])?;
                self.store(table, place(&index), value)?;
            }
            LuaStatement::Call(call) => drop(self.value(call)?),
            LuaStatement::If(branches) => {
                for (condition, body) in branches {
                    if self.value(condition)?.holds() {
                        return self.block(body);
                    }
                }
            }
            LuaStatement::Count { counter, bounds, body } => {
                let bounds = self.values(&bounds[..])?;
                let (mut next, to, step) = (bounds[0].number()?, bounds[1].number()?, bounds[2].number()?);
                return self.repeat(&[*counter], body, |_| {
                    let now = next;
                    next += step;
                    (if step > 0.0 { now <= to } else { now >= to }).then(|| vec![LuaValue::Number(now)])
                });
            }
            LuaStatement::Each { variables, table, body } => {
                let (table, mut count) = (table_of(&self.value(table)?)?, 0);
                return self.repeat(variables, body, |evaluator| {
                    let item = evaluator.tables[table].get(count)?.clone();
                    count += 1;
                    Some(vec![LuaValue::Number(count as f64), item])
                });
            }
            LuaStatement::Break => return Ok(BlockEnd::Broken),
            LuaStatement::Return(value) => return Ok(BlockEnd::Returned(self.value(value)?)),
        }
        Ok(BlockEnd::Reached)
    }

    /// Runs `body` as long as `next` has values for the variables.
    fn repeat(
        &mut self,
        variables: &[Variable],
        body: &[LuaStatement],
        mut next: impl FnMut(&Self) -> Option<Vec<LuaValue>>,
    ) -> CommandResult<BlockEnd> {
        while let Some(values) = next(self) {
            self.assign(variables, values)?;
            match self.block(body)? {
                BlockEnd::Reached => {}
                BlockEnd::Broken => break,
                returned @ BlockEnd::Returned(_) => return Ok(returned),
            }
        }
        Ok(BlockEnd::Reached)
    }

    fn assign(&mut self, variables: &[Variable], values: Vec<LuaValue>) -> CommandResult<()> {
        let mut values = values.into_iter();
        for variable in variables {
            self.variables[*variable] = values.next().unwrap_or(LuaValue::Nil);
        }
        self.draft.spend(variables.len())
    }

    fn values(&mut self, expressions: &[LuaExpression]) -> CommandResult<Vec<LuaValue>> {
        expressions.iter().map(|expression| self.value(expression)).collect()
    }

    fn value(&mut self, expression: &LuaExpression) -> CommandResult<LuaValue> {
        let value = match expression {
            LuaExpression::Constant(value) => value.clone(),
            LuaExpression::Variable(variable) => self.variables[*variable].clone(),
            LuaExpression::Table(items) => {
                let items = self.values(items)?;
                self.table(items)?
            }
            LuaExpression::Index(pair) => {
                let (base, index) = (self.value(&pair[0])?, self.value(&pair[1])?);
                self.item(base, &index)?
            }
            LuaExpression::Call(function, arguments) => {
                let arguments = self.values(arguments)?;
                self.call(*function, &arguments)?
            }
            LuaExpression::Not(inner) => LuaValue::Boolean(!self.value(inner)?.holds()),
            LuaExpression::Negative(inner) => LuaValue::Number(-self.value(inner)?.number()?),
            LuaExpression::Length(inner) => LuaValue::Number(match self.value(inner)? {
                LuaValue::Text(text) => text.len() as f64,
                LuaValue::Table(table) => self.tables[table].len() as f64,
                LuaValue::Status(_) | LuaValue::Error(_) => 0.0,
                other => return Err(other.misused("get length of")),
            }),
            LuaExpression::Chain(first, rest) => self.chain(first, rest)?,
        };
        self.spend_on(&value)?;
        Ok(value)
    }

    fn chain(
        &mut self,
        first: &LuaExpression,
        rest: &[(LuaOperator, LuaExpression)],
    ) -> CommandResult<LuaValue> {
        let mut left = self.value(first)?;
        for (operator, right) in rest {
            if *operator != if left.holds() { LuaOperator::Or } else { LuaOperator::And } {
                left = left.with(*operator, self.value(right)?)?;
            }
            self.spend_on(&left)?;
        }
        Ok(left)
    }

    fn spend_on(&mut self, value: &LuaValue) -> CommandResult<()> {
        let bytes = match value {
            LuaValue::Text(text) | LuaValue::Status(text) | LuaValue::Error(text) => text.len(),
            _ => 0,
        };
        check_text(bytes)?;
        self.draft.spend(1 + bytes / STEP_BYTES)
    }

    fn item(&self, base: LuaValue, index: &LuaValue) -> CommandResult<LuaValue> {
        Ok(match (base, index) {
            (LuaValue::Table(table), _) => {
                place(index).and_then(|at| self.tables[table].get(at)).cloned().unwrap_or(LuaValue::Nil)
            }
            (LuaValue::Status(text), LuaValue::Text(field)) if field == "ok" => LuaValue::Text(text),
            (LuaValue::Error(text), LuaValue::Text(field)) if field == "err" => LuaValue::Text(text),
            (LuaValue::Status(_) | LuaValue::Error(_) | LuaValue::Text(_), _) => LuaValue::Nil,
            (other, _) => return Err(other.misused("index")),
        })
    }

    fn table(&mut self, items: Vec<LuaValue>) -> CommandResult<LuaValue> {
        let table = self.tables.len();
        self.tables.push(Vec::new());
        self.draft.spend(items.len())?;
        items.into_iter().enumerate().try_for_each(|(at, item)| self.store(table, Some(at), item))?;
        Ok(LuaValue::Table(table))
    }

    fn store(&mut self, table: usize, at: Option<usize>, item: LuaValue) -> CommandResult<()> {
        let items = &mut self.tables[table];
        match at.filter(|_| !matches!(item, LuaValue::Nil | LuaValue::Table(_))) {
            Some(at) if at < items.len() => items[at] = item,
            Some(at) if at == items.len() => items.push(item),
            _ => return Err(no_list()),
        }
        Ok(())
    }

    fn call(&mut self, function: LuaFunction, arguments: &[LuaValue]) -> CommandResult<LuaValue> {
        let fold = |rule: fn(f64, f64) -> f64, first: &LuaValue, rest: &[LuaValue]| {
            rest.iter().try_fold(first.number()?, |so_far, next| Ok(rule(so_far, next.number()?)))
        };
        Ok(match (function, arguments) {
            (LuaFunction::Call | LuaFunction::ProtectedCall, _) => match self.command(arguments) {
                Err(CommandFault::Mistake(text)) if function == LuaFunction::ProtectedCall => {
                    LuaValue::Error(text.into())
                }
                answer => self.value_of(answer?)?,
            },
            (LuaFunction::ErrorReply, [LuaValue::Text(text)]) => LuaValue::Error(text.clone()),
            (LuaFunction::StatusReply, [LuaValue::Text(text)]) => LuaValue::Status(text.clone()),
            (LuaFunction::ToNumber, [value]) => value.as_number().map_or(LuaValue::Nil, LuaValue::Number),
            (LuaFunction::ToString, [LuaValue::Nil]) => LuaValue::Text("nil".into()),
            (LuaFunction::ToString, [LuaValue::Boolean(value)]) => LuaValue::Text(value.to_string().into()),
            (LuaFunction::ToString, [value @ (LuaValue::Number(_) | LuaValue::Text(_))]) => {
                LuaValue::Text(value.text()?)
            }
            (LuaFunction::Type, [value]) => LuaValue::Text(value.kind().into()),
            (LuaFunction::Insert, [table, item]) => {
                let table = table_of(table)?;
                self.store(table, Some(self.tables[table].len()), item.clone())?;
                LuaValue::Nil
            }
            (LuaFunction::Floor, [value]) => LuaValue::Number(value.number()?.floor()),
            (LuaFunction::Max, [first, rest @ ..]) => LuaValue::Number(fold(f64::max, first, rest)?),
            (LuaFunction::Min, [first, rest @ ..]) => LuaValue::Number(fold(f64::min, first, rest)?),
            _ => {
                return Err(CommandFault::refused(
                    "the script gives a function arguments that it doesn't take here",
                ));
            }
        })
    }

    fn command(&mut self, arguments: &[LuaValue]) -> CommandResult {
        self.draft.spend(COMMAND_STEPS)?;
        let no_word = || CommandFault::mistake("Lua redis lib command arguments must be strings or integers");
        let words = arguments.iter().map(|argument| argument.as_text()?.ok_or_else(no_word));
        match words.collect::<CommandResult<Vec<Bytes>>>()?.as_slice() {
            [] => Err(CommandFault::mistake("Please specify at least one argument for this redis lib call")),
            [name, number] if is(name, "select") => {
                self.draft.database = RedisDatabase::parse(number)?;
                Ok(RedisAnswer::OK)
            }
            [name, arguments @ ..] => match KeyCommand::named(name) {
                Some(command) => command.run(self.draft, arguments),
                None => Err(CommandFault::unknown("command in a script", name)),
            },
        }
    }

    fn value_of(&mut self, answer: RedisAnswer) -> CommandResult<LuaValue> {
        Ok(match answer {
            RedisAnswer::Status(text) => LuaValue::Status(text.into_owned().into()),
            RedisAnswer::Error(text) => LuaValue::Error(text.into()),
            RedisAnswer::Integer(number) => LuaValue::Number(number as f64),
            RedisAnswer::Text(text) => LuaValue::Text(text),
            RedisAnswer::Nil | RedisAnswer::NilList => LuaValue::Boolean(false),
            RedisAnswer::List(items) | RedisAnswer::Map(items) | RedisAnswer::Push(items) => {
                let items =
                    items.into_iter().map(|item| self.value_of(item)).collect::<CommandResult<_>>()?;
                self.table(items)?
            }
        })
    }

    fn answer_of(&mut self, value: LuaValue) -> CommandResult {
        self.spend_on(&value)?;
        Ok(match value {
            LuaValue::Nil | LuaValue::Boolean(false) => RedisAnswer::Nil,
            LuaValue::Boolean(true) => RedisAnswer::Integer(1),
            // Redis cuts the fraction off too.
            LuaValue::Number(number) => RedisAnswer::Integer(number as i64),
            LuaValue::Text(text) => RedisAnswer::Text(text),
            LuaValue::Status(text) => RedisAnswer::Status(String::from_utf8_lossy(&text).into_owned().into()),
            LuaValue::Error(text) => RedisAnswer::Error(String::from_utf8_lossy(&text).into_owned()),
            LuaValue::Table(table) => {
                let items = std::mem::take(&mut self.tables[table]).into_iter();
                RedisAnswer::List(items.map(|item| self.answer_of(item)).collect::<CommandResult<_>>()?)
            }
        })
    }
}

fn table_of(value: &LuaValue) -> CommandResult<usize> {
    match value {
        LuaValue::Table(table) => Ok(*table),
        LuaValue::Status(_) | LuaValue::Error(_) => Err(no_list()),
        other => Err(other.misused("index")),
    }
}

/// The place in a list that an index names; Lua counts from 1.
fn place(index: &LuaValue) -> Option<usize> {
    match index {
        LuaValue::Number(number) if number.fract() == 0.0 => (*number as usize).checked_sub(1),
        _ => None,
    }
}

fn no_list() -> CommandFault {
    CommandFault::refused(
        "a table of the script is no list: expected items from 1 on, none of them nil or a table",
    )
}
