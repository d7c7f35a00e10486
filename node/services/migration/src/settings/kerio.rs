//! Converts the filters of a Kerio Connect user to rules and an out-of-office reply. They form one
//! Sieve script, in which a comment such as `#!1 Invoices` begins each rule.

mod actions;
mod conditions;
mod reply;
mod syntax;
#[cfg(test)]
mod tests;

use posthouse_import::{
    FolderRole, ImportProblem, SourceFolder,
    settings::{KerioFilters, MailboxSettings, SourceReply, SourceRule},
};

use self::{actions::Mailbox, syntax::Command};

/// The names of the rules that Kerio generates from a user's settings.
const JUNK_RULE: &str = "__WebmailJunk__";
const REPLY_RULE: &str = "__WebmailAutoreply__";
/// The name of the commands that precede the first named rule.
const UNNAMED: &str = "Filter";

/// The reason why a rule cannot be converted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Unconvertible {
    #[error("its script cannot be read: {0}")]
    Syntax(String),
    #[error("its condition \"{0}\" has no equivalent")]
    Condition(String),
    #[error("its action \"{0}\" has no equivalent")]
    Action(String),
    #[error("its conditions are nested in a way that a rule cannot express")]
    Nesting,
    #[error("its folder {0} is not a mail folder of this user")]
    Folder(String),
}

/// The part of the script that belongs to one of Kerio's rules.
struct Section<'a> {
    name: &'a str,
    is_enabled: bool,
    text: String,
}

#[derive(Default)]
struct Conversion {
    rules: Vec<SourceRule>,
    skipped_rules: usize,
    reply: Option<SourceReply>,
    problems: Vec<ImportProblem>,
    notes: Vec<ImportProblem>,
}

/// Replaces the script in the settings, if there is one, with its rules and its reply.
pub(super) fn convert(settings: &mut MailboxSettings) {
    let Some(KerioFilters { script, owner }) = settings.kerio_filters.take() else { return };
    let mailbox = Mailbox { owner: &owner, folders: &settings.mail_folders };
    let mut conversion = Conversion::default();
    for section in sections(&script) {
        conversion.add_section(&section, &mailbox);
    }
    settings.rules = Some(conversion.rules);
    settings.skipped_rules = conversion.skipped_rules;
    settings.out_of_office = Some(conversion.reply.unwrap_or_default());
    settings.problems.extend(conversion.problems);
    settings.notes.extend(conversion.notes);
}

/// Converts arbitrary bytes as a script, for fuzzing.
pub fn fuzz(bytes: &[u8]) {
    let path = vec!["INBOX".to_owned()];
    let script = String::from_utf8_lossy(bytes).into_owned();
    let mut settings = MailboxSettings {
        mail_folders: vec![SourceFolder { path, role: FolderRole::Inbox, ..Default::default() }],
        kerio_filters: Some(KerioFilters { script, owner: String::new() }),
        ..MailboxSettings::default()
    };
    convert(&mut settings);
    let mut groups = settings.rules.iter().flatten().flat_map(|rule| &rule.conditions);
    assert!(groups.all(|group| !group.is_empty()), "an empty group would match all mail");
}

fn sections(script: &str) -> Vec<Section<'_>> {
    let mut all = Vec::new();
    let mut current = Section { name: UNNAMED, is_enabled: true, text: String::new() };
    for line in script.lines() {
        let marker = line.strip_prefix("#!");
        let Some(marker) = marker.filter(|it| it.starts_with(|c: char| c.is_ascii_digit())) else {
            current.text.extend([line, "\n"]);
            continue;
        };
        let (state, name) = marker.split_once(' ').unwrap_or((marker, UNNAMED));
        let next = Section { name: name.trim(), is_enabled: state == "1", text: String::new() };
        all.push(std::mem::replace(&mut current, next));
    }
    all.push(current);
    all
}

