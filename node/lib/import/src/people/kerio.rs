//! Parses the `users.cfg` of Kerio Connect, which consists of lists of items with variables.

use std::collections::HashMap;

use super::{List, People, User, within};
use crate::xml::Element;

fn values<'a>(item: &'a Element, name: &'a str) -> impl Iterator<Item = &'a str> {
    let named =
        item.all("variable").filter(move |variable| variable.name.eq_ignore_ascii_case(name));
    named.map(|variable| variable.text.trim()).filter(|text| !text.is_empty())
}

fn value<'a>(item: &'a Element, names: &[&'a str]) -> &'a str {
    names.iter().find_map(|name| values(item, name).next()).unwrap_or_default()
}

/// Returns the qualified name and the addresses of an item.
fn named(item: &Element) -> (String, Vec<String>) {
    let domain = value(item, &["Domain"]);
    (
        within(value(item, &["Name", "Lhs"]), domain),
        values(item, "MailAddress").map(|one| within(one, domain)).collect(),
    )
}

pub(super) fn read(text: &str) -> Result<People, String> {
    let root = Element::read(text)?;
    let items = |name: &'static str| {
        root.all("list").filter(move |list| list.name == name).flat_map(|list| list.all("listitem"))
    };
    let mut people = People::default();
    // Users refer to their groups by either name or GUID.
    let mut groups = HashMap::new();
    for item in items("Group") {
        let ((name, addresses), domain) = (named(item), value(item, &["Domain"]));
        for known in [name.clone(), within(value(item, &["Guid"]), domain)] {
            groups.insert(known, people.lists.len());
        }
        let (display_name, description) =
            (value(item, &["Name"]).to_owned(), value(item, &["Description"]).to_owned());
        people.lists.push(List {
            is_group: true,
            name,
            display_name,
            description,
            addresses,
            members: Vec::new(),
        });
    }
    for item in items("User") {
        let ((name, mut addresses), domain) = (named(item), value(item, &["Domain"]));
        addresses.retain(|address| *address != name);
        for group in values(item, "Groups") {
            if let Some(list) =
                groups.get(&within(group, domain)).and_then(|at| people.lists.get_mut(*at))
            {
                list.members.push(name.clone());
            }
        }
        if !matches!(value(item, &["ForwardMode"]), "" | "0") {
            people.notes.push(format!("{name} has mail forwarded there: set that again here."));
        }
        people.users.push(User {
            name,
            addresses,
            display_name: value(item, &["Fullname"]).to_owned(),
            description: value(item, &["Description"]).to_owned(),
            is_disabled: value(item, &["Account_enabled"]) == "0",
            ..User::default()
        });
    }
    for item in items("Alias") {
        let target =
            within(value(item, &["Rhs", "Target", "MailAddress"]), value(item, &["Domain"]));
        let description = value(item, &["Description"]).to_owned();
        people.lists.push(List {
            name: named(item).0,
            description,
            members: vec![target],
            ..List::default()
        });
    }
    if people.users.is_empty() && people.lists.is_empty() {
        return Err("this is XML, but not the users.cfg of Kerio Connect: it has no users, groups or aliases".into());
    }
    Ok(people)
}
