//! Splits a Sieve script (RFC 5228 §8) into commands, tests and punctuation. Whether they form a
//! valid script is decided by the interpreter's compiler.

/// An argument of a command or a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    /// A tag in lower case, without its colon.
    Tag(String),
    Number(u64),
    /// A string list or a single string, without quoting.
    Strings(Vec<String>),
}

/// A command or a test, without its nested tests and its block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub(super) line: usize,
    /// The identifier in lower case.
    pub name: String,
    pub arguments: Vec<Argument>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    Call(Call),
    /// A brace, parenthesis, comma or semicolon.
    Symbol {
        line: usize,
        symbol: char,
    },
}

/// A parsed script.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Syntax {
    pub items: Vec<Item>,
    /// The script requires "variables" (RFC 5229).
    has_variables: bool,
    /// The script requires "encoded-character" (RFC 5228 §2.4.2.4).
    has_encoded_characters: bool,
}

impl Argument {
    pub(super) fn strings(&self) -> &[String] {
        match self {
            Self::Strings(strings) => strings,
            Self::Tag(_) | Self::Number(_) => &[],
        }
    }
}

impl Call {
    fn tag_position(&self, name: &str) -> Option<usize> {
        self.arguments.iter().position(|one| matches!(one, Argument::Tag(tag) if tag == name))
    }

    pub fn has_tag(&self, name: &str) -> bool {
        self.tag_position(name).is_some()
    }

    /// Returns the argument that follows a tag.
    pub(super) fn tagged(&self, name: &str) -> Option<&Argument> {
        self.arguments.get(self.tag_position(name)? + 1)
    }

    /// Returns the string that follows a tag.
    pub fn tagged_string(&self, name: &str) -> Option<&str> {
        self.tagged(name)?.strings().first().map(String::as_str)
    }

    /// Removes a tag and the argument that follows it.
    pub(super) fn remove_tagged(&mut self, name: &str) {
        while let Some(at) = self.tag_position(name) {
            self.arguments.drain(at..self.arguments.len().min(at + 2));
        }
    }

    /// Returns the strings of a positional argument. The last argument has the index 0.
    pub fn positional(&self, from_end: usize) -> &[String] {
        self.arguments.iter().nth_back(from_end).map(Argument::strings).unwrap_or_default()
    }

    pub(super) fn positional_mut(&mut self, from_end: usize) -> Option<&mut Vec<String>> {
        match self.arguments.iter_mut().nth_back(from_end)? {
            Argument::Strings(strings) => Some(strings),
            Argument::Tag(_) | Argument::Number(_) => None,
        }
    }
}

impl Syntax {
    /// Parses a script. The error names the line.
    pub fn parse(script: &str) -> Result<Self, String> {
        let mut lexer = Lexer { rest: script, line: 1 };
        let mut syntax = Self::default();
        let parsed = lexer.read_items(&mut syntax.items);
        parsed.map_err(|error| format!("line {}: {error}", lexer.line))?;
        syntax.has_variables = syntax.requires("variables");
        syntax.has_encoded_characters = syntax.requires("encoded-character");
        Ok(syntax)
    }

    pub(super) fn calls(&self) -> impl Iterator<Item = &Call> {
        self.items.iter().filter_map(|item| match item {
            Item::Call(call) => Some(call),
            Item::Symbol { .. } => None,
        })
    }

    fn requires(&self, extension: &str) -> bool {
        let requires = self.calls().filter(|call| call.name == "require");
        requires.flat_map(|call| call.positional(0)).any(|name| name == extension)
    }

    /// Returns whether `${` has a meaning in this script when `rest` follows it.
    pub(super) fn expands(&self, rest: &str) -> bool {
        match starts_with(rest, "hex:") || starts_with(rest, "unicode:") {
            true => self.has_encoded_characters,
            false => self.has_variables,
        }
    }

    /// Returns whether a string of this script has the same value at run time.
    pub(super) fn is_constant(&self, string: &str) -> bool {
        !string.split("${").skip(1).any(|rest| self.expands(rest))
    }
}

/// Replaces the string arguments of a command, and keeps all other text of the script.
pub(super) fn replace_strings(
    script: &str,
    command: &str,
    replacement: impl Fn(&str) -> Option<String>,
) -> Result<String, String> {
    let mut lexer = Lexer { rest: script, line: 1 };
    let mut output = String::new();
    let mut copied = 0;
    let mut is_in_command = false;
    while let Some(first) = lexer.skip_space()? {
        let start = script.len() - lexer.rest.len();
        if let Some(argument) = lexer.argument()? {
            if is_in_command
                && let [string] = argument.strings()
                && let Some(new) = replacement(string)
            {
                output += &script[copied..start];
                output += &quote_string(&new);
                copied = script.len() - lexer.rest.len();
            }
        } else if first.is_ascii_alphabetic() {
            is_in_command = lexer.word() == command;
        } else {
            lexer.take(first.len_utf8());
        }
    }
    Ok(output + &script[copied..])
}

