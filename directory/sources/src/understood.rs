//! Counts entries by category and detects address conflicts for a preview.

use std::collections::{HashMap, HashSet};

use serde::Serialize;

use crate::{
    mail_facts::COUNTED,
    mapped::{MappedEntry, MappedKind},
    spool::Spool,
};

/// The maximum number of conflicts that are reported individually.
const MAX_TOLD: usize = 10;

/// The number of entries in one category.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Understood {
    /// A short label for the category.
    pub what: &'static str,
    pub count: usize,
}

/// Returns the counts, and warnings about addresses that two entries claim.
pub(crate) fn understood(
    entries: &Spool<MappedEntry>,
    mail_domain: &str,
) -> (Vec<Understood>, Vec<String>) {
    let mut counts = vec![0; COUNTED.len()];
    let mut without_address = 0;
    let mut given: HashMap<String, String> = HashMap::new();
    let mut twice = Vec::new();
    for entry in entries.iter() {
        for (count, (_, is_so)) in counts.iter_mut().zip(COUNTED) {
            *count += usize::from(is_so(&entry.mail));
        }
        match entry.kind {
            MappedKind::Contact(_) => continue,
            MappedKind::Group { .. } if entry.addresses.is_empty() => without_address += 1,
            _ => {}
        }
        for address in entry.addresses.iter().filter(|address| is_in(address, mail_domain)) {
            match given.get(address) {
                Some(other) => {
                    twice.push(format!("{address} is given to {other} and {}", entry.dn))
                }
                None => drop(given.insert(address.clone(), entry.dn.clone())),
            }
        }
    }
    let names = names_of_others(entries, mail_domain, &given);
    let mut told = Vec::new();
    tell(
        &mut told,
        &twice,
        "addresses are listed by two entries (SMTP: takes precedence over smtp:, and smtp: over mail; otherwise the first entry wins)",
    );
    tell(&mut told, &names, "login names are addresses of others, who have the mail");
    let mut all: Vec<_> =
        COUNTED.iter().zip(counts).map(|((what, _), count)| Understood { what, count }).collect();
    let what = "groups without an address: there for rights, not in the address book";
    all.push(Understood { what, count: without_address });
    all.retain(|one| one.count > 0);
    (all, told)
}

fn is_in(address: &str, domain: &str) -> bool {
    address.rsplit_once('@').is_some_and(|(_, host)| host == domain)
}

/// Describes the users whose login name, taken as an address, belongs to another entry.
fn names_of_others(
    entries: &Spool<MappedEntry>,
    mail_domain: &str,
    given: &HashMap<String, String>,
) -> Vec<String> {
    let mut found = Vec::new();
    let mut seen = HashSet::new();
    for entry in entries.iter() {
        let MappedKind::User(user) = &entry.kind else { continue };
        let address = format!("{}@{mail_domain}", user.account_name);
        if let Some(owner) = given.get(&address).filter(|owner| **owner != entry.dn)
            && !entry.addresses.contains(&address)
            && seen.insert(address.clone())
        {
            found.push(format!("{address} is that of {owner}, not of {}", entry.dn));
        }
    }
    found
}

fn tell(told: &mut Vec<String>, found: &[String], what: &str) {
    if found.is_empty() {
        return;
    }
    let first: Vec<&str> = found.iter().take(MAX_TOLD).map(String::as_str).collect();
    let more = if found.len() > MAX_TOLD { "; …" } else { "" };
    told.push(format!("{} {what}: {}{more}", found.len(), first.join("; ")));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mapped::{MailFacts, Mailbox, Users};

    fn user(name: &str, addresses: &[&str], mail: MailFacts) -> MappedEntry {
        MappedEntry {
            key: name.into(),
            dn: format!("CN={name}"),
            kind: MappedKind::User(Users { account_name: name.into(), ..Users::default() }),
            display_name: name.into(),
            addresses: addresses.iter().map(|a| (*a).to_owned()).collect(),
            proxy_addresses: Default::default(),
            mail,
            changed: None,
            keys: Vec::new(),
        }
    }

    #[test]
    fn what_was_understood_is_counted_and_clashes_are_named() {
        let shared = MailFacts { mailbox: Mailbox::Shared, hidden: true, ..MailFacts::default() };
        let group = MappedEntry {
            kind: MappedKind::Group { name: "rights".into(), members: Vec::new() },
            ..user("rights", &[], MailFacts::default())
        };
        let entries: Spool<_> = [
            user("mueller", &["hans.mueller@c.test"], MailFacts::default()),
            user("mueller2", &["mueller@c.test", "x@else.test"], MailFacts::default()),
            user("info", &["info@c.test", "x@else.test"], shared),
            user("info2", &["info@c.test"], MailFacts::default()),
            group,
        ]
        .into_iter()
        .collect();
        let (counts, told) = understood(&entries, "c.test");
        let counts: Vec<_> = counts.iter().map(|one| (one.what, one.count)).collect();
        assert_eq!(
            counts,
            [
                ("hidden from the address book", 1),
                ("shared mailboxes", 1),
                ("groups without an address: there for rights, not in the address book", 1),
            ]
        );
        assert!(told[0].ends_with("info@c.test is given to CN=info and CN=info2"), "{told:?}");
        assert!(told[1].ends_with("mueller@c.test is that of CN=mueller2, not of CN=mueller"));
        assert_eq!(told.len(), 2);
    }
}
