//! Converts Sieve commands to the actions of a rule.

use posthouse_filter::rules::sieve_syntax::Call;
use posthouse_import::{SourceFolder, settings::RuleAction};
use posthouse_mime::utf7;

use super::{
    Unconvertible,
    syntax::{Command, describe, tags},
};

/// The mailbox to which the folder names of a script refer.
pub(super) struct Mailbox<'a> {
    pub owner: &'a str,
    pub folders: &'a [SourceFolder],
}

impl Mailbox<'_> {
    /// Returns the key of a folder, whose name may begin with its owner as `~user@domain/`.
    fn folder(&self, name: &str) -> Result<String, Unconvertible> {
        let qualified = name.strip_prefix('~').and_then(|rest| rest.split_once('/'));
        let own = qualified.filter(|(user, _)| self.is_owner(user));
        let path = own.map_or(name, |(_, path)| path);
        let find = |path: &str| {
            let wanted = path.to_lowercase();
            self.folders.iter().find(|folder| folder.path.join("/").to_lowercase() == wanted)
        };
        let found = find(path).or_else(|| find(&utf7::decode(path)?));
        found.map(|it| it.key.clone()).ok_or_else(|| Unconvertible::Folder(name.to_owned()))
    }

    fn is_owner(&self, user: &str) -> bool {
        let is_short_for = |short: &str, full: &str| {
            full.split_once('@').is_some_and(|(local, _)| local.eq_ignore_ascii_case(short))
        };
        user.eq_ignore_ascii_case(self.owner)
            || is_short_for(user, self.owner)
            || is_short_for(self.owner, user)
    }
}

fn flags(call: &Call) -> Option<Vec<RuleAction>> {
    let flag = |name: &str| match name.trim_start_matches('\\').to_lowercase().as_str() {
        "seen" => Some(RuleAction::MarkRead),
        "flagged" => Some(RuleAction::Flag),
        _ => None,
    };
    call.positional(0).iter().flat_map(|list| list.split_whitespace()).map(flag).collect()
}

/// Returns the actions. The ways in which they differ from the commands are added to `changes`.
pub(super) fn convert(
    command: &Command,
    mailbox: &Mailbox<'_>,
    changes: &mut Vec<&'static str>,
) -> Result<Vec<RuleAction>, Unconvertible> {
    let calls = command.actions.split(|call| call.name == "stop").next().unwrap_or_default();
    let keeps = calls.iter().any(|call| call.name == "keep");
    let mut actions = Vec::new();
    let mut leaves_inbox = false;
    for call in calls {
        let unknown = || Unconvertible::Action(describe(call));
        if tags(call).any(|tag| !["copy", "create"].contains(&tag)) {
            return Err(unknown());
        }
        let is_copy = keeps || call.has_tag("copy");
        match (call.name.as_str(), call.positional(0)) {
            ("keep", []) => {}
            ("discard", []) => leaves_inbox |= !keeps,
            ("fileinto", [name]) if is_copy => {
                actions.push(RuleAction::Copy(mailbox.folder(name)?))
            }
            ("fileinto", [name]) => actions.push(RuleAction::Move(mailbox.folder(name)?)),
            ("redirect", [address]) => {
                leaves_inbox |= !is_copy;
                actions.push(RuleAction::Redirect(address.clone()));
            }
            ("addflag" | "setflag", _) => actions.extend(flags(call).ok_or_else(unknown)?),
            _ => return Err(unknown()),
        }
    }
    if leaves_inbox && !actions.iter().any(|action| matches!(action, RuleAction::Move(_))) {
        changes.push("it now moves mail to the Trash folder instead of discarding it");
        actions.push(RuleAction::Delete);
    }
    // A rule needs an action, even if its only purpose is to exempt mail from the later rules.
    if actions.is_empty() && command.test.is_some() && (keeps || command.has_action("stop")) {
        actions.push(RuleAction::Move(mailbox.folder("INBOX")?));
    }
    Ok(actions)
}
