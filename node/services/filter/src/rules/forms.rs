//! Rules and out-of-office replies as people fill them in on the pages. They are written as Sieve, and read back only as long as nobody has
//! changed the text by hand.

use std::fmt::Write;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{
    Condition,
    script::{INTERNAL, Script, quoted},
};

/// First line of a script that the pages wrote.
const MARK: &str =
    "# Written by the pages of Posthouse. Whoever changes it by hand goes on by hand.";
/// Begins the second line, before a hash of all that follows it and the rules as JSON.
const RULES: &str = "# rules 1 ";

/// What is done with a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase", tag = "do", content = "with")]
pub enum Action {
    /// Into this folder, which is made if it is not there.
    Move(String),
    /// A copy into this folder.
    Copy(String),
    /// Marked as read.
    Read,
    /// Marked as important.
    Flag,
    /// To this address as well.
    Forward(String),
    /// Into the folder for deleted messages.
    Delete,
}

/// A rule of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct UserRule {
    /// For people.
    pub name: String,
    /// It is left out.
    pub disabled: bool,
    /// One condition is enough; otherwise all must hold.
    pub any: bool,
    /// What must hold; none: every message.
    pub conditions: Vec<Condition>,
    /// What is done.
    pub actions: Vec<Action>,
    /// Later rules are tried as well.
    pub go_on: bool,
    /// It is for spam, too.
    pub even_junk: bool,
}

/// An out-of-office reply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Away {
    /// Whether it is sent.
    pub enabled: bool,
    /// First day, such as `2026-12-24`; empty: from now on.
    pub from: String,
    /// Last day; empty: until it is turned off.
    pub until: String,
    /// Subject; empty: that of the message, with a word before it.
    pub subject: String,
    /// For colleagues.
    pub text: String,
    /// For everybody else; empty: the same.
    pub outside: String,
    /// Nobody else gets one.
    pub colleagues_only: bool,
}

/// All that a user has set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct UserRules {
    /// In their order.
    pub rules: Vec<UserRule>,
    /// Out of office.
    pub away: Away,
}

impl UserRules {
    /// Most rules.
    pub const MAX: usize = 200;

    /// As a script. The error names what is wrong.
    pub fn write(&self) -> Result<String, String> {
        let text = self.generate()?;
        Script::compile(&text).map(|_| text)
    }

    /// Generates the script without compiling it.
    pub(super) fn generate(&self) -> Result<String, String> {
        if self.rules.len() > Self::MAX {
            return Err(format!("at most {} rules", Self::MAX));
        }
        let mut text = String::from(
            "require [\"fileinto\", \"copy\", \"mailbox\", \"imap4flags\", \"body\", \"date\", \"relational\", \
             \"special-use\", \"spamtest\", \"vacation\", \"environment\", \"comparator-i;ascii-numeric\"];\r\n",
        );
        if self.away.enabled {
            text += &self.away.script()?;
        }
        for rule in self.rules.iter().filter(|rule| !rule.disabled) {
            text += &rule.script()?;
        }
        let rules = serde_json::to_string(self).map_err(|error| error.to_string())?;
        Ok(format!("{MARK}\r\n{RULES}{} {rules}\r\n{text}", hash(&text)))
    }

    /// What a script was written from; `None`: somebody has written or changed it by hand.
    pub fn read(script: &str) -> Option<Self> {
        let rest = script.strip_prefix(MARK)?.trim_start_matches(['\r', '\n']);
        let (line, text) = rest.strip_prefix(RULES)?.split_once('\n')?;
        let (known, rules) = line.trim_end().split_once(' ')?;
        (known == hash(text)).then(|| serde_json::from_str(rules).ok()).flatten()
    }
}

impl UserRules {
    /// Addresses that mail is passed on to.
    pub fn forwards(&self) -> Vec<String> {
        let rules = self.rules.iter().filter(|rule| !rule.disabled);
        let all = rules.flat_map(|rule| &rule.actions).filter_map(|action| match action {
            Action::Forward(to) => Some(to.clone()),
            _ => None,
        });
        all.collect()
    }
}

/// Line ends do not count: programs that fetch a script and put it back may change them.
fn hash(text: &str) -> String {
    let plain = text.replace("\r\n", "\n");
    blake3::hash(plain.trim_end().as_bytes()).to_hex().chars().take(32).collect()
}

