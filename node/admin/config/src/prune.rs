//! Decides what happens to the objects that a file does not mention.

use std::collections::HashMap;

use serde_json::json;

use crate::{
    api::{ConfigAction, UnmanagedConfig},
    compare::{Comparison, Run, Subject},
    errors::Errors,
    kind::{Naming, Removal},
    kinds::adapters::BLOCK_LIST_SETTINGS,
    model::Key,
    names::without_number,
    periods::OVERRIDES,
    plan::Plan,
    reader::Entry,
    state::Object,
    values::Packed,
};

/// Lists the fields of an object that pruning leaves alone.
pub(crate) fn spared(
    subject: &Subject<'_>,
    comparison: &mut Comparison,
) -> Option<UnmanagedConfig> {
    let fields = std::mem::take(&mut comparison.spared);
    let protection = match fields.first()?.as_str() {
        "enabled" | "expires" => "pruning enables no account",
        field if OVERRIDES.contains(&field) && subject.section.kind.naming == Naming::Account => {
            "pruning ends no exception from a policy"
        }
        _ => "pruning shortens no retention period",
    };
    let object = subject.section.key_text(subject.name());
    Some(UnmanagedConfig { object, fields, protection: Some(protection.to_owned()) })
}

impl Run<'_> {
    pub(crate) async fn plan_unmentioned(&self, plan: &mut Plan) {
        let model = self.state.model;
        let is_unmentioned = |(key, object): &(&Key, &Object)| {
            let is_in_scope = self.scope.as_ref().is_none_or(|scope| scope == *key);
            is_in_scope && object.is_configured() && !self.file.entries.contains_key(key)
        };
        // Accounts come before their domains in this order.
        let mut removed_accounts = HashMap::<&str, u64>::new();
        let mut unmanaged = Vec::new();
        for (key, object) in self.state.objects.iter().rev().filter(is_unmentioned) {
            // An inner table stays or goes with its object.
            let parent = model.parent_of(key).filter(|_| self.scope.is_none());
            if parent.is_some_and(|parent| !self.file.entries.contains_key(&parent)) {
                continue;
            }
            let subject = self.subject(key);
            let removed = removed_accounts.get(key.name.as_str()).copied().unwrap_or(0);
            let protection = self.protection(key, object, plan, removed).map(str::to_owned);
            if protection.is_some() || !self.prunes() {
                let object = subject.section.key_text(&object.name);
                unmanaged.push(UnmanagedConfig { object, fields: Vec::new(), protection });
                continue;
            }
            let mut comparison = match object.is_implicit {
                true => self.compare(&subject, &mut Errors::default()).await,
                false => {
                    let before = subject.section.complete(&object.fields.unpack());
                    Comparison { before, after: json!({}), ..Comparison::default() }
                }
            };
            unmanaged.extend(spared(&subject, &mut comparison));
            if !object.is_implicit && subject.section.kind.naming == Naming::Account {
                let domain = without_number(&key.name).rsplit('@').next().unwrap_or_default();
                *removed_accounts.entry(domain).or_default() += 1;
            }
            if !object.is_implicit || comparison.differs() {
                self.add_step(plan, &subject, ConfigAction::Remove, comparison);
            }
        }
        plan.unmanaged.extend(unmanaged.into_iter().rev());
    }

    /// Returns why pruning leaves an object alone.
    fn protection(
        &self,
        key: &Key,
        object: &Object,
        plan: &Plan,
        removed_accounts: u64,
    ) -> Option<&'static str> {
        let model = self.state.model;
        if let Removal::Never(reason) = model.of(key).kind.removal {
            return Some(reason);
        }
        if model.of(key).kind.keeps_mail && self.scope.is_none() {
            return Some("its defaults could delete mail");
        }
        if !object.is_implicit && plan.referred.contains(key) {
            return Some("the file refers to it");
        }
        // The key adds its zones to these settings, and is lost with them.
        let has_key =
            |entry: &Entry| entry.secrets.iter().any(|(field, _)| field == "spamhaus_key");
        let lists_zones = model.of(key).is_settings() && BLOCK_LIST_SETTINGS.contains(&&*key.name);
        if lists_zones && self.file.entries.values().any(has_key) {
            return Some("the Spamhaus key needs it");
        }
        if !model.of(key).is_domains() {
            return None;
        }
        let is_primary = |fields: &Packed| fields.unpack()["primary"] == true;
        let mut domains =
            self.file.entries.iter().filter(|(other, _)| other.section == key.section);
        let is_source = |other: &Key| {
            let kind = &model.of(other).kind;
            kind.brings_accounts || kind.section.starts_with("scim_sources")
        };
        let mut sources = self.state.objects.iter().filter(|(other, _)| is_source(other));
        if is_primary(&object.fields) && !domains.any(|(_, entry)| is_primary(&entry.fields)) {
            Some("it is the primary domain")
        } else if object.notes.as_u64() != Some(removed_accounts) {
            Some("it has accounts")
        } else {
            sources
                .any(|(_, source)| source.fields.has_id(&object.id))
                .then_some("a directory uses it")
        }
    }
}
