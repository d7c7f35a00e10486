//! Parses the `users.cfg` of Kerio Connect, which consists of lists of items with variables.

use std::collections::HashMap;

use posthouse_net::xml::Element;

use super::{Forwarding, ImportedAccounts, ImportedList, ImportedUser, qualify};
use crate::xml;

fn values<'a>(item: &'a Element, name: &'a str) -> impl Iterator<Item = String> {
    let matching = item.children_named("variable").filter(move |variable| {
        variable.attribute("name").is_some_and(|n| n.eq_ignore_ascii_case(name))
    });
    matching.map(|variable| variable.text().trim().to_owned()).filter(|text| !text.is_empty())
}

fn value(item: &Element, names: &[&str]) -> String {
    names.iter().find_map(|name| values(item, name).next()).unwrap_or_default()
}

/// Returns the qualified name and the addresses of an item.
fn name_and_addresses(item: &Element) -> (String, Vec<String>) {
    let domain = value(item, &["Domain"]);
    (
        qualify(&value(item, &["Name", "Lhs"]), &domain),
        values(item, "MailAddress").map(|one| qualify(&one, &domain)).collect(),
    )
}

fn alias(item: &Element) -> ImportedList {
    let target =
        qualify(&value(item, &["Rhs", "Target", "MailAddress"]), &value(item, &["Domain"]));
    ImportedList {
        name: name_and_addresses(item).0,
        description: value(item, &["Description"]),
        members: vec![target],
        ..ImportedList::default()
    }
}

fn is_disabled(item: &Element, warnings: &mut Vec<String>) -> bool {
    match value(item, &["Account_enabled"]).as_str() {
        "" | "1" => false,
        "0" => true,
        other => {
            warnings
                .push(format!("Account_enabled: {other:?} is unknown, so the user is disabled"));
            true
        }
    }
}

/// Reads a quota. Kerio writes 0 for none.
fn limit(item: &Element, name: &str, warnings: &mut Vec<String>) -> Option<u64> {
    let text = values(item, name).next()?;
    let number = text.parse::<u64>().ok();
    if number.is_none() {
        warnings.push(format!("{name}: {text:?} is not a number, so this quota is not set"));
    }
    number.filter(|number| *number > 0)
}

/// The modes are numbered in the order of `UserForwardMode` in Kerio's administration API.
fn forwarding(item: &Element, warnings: &mut Vec<String>) -> Forwarding {
    let skips_mailbox = match value(item, &["ForwardMode"]).as_str() {
        "" | "0" => return Forwarding::default(),
        "1" => true,
        "2" => false,
        other => {
            warnings.push(format!("ForwardMode: {other:?} is unknown, so forwarding is not set"));
            return Forwarding::default();
        }
    };
    let domain = value(item, &["Domain"]);
    let all = values(item, "ForwardAddress").collect::<Vec<_>>().join(",");
    let targets = all.split([',', ';', ' ']).filter(|target| !target.is_empty());
    let targets: Vec<_> = targets.map(|target| qualify(target, &domain)).collect();
    if targets.is_empty() {
        warnings.push("ForwardAddress: the address is missing, so forwarding is not set".into());
    }
    Forwarding { targets, skips_mailbox }
}

pub(super) fn parse(text: &str) -> Result<ImportedAccounts, String> {
    let root = xml::parse(text)?;
    let items = |name: &'static str| {
        root.children_named("list")
            .filter(move |list| list.attribute("name") == Some(name))
            .flat_map(|list| list.children_named("listitem"))
    };
    let mut accounts = ImportedAccounts::default();
    // Users refer to their groups by either name or GUID.
    let mut groups = HashMap::new();
    for item in items("Group") {
        let ((name, addresses), domain) = (name_and_addresses(item), value(item, &["Domain"]));
        for known in [name.clone(), qualify(&value(item, &["Guid"]), &domain)] {
            groups.insert(known, accounts.lists.len());
        }
        accounts.lists.push(ImportedList {
            is_group: true,
            name,
            display_name: value(item, &["Name"]),
            description: value(item, &["Description"]),
            addresses,
            ..ImportedList::default()
        });
    }
    for item in items("User") {
        let ((name, mut addresses), domain) = (name_and_addresses(item), value(item, &["Domain"]));
        addresses.retain(|address| *address != name);
        for group in values(item, "Groups") {
            if let Some(list) =
                groups.get(&qualify(&group, &domain)).and_then(|at| accounts.lists.get_mut(*at))
            {
                list.members.push(name.clone());
            }
        }
        let mut warnings = Vec::new();
        accounts.users.push(ImportedUser {
            name,
            addresses,
            display_name: value(item, &["Fullname"]),
            description: value(item, &["Description"]),
            is_disabled: is_disabled(item, &mut warnings),
            quota_bytes: limit(item, "Qstorage", &mut warnings).map(|kb| kb.saturating_mul(1024)),
            quota_items: limit(item, "Qmessage", &mut warnings),
            forwarding: forwarding(item, &mut warnings),
            warnings,
            ..ImportedUser::default()
        });
    }
    accounts.lists.extend(items("Alias").map(alias));
    if accounts.users.is_empty() && accounts.lists.is_empty() {
        return Err("the XML file is not a Kerio Connect users.cfg: it contains no users, groups \
            or aliases"
            .into());
    }
    Ok(accounts)
}
