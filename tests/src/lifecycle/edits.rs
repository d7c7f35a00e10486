//! Translates the changes of the model's entries into operations on a directory.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{
    model::{Address, Entry, Model},
    script::{Forest, Group, Unit},
};
use crate::lab::AdminOp;

/// The unit that contains everything, which keeps other entries of the forest out of scope.
pub(super) const BASE: &str = "OU=Lifecycle";

/// Returns the DN of a unit, relative to its domain.
pub(super) fn path(unit: Unit) -> String {
    format!("OU={unit:?},{BASE}")
}

/// Returns the operations that create the units and groups of a forest.
pub(super) fn setup(model: &Model, forest: Forest) -> Vec<AdminOp> {
    let add_unit = |dn: &str| AdminOp::AddOu { name: dn.trim_start_matches("OU=").into() };
    let mut operations = vec![add_unit(BASE)];
    operations.extend(Unit::ALL.map(|unit| add_unit(&path(unit))));
    let mut members = Vec::new();
    for name in Group::ALL.map(Group::name) {
        let attributes = json!({"mail": model.text(&Address::new(name, forest.domain()))});
        operations.push(AdminOp::AddGroup { name: name.into(), members, attributes });
        operations.push(AdminOp::Move { name: name.into(), ou: BASE.into() });
        members = vec![name.to_owned()];
    }
    operations
}

/// Returns the operations that lead from one state of a forest to the next. `sids` has the SID of
/// each earlier entry.
pub(super) fn between(
    (before, after): (&Model, &Model),
    forest: Forest,
    sids: &BTreeMap<usize, Vec<u8>>,
) -> Vec<AdminOp> {
    let is_gone = |entry: &&Entry| entry.forest == forest && !after.entries.contains_key(&entry.id);
    let gone = before.entries.values().filter(is_gone);
    let mut operations: Vec<_> =
        gone.map(|entry| AdminOp::Delete { name: entry.login.clone() }).collect();
    for entry in after.entries.values().filter(|entry| entry.forest == forest) {
        operations.extend(match before.entries.get(&entry.id) {
            Some(old) => change(after, old, entry),
            None => create(after, entry, entry.predecessor.map(|id| sids[&id].as_slice())),
        });
    }
    operations
}

fn attributes(model: &Model, entry: &Entry) -> Value {
    let (given, surname) = (&entry.name.given, &entry.name.surname);
    let mut all = json!({
        "givenName": given,
        "sn": surname,
        "displayName": format!("{given} {surname}"),
        "userPrincipalName": entry.principal_name(),
    });
    if let [primary, others @ ..] = entry.addresses.as_slice() {
        all["mail"] = model.text(primary).into();
        if !others.is_empty() {
            let mut proxies = vec![format!("SMTP:{}", model.text(primary))];
            proxies.extend(others.iter().map(|other| format!("smtp:{}", model.text(other))));
            all["proxyAddresses"] = proxies.into();
        }
    }
    all
}

fn create(model: &Model, entry: &Entry, former_sid: Option<&[u8]>) -> Vec<AdminOp> {
    let (name, mut attributes) = (entry.login.clone(), attributes(model, entry));
    if let Some(sid) = former_sid {
        attributes["sIDHistory"] = json!({"base64": STANDARD.encode(sid)});
    }
    let add = AdminOp::AddUser { name: name.clone(), password: Some(entry.password()), attributes };
    vec![add, AdminOp::Move { name, ou: path(entry.unit) }]
}

fn change(model: &Model, old: &Entry, new: &Entry) -> Vec<AdminOp> {
    let name = || new.login.clone();
    let mut operations = Vec::new();
    if old.login != new.login {
        operations.push(AdminOp::Rename { name: old.login.clone(), new_name: name() });
        let attributes = json!({"userPrincipalName": new.principal_name()});
        operations.push(AdminOp::Modify { name: name(), attributes });
    }
    if old.name != new.name {
        let mut attributes = attributes(model, new);
        if old.addresses.len() > 1 && new.addresses.len() == 1 {
            attributes["proxyAddresses"] = Value::Null;
        }
        operations.push(AdminOp::Modify { name: name(), attributes });
    }
    if old.unit != new.unit {
        operations.push(AdminOp::Move { name: name(), ou: path(new.unit) });
    }
    match (old.is_enabled, new.is_enabled) {
        (true, false) => operations.push(AdminOp::Disable { name: name() }),
        (false, true) => operations.push(AdminOp::Enable { name: name() }),
        _ => {}
    }
    for changed in old.groups.symmetric_difference(&new.groups) {
        let (group, members) = (changed.name().to_owned(), vec![name()]);
        operations.push(match new.groups.contains(changed) {
            true => AdminOp::AddMembers { group, members },
            false => AdminOp::RemoveMembers { group, members },
        });
    }
    operations
}
