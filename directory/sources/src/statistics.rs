//! Counts entries by category and detects address conflicts for a preview.

use std::collections::{HashMap, HashSet};

use serde::Serialize;

use crate::{
    mail_attributes::PREVIEW_CATEGORIES,
    mapped::{MappedEntry, MappedKind},
    packed_list::PackedList,
};

/// The maximum number of conflicts that are reported individually.
const MAX_REPORTED: usize = 10;

/// The number of entries in one category.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PreviewStatistic {
    /// A short label for the category.
    pub what: &'static str,
    pub count: usize,
}

/// Returns the counts, and warnings about addresses that two entries claim.
pub(crate) fn collect_statistics(
    entries: &PackedList<MappedEntry>,
    mail_domain: &str,
) -> (Vec<PreviewStatistic>, Vec<String>) {
    let mut counts = vec![0; PREVIEW_CATEGORIES.len()];
    let mut without_address = 0;
    let mut owners: HashMap<String, String> = HashMap::new();
    let mut duplicates = Vec::new();
    for entry in entries.iter() {
        for (count, (_, applies)) in counts.iter_mut().zip(PREVIEW_CATEGORIES) {
            *count += usize::from(applies(&entry.mail));
        }
        match entry.kind {
            MappedKind::Contact(_) => continue,
            MappedKind::Group { .. } if entry.addresses.is_empty() => without_address += 1,
            _ => {}
        }
        for address in entry.addresses.iter().filter(|address| is_in_domain(address, mail_domain)) {
            match owners.get(address) {
                Some(other) => {
                    duplicates.push(format!("{address} is assigned to {other} and {}", entry.dn))
                }
                None => drop(owners.insert(address.clone(), entry.dn.clone())),
            }
        }
    }
    let names = login_address_conflicts(entries, mail_domain, &owners);
    let mut warnings = Vec::new();
    push_summary(
        &mut warnings,
        &duplicates,
        "addresses are listed by two entries (SMTP: takes precedence over smtp:, and smtp: over mail; otherwise the first entry wins)",
    );
    push_summary(
        &mut warnings,
        &names,
        "sign-in names are addresses of other accounts, which receive the mail",
    );
    let mut all: Vec<_> = PREVIEW_CATEGORIES
        .iter()
        .zip(counts)
        .map(|((what, _), count)| PreviewStatistic { what, count })
        .collect();
    let what = "groups without an address (used for permissions, not in the global address list)";
    all.push(PreviewStatistic { what, count: without_address });
    all.retain(|one| one.count > 0);
    (all, warnings)
}

fn is_in_domain(address: &str, domain: &str) -> bool {
    address.rsplit_once('@').is_some_and(|(_, host)| host == domain)
}

/// Describes the users whose login name, taken as an address, belongs to another entry.
fn login_address_conflicts(
    entries: &PackedList<MappedEntry>,
    mail_domain: &str,
    owners: &HashMap<String, String>,
) -> Vec<String> {
    let mut found = Vec::new();
    let mut seen = HashSet::new();
    for entry in entries.iter() {
        let MappedKind::User(user) = &entry.kind else { continue };
        let address = format!("{}@{mail_domain}", user.account_name);
        if let Some(owner) = owners.get(&address).filter(|owner| **owner != entry.dn)
            && !entry.addresses.contains(&address)
            && seen.insert(address.clone())
        {
            found.push(format!("{address} belongs to {owner}, not to {}", entry.dn));
        }
    }
    found
}

fn push_summary(warnings: &mut Vec<String>, found: &[String], what: &str) {
    if found.is_empty() {
        return;
    }
    let first: Vec<&str> = found.iter().take(MAX_REPORTED).map(String::as_str).collect();
    let more = if found.len() > MAX_REPORTED { "; …" } else { "" };
    warnings.push(format!("{} {what}: {}{more}", found.len(), first.join("; ")));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mapped::{MailAttributes, MailboxType, MappedUser};

    fn user(name: &str, addresses: &[&str], mail: MailAttributes) -> MappedEntry {
        MappedEntry {
            key: name.into(),
            dn: format!("CN={name}"),
            kind: MappedKind::User(MappedUser {
                account_name: name.into(),
                ..MappedUser::default()
            }),
            display_name: name.into(),
            addresses: addresses.iter().map(|a| (*a).to_owned()).collect(),
            proxy_addresses: Default::default(),
            mail,
            changed: None,
            keys: Vec::new(),
        }
    }

    #[test]
    fn categories_are_counted_and_conflicts_reported() {
        let shared = MailAttributes {
            mailbox: MailboxType::Shared,
            hidden: true,
            ..MailAttributes::default()
        };
        let group = MappedEntry {
            kind: MappedKind::Group { name: "rights".into(), members: Vec::new() },
            ..user("rights", &[], MailAttributes::default())
        };
        let entries: PackedList<_> = [
            user("mueller", &["hans.mueller@c.test"], MailAttributes::default()),
            user("mueller2", &["mueller@c.test", "x@else.test"], MailAttributes::default()),
            user("info", &["info@c.test", "x@else.test"], shared),
            user("info2", &["info@c.test"], MailAttributes::default()),
            group,
        ]
        .into_iter()
        .collect();
        let (counts, warnings) = collect_statistics(&entries, "c.test");
        let counts: Vec<_> = counts.iter().map(|one| (one.what, one.count)).collect();
        assert_eq!(
            counts,
            [
                ("hidden from the global address list", 1),
                ("shared mailboxes", 1),
                (
                    "groups without an address (used for permissions, not in the global address \
                     list)",
                    1
                ),
            ]
        );
        assert!(
            warnings[0].ends_with("info@c.test is assigned to CN=info and CN=info2"),
            "{warnings:?}"
        );
        assert!(warnings[1].ends_with("mueller@c.test belongs to CN=mueller2, not to CN=mueller"));
        assert_eq!(warnings.len(), 2);
    }
}