impl Section<'_> {
    /// Parses the commands. Those of a disabled rule may have been turned into a comment.
    fn commands(&self) -> Result<Vec<Command>, Unconvertible> {
        let commands = syntax::parse(&self.text)?;
        if self.is_enabled || !commands.is_empty() {
            return Ok(commands);
        }
        let text = self.text.trim();
        let text = text.strip_prefix("/*").and_then(|it| it.strip_suffix("*/")).unwrap_or(text);
        let lines = text.lines().map(|line| line.strip_prefix('#').unwrap_or(line));
        syntax::parse(&lines.collect::<Vec<_>>().join("\n"))
    }

    fn label(&self, name: &str) -> String {
        match self.name {
            REPLY_RULE => super::script::REPLY.to_owned(),
            _ => format!("the rule \"{name}\""),
        }
    }
}

impl Conversion {
    fn add_section(&mut self, section: &Section<'_>, mailbox: &Mailbox<'_>) {
        let commands = match section.commands() {
            Ok(commands) => commands,
            Err(error) => return self.leave_behind(section, section.name, error.to_string()),
        };
        for (index, command) in commands.iter().enumerate() {
            let name = match commands.len() {
                1 => section.name.to_owned(),
                _ => format!("{} ({})", section.name, index + 1),
            };
            let Err(error) = self.add_command(section, &name, command, mailbox) else { continue };
            let stops = section.is_enabled && command.has_action("stop");
            let effect = if stops { ", so it no longer stops the later rules" } else { "" };
            self.leave_behind(section, &name, format!("{error}{effect}"));
        }
    }

    fn add_command(
        &mut self,
        section: &Section<'_>,
        name: &str,
        command: &Command,
        mailbox: &Mailbox<'_>,
    ) -> Result<(), Unconvertible> {
        let mut changes = Vec::new();
        if section.name == JUNK_RULE {
            // This server moves spam to the Junk folder without a rule.
            if command.test.as_ref().is_some_and(|test| test.call.name != "spamtest") {
                changes.push("its exceptions from the spam filter were not migrated");
            }
        } else if self.is_reply(section, command) {
            let reply = reply::convert(command, section.is_enabled, &mut changes)?;
            // The reply precedes all rules on this server.
            if reply.is_enabled && self.rules.iter().any(|rule| rule.is_enabled && rule.stops) {
                changes.push("it is now also sent for mail at which an earlier rule stops");
            }
            self.reply = Some(reply);
        } else {
            let tests = command.test.iter().map(|test| conditions::convert(test, &mut changes));
            let conditions = tests.collect::<Result<Vec<_>, _>>()?.concat();
            let rule = SourceRule {
                name: name.to_owned(),
                is_enabled: section.is_enabled,
                conditions,
                actions: actions::convert(command, mailbox, &mut changes)?,
                stops: command.has_action("stop"),
            };
            self.rules.extend((!rule.actions.is_empty()).then_some(rule));
        }
        changes.sort_unstable();
        changes.dedup();
        let notes = changes.into_iter().map(|it| ImportProblem::new(section.label(name), it));
        self.notes.extend(notes);
        Ok(())
    }

    /// Returns whether a command is the out-of-office reply, of which a mailbox has only one.
    fn is_reply(&self, section: &Section<'_>, command: &Command) -> bool {
        let is_unconditional = command.test.as_ref().is_none_or(|test| test.call.name == "true");
        let is_only_reply = matches!(&command.actions[..], [only] if only.name == "vacation");
        let is_wanted = match section.name {
            REPLY_RULE => command.has_action("vacation"),
            _ => is_unconditional && is_only_reply && section.is_enabled,
        };
        is_wanted && self.reply.as_ref().is_none_or(|earlier| !earlier.is_enabled)
    }

    /// Reports a rule that is not migrated. If it was disabled, no mail is handled differently.
    fn leave_behind(&mut self, section: &Section<'_>, name: &str, reason: String) {
        let label = section.label(name);
        self.skipped_rules += usize::from(section.name != REPLY_RULE);
        if section.is_enabled {
            self.problems.push(ImportProblem::new(label, reason));
        } else {
            let reason = format!("it is disabled and was not migrated, because {reason}");
            self.notes.push(ImportProblem::new(label, reason));
        }
    }
}
