//! Groups the items of a Sieve script into commands that have the shape of a rule.

use std::{iter::Peekable, vec::IntoIter};

use posthouse_filter::rules::sieve_syntax::{Argument, Call, Item, Syntax};

use super::Unconvertible;

/// Maximum depth of nested tests.
const MAX_DEPTH: usize = 16;

/// A test, with the operands of `not`, `allof` and `anyof`.
pub(super) struct Test {
    pub call: Call,
    pub operands: Vec<Test>,
}

/// An `if` command with the actions of its block, or consecutive actions without a condition.
pub(super) struct Command {
    pub test: Option<Test>,
    pub actions: Vec<Call>,
}

impl Command {
    pub(super) fn has_action(&self, name: &str) -> bool {
        self.actions.iter().any(|action| action.name == name)
    }
}

pub(super) fn tags(call: &Call) -> impl Iterator<Item = &str> {
    call.arguments.iter().filter_map(|argument| match argument {
        Argument::Tag(tag) => Some(tag.as_str()),
        Argument::Number(_) | Argument::Strings(_) => None,
    })
}

/// Returns a command or test with its tags, for the report.
pub(super) fn describe(call: &Call) -> String {
    tags(call).fold(call.name.clone(), |text, tag| format!("{text} :{tag}"))
}

pub(super) fn parse(script: &str) -> Result<Vec<Command>, Unconvertible> {
    let items = Syntax::parse(script).map_err(Unconvertible::Syntax)?.items;
    let mut parser = Parser(items.into_iter().peekable());
    let mut commands = Vec::<Command>::new();
    while parser.0.peek().is_some() {
        let call = parser.call()?;
        if call.name == "if" {
            commands.push(Command { test: Some(parser.test(0)?), actions: parser.block()? });
            continue;
        }
        let action = parser.action(call)?;
        match commands.last_mut() {
            _ if action.name == "require" => {}
            Some(Command { test: None, actions }) => actions.push(action),
            _ => commands.push(Command { test: None, actions: vec![action] }),
        }
    }
    Ok(commands)
}

struct Parser(Peekable<IntoIter<Item>>);

impl Parser {
    fn accept(&mut self, wanted: char) -> bool {
        let is_wanted = |it: &Item| matches!(it, Item::Symbol { symbol, .. } if *symbol == wanted);
        self.0.next_if(is_wanted).is_some()
    }

    fn expect(&mut self, wanted: char) -> Result<(), Unconvertible> {
        let missing = || Unconvertible::Syntax(format!("{wanted:?} is missing"));
        self.accept(wanted).then_some(()).ok_or_else(missing)
    }

    fn call(&mut self) -> Result<Call, Unconvertible> {
        match self.0.next() {
            Some(Item::Call(call)) => Ok(call),
            _ => Err(Unconvertible::Syntax("a command or test is missing".into())),
        }
    }

    fn action(&mut self, call: Call) -> Result<Call, Unconvertible> {
        if ["if", "elsif", "else"].contains(&call.name.as_str()) {
            return Err(Unconvertible::Nesting);
        }
        self.expect(';').map(|()| call)
    }

    fn block(&mut self) -> Result<Vec<Call>, Unconvertible> {
        self.expect('{')?;
        let mut actions = Vec::new();
        while !self.accept('}') {
            let call = self.call()?;
            actions.push(self.action(call)?);
        }
        Ok(actions)
    }

    fn test(&mut self, depth: usize) -> Result<Test, Unconvertible> {
        if depth > MAX_DEPTH {
            return Err(Unconvertible::Nesting);
        }
        let call = self.call()?;
        let mut operands = Vec::new();
        if call.name == "not" {
            operands.push(self.test(depth + 1)?);
        } else if self.accept('(') {
            while operands.is_empty() || self.accept(',') {
                operands.push(self.test(depth + 1)?);
            }
            self.expect(')')?;
        }
        Ok(Test { call, operands })
    }
}
