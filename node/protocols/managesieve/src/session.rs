//! Executes the script commands against a user's existing scripts, without I/O.

use posthouse_directory::Change;
use posthouse_filter::rules::{MAX_SCRIPT, MAX_SCRIPTS, Script, Stored};
use uuid::Uuid;

use crate::codec::{Part, written};

/// A command that operates on scripts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    HaveSpace(String, u64),
    /// PUTSCRIPT with the name and the script.
    Put(String, String),
    /// LISTSCRIPTS.
    List,
    SetActive(String),
    /// GETSCRIPT.
    Get(String),
    /// DELETESCRIPT.
    Delete(String),
    /// RENAMESCRIPT with the old and the new name.
    Rename(String, String),
    /// CHECKSCRIPT.
    Check(String),
}

impl Command {
    /// Builds a command from its tokens. Returns `None` if it is not a script command or its
    /// arguments are invalid.
    pub fn of(parts: &[Part]) -> Option<Self> {
        let text = |part: &Part| match part {
            Part::Text(text) => String::from_utf8(text.clone()).ok(),
            _ => None,
        };
        let [Part::Word(word), arguments @ ..] = parts else { return None };
        Some(match (word.as_str(), arguments) {
            ("HAVESPACE", [name, Part::Number(size)]) => Self::HaveSpace(text(name)?, *size),
            ("PUTSCRIPT", [name, script]) => Self::Put(text(name)?, text(script)?),
            ("LISTSCRIPTS", []) => Self::List,
            ("SETACTIVE", [name]) => Self::SetActive(text(name)?),
            ("GETSCRIPT", [name]) => Self::Get(text(name)?),
            ("DELETESCRIPT", [name]) => Self::Delete(text(name)?),
            ("RENAMESCRIPT", [from, to]) => Self::Rename(text(from)?, text(to)?),
            ("CHECKSCRIPT", [script]) => Self::Check(text(script)?),
            _ => return None,
        })
    }
}

/// The directory changes and the response that a command produces.
#[derive(Clone, Debug, Default)]
pub struct Done {
    /// The changes to commit before responding. If the commit fails, the command has no effect.
    pub changes: Vec<Change>,
    /// The complete response.
    pub answer: String,
    /// Whether the stored script contains the word `redirect`, which is logged as a security event.
    pub passes_on: bool,
}

fn said(answer: impl Into<String>) -> Done {
    Done { answer: answer.into(), ..Done::default() }
}

fn no(code: &str, text: &str) -> Done {
    let code = if code.is_empty() { String::new() } else { format!("({code}) ") };
    said(format!("NO {code}{}\r\n", written(text)))
}

