//! Where stored settings differ from the table: keys, deleted settings and former defaults.

use super::{SETTINGS, SettingSpec, SettingType, key};
use crate::{AuditEntry, Feature, audit::may_be_secret};

/// The defaults until [`Feature::SettingDefaults`]. An existing installation then stores them, so
/// that an update grants no right and lengthens no session.
pub(crate) const FORMER_DEFAULTS: [(&str, &str); 3] = [
    (key::FULL_ACCESS_MANAGES, "false"),
    (key::KERBEROS_AUTOMATIC_NETWORKS, "\"0.0.0.0/0, ::/0\""),
    (key::WEB_PERSISTENT_SESSION, "0"),
];

/// The unsafe defaults until [`Feature::SettingDefaults`], which no installation keeps.
pub(crate) const REPLACED_DEFAULTS: &[(&str, &str)] = &[
    // Mail was not scanned for viruses.
    (key::ANTIVIRUS_ENABLED, "false"),
    // Mail was sent without DANE.
    (key::DNS_RESOLVER, "\"unvalidated\""),
    // Suspicious mail from unknown senders was not greylisted.
    (key::FILTER_GREYLIST_SCORE, "0"),
    // Logs with addresses had no age limit.
    (key::LOG_RETENTION_DAYS, "0"),
];

/// Returns whether a setting behaves differently without a stored value than with its default stored.
pub(crate) fn is_automatic_by_default(name: &str) -> bool {
    name == key::ANTIVIRUS_ENABLED
}

/// The deleted settings, all of which were flags. They have no effect, but the state machine
/// accepts them, because old log entries and nodes of the previous release set them.
const DELETED: [&str; 3] =
    ["auth.kerberos.require_tls", "calendar.delegate_reminders", "smtp.restrict_through_aliases"];

pub(crate) fn former_default(name: &str) -> Option<&'static str> {
    let mut all = FORMER_DEFAULTS.iter().chain(REPLACED_DEFAULTS);
    all.find(|(changed, _)| *changed == name).map(|(_, value)| *value)
}

/// Returns the default on which all nodes agree at a cluster level.
pub(crate) fn default_at(spec: &SettingSpec, level: u32) -> &'static str {
    let former =
        former_default(spec.name).filter(|_| !Feature::SettingDefaults.is_enabled_at(level));
    former.unwrap_or(spec.default)
}

/// Returns the definition with which the state machine applies a change at a cluster level.
pub(crate) fn spec_at(name: &str, level: u32) -> Option<SettingSpec> {
    if let Some(spec) = super::spec(name) {
        return Some(SettingSpec { default: default_at(spec, level), ..*spec });
    }
    let name = DELETED.into_iter().find(|deleted| *deleted == name)?;
    let kind = SettingType::Bool;
    Some(SettingSpec { name, stored_key: name, kind, default: "false", description: "" })
}

pub(crate) fn name_of(stored_key: &str) -> &str {
    SETTINGS.iter().find(|spec| spec.stored_key == stored_key).map_or(stored_key, |spec| spec.name)
}

/// Translates a stored audit entry about a setting into today's terms. Entries are written with
/// the stored key, because the replicas of all releases must write the same ones.
pub(crate) fn decode_audit_entry(entry: &mut AuditEntry) {
    withhold_secret(&mut entry.text);
    let mut words = entry.text.split(' ');
    if let (Some("set" | "reset"), Some(stored_key)) = (words.next(), words.next()) {
        entry.text = entry.text.replace(stored_key, name_of(stored_key));
        for object in &mut entry.details.objects {
            object.name = name_of(&object.name).to_owned();
        }
        entry.details.objects.dedup();
    }
    entry.details.revert.take_if(|revert| super::spec(&revert.name).is_none());
    if let Some(revert) = entry.details.revert.as_mut().filter(|revert| revert.value.is_none()) {
        revert.value = former_default(&revert.name).map(str::to_owned);
    }
}

/// Removes a value that may be secret, which earlier releases wrote into the text of an entry.
fn withhold_secret(text: &mut String) {
    let change = text.strip_prefix("set ").and_then(|rest| rest.split_once(" to "));
    let Some((stored_key, value)) = change else { return };
    if super::spec(name_of(stored_key)).is_some_and(|spec| may_be_secret(spec, value)) {
        *text = format!("set {stored_key}");
    }
}

/// Encodes the name of a setting as its stored key.
pub(super) mod as_key {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(name: &str, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(crate::settings::spec(name).map_or(name, |spec| spec.stored_key))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
        Ok(super::name_of(&String::deserialize(from)?).to_owned())
    }
}
