//! Finds an address that the file gives to two accounts. The server would refuse only the second,
//! in the middle of the run.

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;

use crate::{
    compare::{Comparison, Subject},
    errors::{Errors, shown},
    kind::Target,
    names::{fold_address, without_number},
    values::{items, text},
};

/// The sections in which an account's name is one of its addresses.
const NAMED_BY_ADDRESS: [&str; 3] = ["users", "shared_mailboxes", "mailing_lists"];

struct Claim {
    object: String,
    /// Whether the account does not have the address yet.
    is_new: bool,
}

/// The first account of the file that has each address.
#[derive(Default)]
pub(crate) struct Claims(HashMap<String, Claim>);

impl Claims {
    pub(crate) fn add(&mut self, subject: &Subject<'_>, state: &Comparison, errors: &mut Errors) {
        let kind = &subject.section.kind;
        // A disabled account can lose its addresses, and those of a contact are elsewhere.
        if !kind.targets.contains(&Target::Account)
            || kind.section.ends_with("contacts")
            || state.after["enabled"] == false
        {
            return;
        }
        let held = subject.present.map(|_| addresses(subject, &state.before)).unwrap_or_default();
        for address in addresses(subject, &state.after) {
            let is_new = !held.contains(&address);
            match self.0.get(&address) {
                Some(other) if is_new || other.is_new => {
                    let message =
                        format!("the address {} also belongs to {}", shown(&address), other.object);
                    let remedy = "Give the address to one account. A group can deliver to several.";
                    errors.add(|| subject.error("addresses", message, Some(remedy.to_owned())));
                }
                Some(_) => {}
                None => {
                    let object = subject.section.key_text(subject.name());
                    self.0.insert(address, Claim { object, is_new });
                }
            }
        }
    }
}

fn addresses(subject: &Subject<'_>, fields: &Value) -> BTreeSet<String> {
    let name = without_number(&subject.key.name);
    let domain = name.rsplit('@').next().unwrap_or_default();
    let is_address = NAMED_BY_ADDRESS.contains(&subject.section.kind.section);
    let listed = items(&fields["addresses"]).iter().chain([&fields["primary_address"]]).map(text);
    let all = listed.filter(|one| !one.is_empty()).chain(is_address.then_some(name));
    all.map(|one| if one.contains('@') { fold_address(one) } else { format!("{one}@{domain}") })
        .collect()
}
