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
pub struct People {
    /// The users, each of whom has a mailbox.
    pub users: Vec<User>,
    /// The groups and aliases.
    pub lists: Vec<List>,
    /// Warnings for the administrator, one sentence each.
    pub notes: Vec<String>,
}

/// A user with a mailbox. This type deliberately does not implement `Debug`.
#[derive(Default)]
pub struct User {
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
    pub person: Vec<(&'static str, String)>,
    /// Whether login was disabled on the source server.
    pub is_disabled: bool,
}

/// A group or an alias.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// This is false for an alias.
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
pub fn read(text: &str) -> Option<Result<People, String>> {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    let found = match text.trim_start().starts_with('<') {
        true => kerio::read(&text),
        false => Ok(zimbra::read(&text).or_else(|| unix::read(&text))?),
    };
    Some(found.and_then(|mut people| {
        if people.users.len() + people.lists.len() > MAX_ENTRIES {
            return Err(format!(
                "more than {MAX_ENTRIES} users, groups and aliases: split the file"
            ));
        }
        if people.users.iter().any(|user| user.password.is_none()) {
            people
                .notes
                .push("Passwords that the old server has scrambled do not come along.".into());
        }
        people.lists = merged(people.lists);
        Ok(people)
    }))
}

/// Merges lists with the same name, because many files have one line per member.
pub fn merged(lists: Vec<List>) -> Vec<List> {
    let (mut all, mut places) = (Vec::<List>::new(), std::collections::HashMap::new());
    for list in lists {
        let place = *places.entry((list.is_group, list.name.clone())).or_insert(all.len());
        match all.get_mut(place) {
            Some(known) => known.members.extend(list.members),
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
fn within(name: &str, domain: &str) -> String {
    let whole = if name.contains('@') || domain.is_empty() {
        name.to_owned()
    } else {
        format!("{name}@{domain}")
    };
    whole.to_lowercase()
}
