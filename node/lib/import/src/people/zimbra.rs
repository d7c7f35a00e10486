//! Parses the output of `zmprov -l gaa -v` and `zmprov gadl -v`, in which a line `# name …` or
//! `# distributionList …` is followed by `attribute: value` lines.

use super::{List, People, User};

const PERSON: [(&str, &str); 10] = [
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

pub(super) fn read(text: &str) -> Option<People> {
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
    let mut people = People::default();
    for ((is_list, name), lines) in records {
        let values = |wanted: &'static str| {
            lines
                .iter()
                .filter_map(move |line| Some(line.strip_prefix(wanted)?.strip_prefix(':')?.trim()))
        };
        let value = |wanted| values(wanted).next().unwrap_or_default().to_owned();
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
            people.lists.push(List {
                is_group: true,
                name,
                display_name,
                description,
                addresses,
                members,
            });
        } else if ["zimbraIsSystemResource", "zimbraIsSystemAccount"]
            .iter()
            .all(|mark| value(mark) != "TRUE")
        {
            if forwards.count() > 0 || !value("zimbraPrefMailForwardingAddress").is_empty() {
                people.notes.push(format!("{name} has mail forwarded there: set that again here."));
            }
            let person = PERSON
                .iter()
                .map(|(theirs, ours)| (*ours, value(theirs)))
                .filter(|(_, text)| !text.is_empty())
                .collect();
            let is_disabled = matches!(value("zimbraAccountStatus").as_str(), "closed" | "locked");
            people.users.push(User {
                name,
                display_name,
                description,
                password: None,
                addresses,
                person,
                is_disabled,
            });
        }
    }
    Some(people)
}