/// Executes a command for `owner`, whose current scripts are `scripts`.
pub fn run(command: Command, owner: Uuid, scripts: &[Stored]) -> Done {
    let find = |name: &str| scripts.iter().find(|script| script.name == name);
    let unknown = || no("NONEXISTENT", "there is no script of this name");
    match command {
        Command::HaveSpace(name, size) => match room(&name, size, scripts) {
            Some(refused) => refused,
            None => said("OK\r\n"),
        },
        Command::Check(script) => match Script::compile(&script) {
            Ok(_) => said("OK\r\n"),
            Err(error) => no("", &error),
        },
        Command::Put(name, text) => {
            if let Some(refused) = room(&name, text.len() as u64, scripts) {
                return refused;
            }
            if let Err(error) = Script::compile(&text) {
                return no("", &error);
            }
            let active = find(&name).is_some_and(|script| script.active);
            let passes_on = text.to_ascii_lowercase().contains("redirect");
            let changes = vec![Stored { name, text, active }.put(owner)];
            Done { changes, answer: "OK\r\n".to_owned(), passes_on }
        }
        Command::List => {
            let line = |script: &Stored| {
                let active = if script.active { " ACTIVE" } else { "" };
                format!("{}{active}\r\n", written(&script.name))
            };
            said(scripts.iter().map(line).collect::<String>() + "OK\r\n")
        }
        Command::SetActive(name) => {
            if !name.is_empty() && find(&name).is_none() {
                return unknown();
            }
            let changed = scripts.iter().filter(|script| script.active != (script.name == name));
            let changes = changed
                .map(|script| Stored { active: !script.active, ..script.clone() }.put(owner))
                .collect();
            Done { changes, ..said("OK\r\n") }
        }
        Command::Get(name) => match find(&name) {
            Some(script) => said(format!("{{{}}}\r\n{}\r\nOK\r\n", script.text.len(), script.text)),
            None => unknown(),
        },
        Command::Delete(name) => match find(&name) {
            None => unknown(),
            Some(script) if script.active => no("ACTIVE", "this script is in use"),
            Some(script) => Done { changes: vec![script.remove(owner)], ..said("OK\r\n") },
        },
        Command::Rename(from, to) => match (find(&from), find(&to)) {
            (None, _) => unknown(),
            (_, Some(_)) => no("ALREADYEXISTS", "there is a script of this name already"),
            (Some(_), None) if !Stored::is_name(&to) => no("", "a script cannot have this name"),
            (Some(script), None) => {
                let renamed = Stored { name: to, ..script.clone() };
                Done { changes: vec![script.remove(owner), renamed.put(owner)], ..said("OK\r\n") }
            }
        },
    }
}

/// Returns the error response if the name is invalid or the script would exceed a quota.
fn room(name: &str, size: u64, scripts: &[Stored]) -> Option<Done> {
    if !Stored::is_name(name) {
        return Some(no("", "a script cannot have this name"));
    }
    if size > MAX_SCRIPT as u64 {
        return Some(no("QUOTA/MAXSIZE", &format!("a script has at most {MAX_SCRIPT} bytes")));
    }
    let is_new = scripts.iter().all(|script| script.name != name);
    (is_new && scripts.len() >= MAX_SCRIPTS)
        .then(|| no("QUOTA/MAXSCRIPTS", &format!("there are {MAX_SCRIPTS} scripts already")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_answered_as_the_standard_has_it() {
        let script =
            |name: &str, active| Stored { name: name.into(), text: "keep;".into(), active };
        let scripts = [script("one", true), script("two", false)];
        let text = |text: &str| text.to_owned();
        for (command, answer, changes) in [
            (Command::List, "\"one\" ACTIVE\r\n\"two\"\r\nOK\r\n", 0),
            (Command::Get(text("one")), "{5}\r\nkeep;\r\nOK\r\n", 0),
            (Command::Get(text("x")), "NO (NONEXISTENT)", 0),
            (Command::Put(text("three"), text("keep;")), "OK\r\n", 1),
            (Command::Put(text("three"), text("if {")), "NO \"line 1", 0),
            (Command::Put(text(""), text("keep;")), "NO ", 0),
            (Command::Check(text("fileinto \"x\";")), "NO \"line 1", 0),
            (Command::HaveSpace(text("x"), 1 << 30), "NO (QUOTA/MAXSIZE)", 0),
            (Command::SetActive(text("two")), "OK\r\n", 2),
            (Command::SetActive(text("")), "OK\r\n", 1),
            (Command::SetActive(text("x")), "NO (NONEXISTENT)", 0),
            (Command::Delete(text("one")), "NO (ACTIVE)", 0),
            (Command::Delete(text("two")), "OK\r\n", 1),
            (Command::Rename(text("one"), text("two")), "NO (ALREADYEXISTS)", 0),
            (Command::Rename(text("one"), text("new")), "OK\r\n", 2),
        ] {
            let done = run(command.clone(), Uuid::nil(), &scripts);
            assert!(done.answer.starts_with(answer), "{command:?}: {}", done.answer);
            assert_eq!(done.changes.len(), changes, "{command:?}");
        }
    }
}