impl UserRule {
    fn script(&self) -> Result<String, String> {
        let wrong = |what: String| format!("the rule {:?}: {what}", self.name);
        if let Some(problem) = self.conditions.iter().find_map(Condition::problem) {
            return Err(wrong(problem));
        }
        let envelope = ["sender", "recipient", "client", "attachment", "group"];
        if self.conditions.iter().any(|one| envelope.contains(&one.field.to_lowercase().as_str())) {
            return Err(wrong("users' rules look at the message only".to_owned()));
        }
        if self.actions.is_empty() {
            return Err(wrong("say what is to be done".to_owned()));
        }
        let tests: Vec<String> = self.conditions.iter().map(Condition::test).collect();
        let test = match tests.as_slice() {
            [] => "true".to_owned(),
            [one] => one.clone(),
            all if self.any => format!("anyof ({})", all.join(", ")),
            all => format!("allof ({})", all.join(", ")),
        };
        let test = match self.even_junk {
            true => test,
            false => format!(
                "allof (not spamtest :value \"ge\" :comparator \"i;ascii-numeric\" \"10\", {test})"
            ),
        };
        let name: String = self.name.chars().filter(|c| !c.is_control()).collect();
        let mut text = format!("# {name}\r\nif {test} {{\r\n");
        // flags first: they are for where the message goes afterwards
        let marks = self.actions.iter().filter_map(|action| match action {
            Action::Read => Some("\\\\Seen"),
            Action::Flag => Some("\\\\Flagged"),
            _ => None,
        });
        for mark in marks {
            let _ = write!(text, "    addflag \"{mark}\";\r\n");
        }
        for action in &self.actions {
            let line = match action {
                Action::Move(folder) => {
                    format!("fileinto :create {}", folder_name(folder).map_err(wrong)?)
                }
                Action::Copy(folder) => {
                    format!("fileinto :copy :create {}", folder_name(folder).map_err(wrong)?)
                }
                Action::Forward(to) => format!("redirect :copy {}", address(to).map_err(wrong)?),
                Action::Delete => "fileinto :specialuse \"\\\\Trash\" \"Trash\"".to_owned(),
                Action::Read | Action::Flag => continue,
            };
            let _ = write!(text, "    {line};\r\n");
        }
        if !self.go_on {
            text += "    stop;\r\n";
        }
        Ok(text + "}\r\n")
    }
}

fn folder_name(name: &str) -> Result<String, String> {
    let name = name.trim();
    match name.is_empty() || name.chars().any(char::is_control) {
        true => Err("name a folder".to_owned()),
        false => Ok(quoted(name)),
    }
}

fn address(text: &str) -> Result<String, String> {
    let text = text.trim();
    let is_address = text.rsplit_once('@').is_some_and(|(local, host)| {
        !local.is_empty() && posthouse_directory::name::domain(host).is_some()
    });
    match is_address && !text.contains(|c: char| c.is_whitespace() || c.is_control()) {
        true => Ok(quoted(text)),
        false => Err(format!("{text:?} is no address")),
    }
}

impl Away {
    fn script(&self) -> Result<String, String> {
        if self.text.trim().is_empty() {
            return Err("write what the out-of-office reply says".to_owned());
        }
        let mut tests = Vec::new();
        for (day, how) in [(&self.from, "ge"), (&self.until, "le")] {
            if day.trim().is_empty() {
                continue;
            }
            let format = time::macros::format_description!("[year]-[month]-[day]");
            let known = time::Date::parse(day.trim(), format)
                .map_err(|_| format!("{day:?} is no day such as 2026-12-24"))?;
            tests.push(format!("currentdate :value \"{how}\" \"date\" \"{known}\""));
        }
        if !self.from.is_empty() && !self.until.is_empty() && self.from > self.until {
            return Err("the last day is before the first one".to_owned());
        }
        // 10 is sure to be spam
        tests.push("not spamtest :value \"ge\" :comparator \"i;ascii-numeric\" \"10\"".to_owned());
        let subject = match self.subject.trim() {
            "" => String::new(),
            subject => format!(":subject {} ", quoted(&subject.replace(char::is_control, " "))),
        };
        let reply = |text: &str| format!("vacation :days 1 {subject}{};", quoted(text));
        let outside = match self.outside.trim().is_empty() {
            true => &self.text,
            false => &self.outside,
        };
        let outside = match self.colleagues_only {
            true => String::new(),
            false => format!(" else {{\r\n        {}\r\n    }}", reply(outside)),
        };
        Ok(format!(
            "# Out of office\r\nif allof ({}) {{\r\n    if environment :is \"{INTERNAL}\" \"yes\" {{\r\n        {}\r\n    }}{outside}\r\n}}\r\n",
            tests.join(", "),
            reply(&self.text)
        ))
    }
}
