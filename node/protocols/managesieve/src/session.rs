//! Executes the script commands against a user's existing scripts, without I/O.

use posthouse_directory::Change;
use posthouse_filter::rules::{MAX_SCRIPT_SIZE, MAX_SCRIPTS, SieveScript, StoredScript};
use uuid::Uuid;

use crate::codec::{Token, encode_string};

/// A command that operates on scripts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScriptCommand {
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

impl ScriptCommand {
    /// Builds a command from its tokens. Returns `None` if it is not a script command or its
    /// arguments are invalid.
    pub fn from_tokens(tokens: &[Token]) -> Option<Self> {
        let text = |part: &Token| match part {
            Token::Text(text) => String::from_utf8(text.clone()).ok(),
            _ => None,
        };
        let [Token::Atom(word), arguments @ ..] = tokens else { return None };
        Some(match (word.as_str(), arguments) {
            ("HAVESPACE", [name, Token::Number(size)]) => Self::HaveSpace(text(name)?, *size),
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
pub struct CommandResult {
    /// The changes to commit before responding. If the commit fails, the command has no effect.
    pub changes: Vec<Change>,
    /// The complete response.
    pub response: String,
    /// Whether the stored script contains the word `redirect`, which is logged as a security event.
    pub may_redirect: bool,
}

fn respond(response: impl Into<String>) -> CommandResult {
    CommandResult { response: response.into(), ..CommandResult::default() }
}

fn respond_no(code: &str, text: &str) -> CommandResult {
    let code = if code.is_empty() { String::new() } else { format!("({code}) ") };
    respond(format!("NO {code}{}\r\n", encode_string(text)))
}

/// Executes a command for `owner`, whose current scripts are `scripts`.
pub fn run(command: ScriptCommand, owner: Uuid, scripts: &[StoredScript]) -> CommandResult {
    let find = |name: &str| scripts.iter().find(|script| script.name == name);
    let unknown = || respond_no("NONEXISTENT", "the script does not exist");
    match command {
        ScriptCommand::HaveSpace(name, size) => match check_name_and_quota(&name, size, scripts) {
            Some(refused) => refused,
            None => respond("OK\r\n"),
        },
        ScriptCommand::Check(script) => match SieveScript::compile(&script) {
            Ok(_) => respond("OK\r\n"),
            Err(error) => respond_no("", &error),
        },
        ScriptCommand::Put(name, text) => put_script(name, text, owner, scripts),
        ScriptCommand::List => {
            let line = |script: &StoredScript| {
                let active = if script.active { " ACTIVE" } else { "" };
                format!("{}{active}\r\n", encode_string(&script.name))
            };
            respond(scripts.iter().map(line).collect::<String>() + "OK\r\n")
        }
        ScriptCommand::SetActive(name) => {
            if !name.is_empty() && find(&name).is_none() {
                return unknown();
            }
            let changed = scripts.iter().filter(|script| script.active != (script.name == name));
            let changes = changed
                .map(|script| StoredScript { active: !script.active, ..script.clone() }.put(owner))
                .collect();
            CommandResult { changes, ..respond("OK\r\n") }
        }
        ScriptCommand::Get(name) => match find(&name) {
            Some(script) => {
                respond(format!("{{{}}}\r\n{}\r\nOK\r\n", script.text.len(), script.text))
            }
            None => unknown(),
        },
        ScriptCommand::Delete(name) => match find(&name) {
            None => unknown(),
            Some(script) if script.active => {
                respond_no("ACTIVE", "the active script cannot be deleted")
            }
            Some(script) => {
                CommandResult { changes: vec![script.remove(owner)], ..respond("OK\r\n") }
            }
        },
        ScriptCommand::Rename(from, to) => match (find(&from), find(&to)) {
            (None, _) => unknown(),
            (_, Some(_)) => respond_no("ALREADYEXISTS", "a script with this name already exists"),
            (Some(_), None) if !StoredScript::is_valid_name(&to) => {
                respond_no("", "invalid script name")
            }
            (Some(script), None) => {
                let renamed = StoredScript { name: to, ..script.clone() };
                CommandResult {
                    changes: vec![script.remove(owner), renamed.put(owner)],
                    ..respond("OK\r\n")
                }
            }
        },
    }
}

/// Executes PUTSCRIPT. A script that replaces the active one stays active.
fn put_script(name: String, text: String, owner: Uuid, scripts: &[StoredScript]) -> CommandResult {
    if let Some(refused) = check_name_and_quota(&name, text.len() as u64, scripts) {
        return refused;
    }
    if let Err(error) = SieveScript::compile(&text) {
        return respond_no("", &error);
    }
    let active =
        scripts.iter().find(|script| script.name == name).is_some_and(|script| script.active);
    let may_redirect = text.to_ascii_lowercase().contains("redirect");
    let changes = vec![StoredScript { name, text, active }.put(owner)];
    CommandResult { changes, response: "OK\r\n".to_owned(), may_redirect }
}

/// Returns the error response if the name is invalid or the script would exceed a quota.
fn check_name_and_quota(name: &str, size: u64, scripts: &[StoredScript]) -> Option<CommandResult> {
    if !StoredScript::is_valid_name(name) {
        return Some(respond_no("", "invalid script name"));
    }
    if size > MAX_SCRIPT_SIZE as u64 {
        return Some(respond_no(
            "QUOTA/MAXSIZE",
            &format!("the script exceeds the limit of {MAX_SCRIPT_SIZE} bytes"),
        ));
    }
    let is_new = scripts.iter().all(|script| script.name != name);
    (is_new && scripts.len() >= MAX_SCRIPTS).then(|| {
        respond_no(
            "QUOTA/MAXSCRIPTS",
            &format!("the limit of {MAX_SCRIPTS} scripts has been reached"),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_commands_follow_rfc5804() {
        let script =
            |name: &str, active| StoredScript { name: name.into(), text: "keep;".into(), active };
        let scripts = [script("one", true), script("two", false)];
        let text = |text: &str| text.to_owned();
        for (command, response, changes) in [
            (ScriptCommand::List, "\"one\" ACTIVE\r\n\"two\"\r\nOK\r\n", 0),
            (ScriptCommand::Get(text("one")), "{5}\r\nkeep;\r\nOK\r\n", 0),
            (ScriptCommand::Get(text("x")), "NO (NONEXISTENT)", 0),
            (ScriptCommand::Put(text("three"), text("keep;")), "OK\r\n", 1),
            (ScriptCommand::Put(text("three"), text("if {")), "NO \"line 1", 0),
            (ScriptCommand::Put(text(""), text("keep;")), "NO ", 0),
            (ScriptCommand::Check(text("fileinto \"x\";")), "NO \"line 1", 0),
            (ScriptCommand::HaveSpace(text("x"), 1 << 30), "NO (QUOTA/MAXSIZE)", 0),
            (ScriptCommand::SetActive(text("two")), "OK\r\n", 2),
            (ScriptCommand::SetActive(text("")), "OK\r\n", 1),
            (ScriptCommand::SetActive(text("x")), "NO (NONEXISTENT)", 0),
            (ScriptCommand::Delete(text("one")), "NO (ACTIVE)", 0),
            (ScriptCommand::Delete(text("two")), "OK\r\n", 1),
            (ScriptCommand::Rename(text("one"), text("two")), "NO (ALREADYEXISTS)", 0),
            (ScriptCommand::Rename(text("one"), text("new")), "OK\r\n", 2),
        ] {
            let result = run(command.clone(), Uuid::nil(), &scripts);
            assert!(result.response.starts_with(response), "{command:?}: {}", result.response);
            assert_eq!(result.changes.len(), changes, "{command:?}");
        }
    }
}
