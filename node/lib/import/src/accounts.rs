//! Parses the users, groups and aliases in the non-tabular files and command output of other
//! servers.

mod kerio;
#[cfg(test)]
mod tests;
mod unix;
mod zimbra;

/// The accounts in a file. Names are in lower case, and include the domain if the file has one.
/// This type deliberately does not implement `Debug`.
#[derive(Default)]
pub struct ImportedAccounts {
    /// The users, each of whom has a mailbox.
    pub users: Vec<ImportedUser>,
    /// The groups and aliases.
    pub lists: Vec<ImportedList>,
    /// Warnings for the administrator, one sentence each.
    pub warnings: Vec<String>,
}

/// A user with a mailbox. This type deliberately does not implement `Debug`.
#[derive(Default)]
pub struct ImportedUser {
    /// The line of the file, if the format has one entry per line.
    pub line: Option<usize>,
    /// The login name.
    pub name: String,
    pub display_name: String,
    /// A description for administrators.
    pub description: String,
    /// The password, only if the file has it in clear text.
    pub password: Option<String>,
    /// Additional addresses.
    pub addresses: Vec<String>,
    /// Contact attributes such as `given_name` and `phone`.
    pub attributes: Vec<(&'static str, String)>,
    /// Whether login was disabled on the source server.
    pub is_disabled: bool,
    /// The storage quota in bytes.
    pub quota_bytes: Option<u64>,
    /// The maximum number of items.
    pub quota_items: Option<u64>,
    pub forwarding: Forwarding,
    /// The values that were not understood, one sentence each.
    pub warnings: Vec<String>,
}

/// The forwarding of all mail that a user receives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forwarding {
    /// The addresses. If there are none, mail is not forwarded.
    pub targets: Vec<String>,
    /// Whether the mail is not delivered to the user's own mailbox as well.
    pub skips_mailbox: bool,
}

/// A group or an alias.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportedList {
    /// The first line that defines the entry, if the format has one entry per line.
    pub line: Option<usize>,
    /// The reason why the entry cannot be imported.
    pub problem: Option<String>,
    /// Whether the entry is a group rather than an alias.
    pub is_group: bool,
    /// The name. `*@domain` is a catch-all.
    pub name: String,
    pub display_name: String,
    /// A description for administrators.
    pub description: String,
    /// The addresses of a group.
    pub addresses: Vec<String>,
    /// The names or addresses of the members or targets.
    pub members: Vec<String>,
}

/// Maximum number of users, groups and aliases in one file.
const MAX_ENTRIES: usize = 20_000;

/// Parses Kerio's `users.cfg`, the output of Zimbra's `zmprov`, a Dovecot passwd-file, or an
/// `aliases` or `virtual` file of Postfix or sendmail. Returns `None` if the text is none of these.
/// The error message is intended for an administrator.
pub fn parse(text: &str) -> Option<Result<ImportedAccounts, String>> {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    let found = match text.trim_start().starts_with('<') {
        true => kerio::parse(&text),
        false => Ok(zimbra::parse(&text).or_else(|| unix::parse(&text))?),
    };
    Some(found.and_then(|mut accounts| {
        if accounts.users.len() + accounts.lists.len() > MAX_ENTRIES {
            return Err(format!(
                "the file has more than {MAX_ENTRIES} users, groups and aliases: split it into \
                 several files"
            ));
        }
        if accounts.users.iter().any(|user| user.password.is_none()) {
            accounts.warnings.push(
                "Passwords that the old server stores in hashed or encrypted form are not \
                    imported."
                    .into(),
            );
        }
        accounts.lists = merge_lists(accounts.lists);
        Ok(accounts)
    }))
}

/// Merges lists with the same name, because many files have one line per member.
pub fn merge_lists(lists: Vec<ImportedList>) -> Vec<ImportedList> {
    let (mut all, mut indexes) = (Vec::<ImportedList>::new(), std::collections::HashMap::new());
    for list in lists {
        let index = *indexes.entry((list.is_group, list.name.clone())).or_insert(all.len());
        match all.get_mut(index) {
            Some(existing) => {
                existing.members.extend(list.members);
                existing.problem = existing.problem.take().or(list.problem);
            }
            None => all.push(list),
        }
    }
    for list in &mut all {
        list.members.sort();
        list.members.dedup();
    }
    all
}

/// Returns `name@domain` in lower case. The domain is not appended if it is empty or the name
/// already has one.
fn qualify(name: &str, domain: &str) -> String {
    let whole = if name.contains('@') || domain.is_empty() {
        name.to_owned()
    } else {
        format!("{name}@{domain}")
    };
    whole.to_lowercase()
}
