//! Parses the output of `zmprov -l gaa -v` and `zmprov gadl -v`, in which a line `# name …` or
//! `# distributionList …` is followed by `attribute: value` lines.

use super::{ImportedAccounts, ImportedList, ImportedUser};

const CONTACT_ATTRIBUTES: [(&str, &str); 10] = [
    ("givenName", "given_name"),
    ("sn", "surname"),
    ("title", "title"),
    ("ou", "department"),
    ("company", "company"),
    ("physicalDeliveryOfficeName", "office"),
    ("telephoneNumber", "phone"),
    ("mobile", "mobile"),
    ("facsimileTelephoneNumber", "fax"),
    ("homePhone", "home_phone"),
];

/// Parses a heading line. Returns whether it introduces a distribution list, and the name.
fn heading(line: &str) -> Option<(bool, String)> {
    let mut words = line.strip_prefix("# ")?.split(' ');
    let kind = words.next().filter(|kind| matches!(*kind, "name" | "distributionList"))?;
    Some((kind != "name", words.next().filter(|name| name.contains('@'))?.to_lowercase()))
}

pub(super) fn parse(text: &str) -> Option<ImportedAccounts> {
    let mut records: Vec<((bool, String), Vec<&str>)> = Vec::new();
    for line in text.lines() {
        match (heading(line), records.last_mut()) {
            (Some(heading), _) => records.push((heading, Vec::new())),
            (None, Some((_, lines))) => lines.push(line),
            (None, None) => {}
        }
    }
    if !records.iter().any(|(_, lines)| lines.iter().any(|line| line.starts_with("zimbra"))) {
        return None;
    }
    let mut accounts = ImportedAccounts::default();
    for ((is_list, name), lines) in records {
        let values = |attribute: &'static str| {
            lines.iter().filter_map(move |line| {
                Some(line.strip_prefix(attribute)?.strip_prefix(':')?.trim())
            })
        };
        let value = |attribute| values(attribute).next().unwrap_or_default().to_owned();
        let mut addresses: Vec<_> =
            values("zimbraMailAlias").map(str::to_lowercase).filter(|one| *one != name).collect();
        let (display_name, description) = (value("displayName"), value("description"));
        let forwards = values("zimbraMailForwardingAddress").map(str::to_lowercase);
        if is_list {
            let listed = lines
                .iter()
                .skip_while(|line| line.trim() != "members")
                .filter(|line| line.contains('@'));
            let members = forwards.chain(listed.map(|line| line.trim().to_lowercase())).collect();
            addresses.insert(0, name.clone());
            accounts.lists.push(ImportedList {
                is_group: true,
                name,
                display_name,
                description,
                addresses,
                members,
            });
        } else if ["zimbraIsSystemResource", "zimbraIsSystemAccount"]
            .iter()
            .all(|attribute| value(attribute) != "TRUE")
        {
            if forwards.count() > 0 || !value("zimbraPrefMailForwardingAddress").is_empty() {
                accounts
                    .warnings
                    .push(format!("{name} has mail forwarded there: set that again here."));
            }
            let attributes = CONTACT_ATTRIBUTES
                .iter()
                .map(|(theirs, ours)| (*ours, value(theirs)))
                .filter(|(_, text)| !text.is_empty())
                .collect();
            let is_disabled = matches!(value("zimbraAccountStatus").as_str(), "closed" | "locked");
            accounts.users.push(ImportedUser {
                name,
                display_name,
                description,
                password: None,
                addresses,
                attributes,
                is_disabled,
            });
        }
    }
    Some(accounts)
}
