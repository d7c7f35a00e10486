//! Finds an address that the file gives to a second account. The server would refuse it only in the
//! middle of the run.

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;

use crate::{
    api::ConfigError,
    compare::{Comparison, Run, Subject},
    errors::{Errors, shown},
    kind::Naming,
    model::Key,
    names::{fold_address, without_number},
    values::{items, text},
};

/// The sections in which an account's name is one of its addresses.
const NAMED_BY_ADDRESS: [&str; 4] = ["users", "shared_mailboxes", "mailing_lists", "aliases"];

struct Claim {
    key: Key,
    object: String,
    /// Whether the account does not have the address yet.
    is_new: bool,
}

/// The first account of the file that has each address.
#[derive(Default)]
pub(crate) struct Claims(HashMap<String, Claim>);

impl Claims {
    pub(crate) fn add(&mut self, subject: &Subject<'_>, state: &Comparison, errors: &mut Errors) {
        // A disabled account can lose its addresses.
        if !has_addresses(subject) || state.after["enabled"] == false {
            return;
        }
        let held = subject.present.map(|_| addresses(subject, &state.before)).unwrap_or_default();
        for address in addresses(subject, &state.after) {
            let is_new = !held.contains(&address);
            match self.0.get(&address) {
                Some(other) if is_new || other.is_new => {
                    let remedy = "Give the address to one account. A group can deliver to several.";
                    errors.add(|| clash(subject, &address, &other.object, remedy));
                }
                Some(_) => {}
                None => {
                    let object = subject.section.key_text(subject.name());
                    self.0.insert(address, Claim { key: subject.key.clone(), object, is_new });
                }
            }
        }
    }

    /// Compares the new addresses with those of the accounts that the file does not mention.
    pub(crate) fn check_unmentioned(&self, run: &Run<'_>, errors: &mut Errors) {
        if !self.0.values().any(|claim| claim.is_new) {
            return;
        }
        for (key, object) in &run.state.objects {
            let owner = run.subject(key);
            if !has_addresses(&owner) || run.file.entries.contains_key(key) {
                continue;
            }
            let fields = object.fields.unpack();
            for address in addresses(&owner, &fields).iter().filter(|_| fields["enabled"] != false)
            {
                let Some(claim) = self.0.get(address).filter(|claim| claim.is_new) else {
                    continue;
                };
                let remedy = "Choose another address, or first remove it from its owner.";
                let owner = owner.section.key_text(&object.name);
                errors.add(|| clash(&run.subject(&claim.key), address, &owner, remedy));
            }
        }
    }

    /// Returns the addresses of the file's accounts.
    pub(crate) fn into_addresses(self) -> BTreeSet<String> {
        self.0.into_keys().collect()
    }
}

fn clash(subject: &Subject<'_>, address: &str, owner: &str, remedy: &str) -> ConfigError {
    let message = format!("the address {} also belongs to {owner}", shown(address));
    subject.error("addresses", message, Some(remedy.to_owned()))
}

/// The addresses of a contact are elsewhere.
pub(crate) fn has_addresses(subject: &Subject<'_>) -> bool {
    let kind = &subject.section.kind;
    kind.naming == Naming::Account && !kind.section.ends_with("contacts")
}

pub(crate) fn addresses(subject: &Subject<'_>, fields: &Value) -> BTreeSet<String> {
    let name = without_number(&subject.key.name);
    let domain = name.rsplit('@').next().unwrap_or_default();
    let is_address = NAMED_BY_ADDRESS.contains(&subject.section.kind.section);
    let listed = items(&fields["addresses"]).iter().chain([&fields["primary_address"]]).map(text);
    let all = listed.filter(|one| !one.is_empty()).chain(is_address.then_some(name));
    all.map(|one| if one.contains('@') { fold_address(one) } else { format!("{one}@{domain}") })
        .collect()
}
