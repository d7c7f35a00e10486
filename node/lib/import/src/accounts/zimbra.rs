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

/// An account or a distribution list, with the lines that follow its heading.
struct Record<'a> {
    is_list: bool,
    name: String,
    lines: Vec<&'a str>,
}

impl Record<'_> {
    /// Starts a record if the line is a heading.
    fn from_heading(line: &str) -> Option<Self> {
        let mut words = line.strip_prefix("# ")?.split(' ');
        let kind = words.next().filter(|kind| matches!(*kind, "name" | "distributionList"))?;
        let name = words.next().filter(|name| name.contains('@'))?.to_lowercase();
        Some(Self { is_list: kind != "name", name, lines: Vec::new() })
    }

    fn values(&self, attribute: &'static str) -> impl Iterator<Item = &str> {
        self.lines
            .iter()
            .filter_map(move |line| Some(line.strip_prefix(attribute)?.strip_prefix(':')?.trim()))
    }

    fn value(&self, attribute: &'static str) -> String {
        self.values(attribute).next().unwrap_or_default().to_owned()
    }

    fn aliases(&self) -> impl Iterator<Item = String> {
        self.values("zimbraMailAlias").map(str::to_lowercase).filter(|one| *one != self.name)
    }

    fn is_system_account(&self) -> bool {
        ["zimbraIsSystemResource", "zimbraIsSystemAccount"]
            .iter()
            .any(|attribute| self.value(attribute) == "TRUE")
    }

    fn has_forwarding(&self) -> bool {
        self.values("zimbraMailForwardingAddress").next().is_some()
            || !self.value("zimbraPrefMailForwardingAddress").is_empty()
    }

    fn to_list(&self) -> ImportedList {
        let forwards = self.values("zimbraMailForwardingAddress").map(str::to_lowercase);
        let listed = self
            .lines
            .iter()
            .skip_while(|line| line.trim() != "members")
            .filter(|line| line.contains('@'));
        ImportedList {
            is_group: true,
            name: self.name.clone(),
            display_name: self.value("displayName"),
            description: self.value("description"),
            addresses: [self.name.clone()].into_iter().chain(self.aliases()).collect(),
            members: forwards.chain(listed.map(|line| line.trim().to_lowercase())).collect(),
            ..ImportedList::default()
        }
    }

    fn to_user(&self) -> ImportedUser {
        let attributes = CONTACT_ATTRIBUTES
            .iter()
            .map(|(theirs, ours)| (*ours, self.value(theirs)))
            .filter(|(_, text)| !text.is_empty())
            .collect();
        ImportedUser {
            line: None,
            name: self.name.clone(),
            display_name: self.value("displayName"),
            description: self.value("description"),
            password: None,
            addresses: self.aliases().collect(),
            attributes,
            is_disabled: matches!(self.value("zimbraAccountStatus").as_str(), "closed" | "locked"),
            ..ImportedUser::default()
        }
    }
}

pub(super) fn parse(text: &str) -> Option<ImportedAccounts> {
    let mut records: Vec<Record<'_>> = Vec::new();
    for line in text.lines() {
        match (Record::from_heading(line), records.last_mut()) {
            (Some(record), _) => records.push(record),
            (None, Some(record)) => record.lines.push(line),
            (None, None) => {}
        }
    }
    if !records.iter().flat_map(|record| &record.lines).any(|line| line.starts_with("zimbra")) {
        return None;
    }
    let mut accounts = ImportedAccounts::default();
    for record in &records {
        if record.is_list {
            accounts.lists.push(record.to_list());
        } else if !record.is_system_account() {
            if record.has_forwarding() {
                let name = &record.name;
                accounts.warnings.push(format!(
                    "{name} has forwarding enabled on the old server. Configure it \
                        again on this server."
                ));
            }
            accounts.users.push(record.to_user());
        }
    }
    Some(accounts)
}