fn starts_with(text: &str, prefix: &str) -> bool {
    text.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}

struct Lexer<'a> {
    rest: &'a str,
    line: usize,
}

impl<'a> Lexer<'a> {
    fn read_items(&mut self, items: &mut Vec<Item>) -> Result<(), String> {
        while let Some(first) = self.skip_space()? {
            let line = self.line;
            if "{}(),;".contains(first) {
                self.take(1);
                items.push(Item::Symbol { line, symbol: first });
            } else if first.is_ascii_alphabetic() || first == '_' {
                let name = self.word();
                let mut arguments = Vec::new();
                while let Some(argument) = self.argument()? {
                    arguments.push(argument);
                }
                items.push(Item::Call(Call { line, name, arguments }));
            } else {
                return Err(format!("unexpected character {first:?}"));
            }
        }
        Ok(())
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        self.line += taken.matches('\n').count();
        self.rest = rest;
        taken
    }

    fn take_line(&mut self) -> &'a str {
        self.take(self.rest.find('\n').map_or(self.rest.len(), |at| at + 1))
    }

    /// Skips white space and comments, and returns the next character.
    fn skip_space(&mut self) -> Result<Option<char>, String> {
        loop {
            match self.rest.chars().next() {
                Some(' ' | '\t' | '\r' | '\n') => self.take(1),
                Some('#') => self.take_line(),
                Some('/') if self.rest.starts_with("/*") => {
                    let end = self.rest[2..].find("*/").ok_or("unterminated comment")?;
                    self.take(end + 4)
                }
                other => return Ok(other),
            };
        }
    }

    fn word(&mut self) -> String {
        let end = self.rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        self.take(end.unwrap_or(self.rest.len())).to_ascii_lowercase()
    }

    fn argument(&mut self) -> Result<Option<Argument>, String> {
        Ok(match self.skip_space()? {
            Some(':') => {
                self.take(1);
                Some(Argument::Tag(self.word()))
            }
            Some('0'..='9') => Some(Argument::Number(self.number()?)),
            Some('[') => Some(Argument::Strings(self.string_list()?)),
            _ => self.string()?.map(|string| Argument::Strings(vec![string])),
        })
    }

    fn number(&mut self) -> Result<u64, String> {
        let word = self.word();
        let mut units = [('k', 10), ('m', 20), ('g', 30)].into_iter();
        let scaled = units.find_map(|(unit, bits)| Some((word.strip_suffix(unit)?, bits)));
        let (digits, bits) = scaled.unwrap_or((word.as_str(), 0));
        let number: u64 = digits.parse().map_err(|_| format!("{word} is not a valid number"))?;
        Ok(number.saturating_mul(1 << bits))
    }

    /// Reads a string list. Missing and surplus commas are tolerated, because stored scripts may
    /// have them.
    fn string_list(&mut self) -> Result<Vec<String>, String> {
        let mut strings = Vec::new();
        self.take(1);
        loop {
            match self.skip_space()? {
                Some(']') => {
                    self.take(1);
                    return Ok(strings);
                }
                Some(',') => _ = self.take(1),
                _ => strings.push(self.string()?.ok_or("unterminated string list")?),
            }
        }
    }

    /// Reads a string (RFC 5228 §2.4.2) if one starts here.
    fn string(&mut self) -> Result<Option<String>, String> {
        let value = if self.rest.starts_with('"') {
            self.quoted_string()
        } else if starts_with(self.rest, "text:") {
            self.multi_line_string()
        } else {
            return Ok(None);
        };
        Ok(Some(value.ok_or("unterminated string")?))
    }

    fn quoted_string(&mut self) -> Option<String> {
        let (mut value, mut chars) = (String::new(), self.rest[1..].chars());
        loop {
            match chars.next()? {
                '"' => break,
                '\\' => value.push(chars.next()?),
                other => value.push(other),
            }
        }
        self.take(self.rest.len() - chars.as_str().len());
        Some(value)
    }

    fn multi_line_string(&mut self) -> Option<String> {
        let mut value = String::new();
        self.take_line();
        loop {
            match self.take_line() {
                "" => return None,
                ".\n" | ".\r\n" => return Some(value),
                line if line.starts_with("..") => value += &line[1..],
                line => value += line,
            }
        }
    }
}

/// Formats text as a Sieve quoted string.
pub(super) fn quote_string(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Formats texts as a Sieve string list.
pub(super) fn quote_string_list<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    let all: Vec<String> = texts.map(quote_string).collect();
    match all.as_slice() {
        [one] => one.clone(),
        all => format!("[{}]", all.join(", ")),
    }
}
