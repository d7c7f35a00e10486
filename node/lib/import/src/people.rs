//! Users, groups and aliases as other servers keep or print them, where that is no table.

mod kerio;
#[cfg(test)]
mod tests;
mod unix;
mod zimbra;

/// What a file says. Names are in small letters, with their domain where the file has one. Deliberately without Debug.
#[derive(Default)]
pub struct People {
    /// Those who have a mailbox.
    pub users: Vec<User>,
    /// Groups and aliases.
    pub lists: Vec<List>,
    /// What stands out, one sentence each.
    pub notes: Vec<String>,
}

/// Somebody with a mailbox. Deliberately without Debug.
#[derive(Default)]
pub struct User {
    /// To sign on with.
    pub name: String,
    /// As it is shown.
    pub display_name: String,
    /// For administrators.
    pub description: String,
    /// Only where it stands there as it is typed.
    pub password: Option<String>,
    /// Further ones.
    pub addresses: Vec<String>,
    /// `given_name`, `phone` and the like.
    pub person: Vec<(&'static str, String)>,
    /// Whether signing on was switched off there.
    pub is_disabled: bool,
}

/// A name that stands for others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// If not, it is an alias.
    pub is_group: bool,
    /// `*@domain` takes what nobody else does.
    pub name: String,
    /// As it is shown.
    pub display_name: String,
    /// For administrators.
    pub description: String,
    /// Of a group.
    pub addresses: Vec<String>,
    /// Names or addresses of those whom it stands for.
    pub members: Vec<String>,
}

/// Most users, groups and aliases of one file.
const MAX_ENTRIES: usize = 20_000;

/// Reads Kerio's `users.cfg`, what Zimbra's `zmprov` prints, Dovecot's passwd-file, and `aliases` or `virtual` of Postfix and sendmail.
/// `None` if it is none of these. The error is for an administrator.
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

/// One list for each name: many files have a line for each member.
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

/// `name@domain` in small letters, unless it has a domain or there is none.
fn within(name: &str, domain: &str) -> String {
    let whole = if name.contains('@') || domain.is_empty() {
        name.to_owned()
    } else {
        format!("{name}@{domain}")
    };
    whole.to_lowercase()
}
