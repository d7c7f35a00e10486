//! Knows which changes shorten the time for which something is kept, and which values pruning
//! therefore leaves alone.

use serde_json::Value;

use crate::{
    compare::Subject,
    values::{at, entries, items, set_at},
};

/// The settings that limit what is kept, besides those with "retention" in their names.
const LIMITS: [&str; 3] = ["activesync.inactive_days", "log.max_bytes", "queue.lifetime_hours"];

/// The steps of the leaver policy that delete something.
const DELETING_STEPS: [&str; 3] = ["cancel_meetings", "wipe_devices", "remove"];

/// The fields of an account that override a policy, which could delete its mail or admit devices.
pub(crate) const OVERRIDES: [&str; 5] =
    ["activesync", "leaver_exempt", "leaver_mail", "retention", "rule_exemptions"];

fn has_overrides(subject: &Subject<'_>) -> bool {
    subject.section.shape.field("leaver_exempt").is_some()
}

/// Returns a period in which 0, like no value, means forever.
fn period(value: &Value) -> u64 {
    value.as_u64().filter(|period| *period > 0).unwrap_or(u64::MAX)
}

/// Returns the value of a field at its default, if only the server knows it.
pub(crate) fn inherited<'a>(subject: &Subject<'a>, field: &str) -> &'a Value {
    let notes = subject.present.map_or(&Value::Null, |object| &object.notes);
    match subject.section.is_settings() {
        true => &notes["default"],
        false if subject.section.kind.keeps_mail => at(notes, field),
        false => &Value::Null,
    }
}

fn effective<'a>(subject: &Subject<'a>, fields: &'a Value, field: &str) -> &'a Value {
    Some(at(fields, field)).filter(|one| !one.is_null()).unwrap_or(inherited(subject, field))
}

/// Returns the fields whose new values have something deleted sooner, and what that is.
pub(crate) fn shortened(
    subject: &Subject<'_>,
    before: &Value,
    after: &Value,
) -> (Vec<&'static str>, &'static str) {
    let those = |fields: &[&'static str], is_shorter: &dyn Fn(&str) -> bool| -> Vec<_> {
        fields.iter().copied().filter(|field| is_shorter(field)).collect()
    };
    let sides = |field: &str| [before, after].map(|fields| effective(subject, fields, field));
    let is_lower =
        |field: &str| matches!(sides(field).map(Value::as_u64), [Some(a), Some(b)] if b < a);
    let ends_sooner = |field: &str| matches!(sides(field).map(period), [a, b] if b < a);
    let name = subject.key.name.as_str();
    match subject.section.name() {
        "settings" if name.contains("retention") || LIMITS.contains(&name) => {
            (those(&["value"], &ends_sooner), "what this setting limits")
        }
        "backup_jobs" if subject.present.is_some() => {
            let fields = ["retention.days", "retention.weeks", "retention.months"];
            (those(&fields, &is_lower), "restore points")
        }
        "collection" if subject.present.is_some() => {
            let is_sooner = |field: &str| match field {
                "leave_on_server" => before[field] == true && after[field] == false,
                _ => ends_sooner(field),
            };
            (those(&["leave_on_server", "remove_after_days"], &is_sooner), "mail at the provider")
        }
        "retention" => {
            let is_sooner = |field: &str| match field {
                "bin" => is_lower(field),
                _ => expires_sooner(subject, [before, after], field),
            };
            (those(&["all", "bin", "folders", "junk", "sent", "trash"], &is_sooner), "mail")
        }
        "archive_rules" => {
            let is_sooner =
                |field: &str| archives_shorter(items(&before[field]), items(&after[field]));
            (those(&["retention"], &is_sooner), "archived mail")
        }
        "leaver_policy" => {
            let is_sooner = |field: &str| {
                let day = |fields: &Value, step: &str| {
                    let found = items(&fields[field]).iter().find(|one| one["step"] == step);
                    period(found.map_or(&Value::Null, |one| &one["after_days"]))
                };
                DELETING_STEPS.iter().any(|step| day(after, step) < day(before, step))
            };
            (those(&["steps"], &is_sooner), "the accounts, meetings or device data of leavers")
        }
        _ if has_overrides(subject) && subject.present.is_some() => {
            let is_sooner = |field: &str| may_expire_sooner(&before[field], &after[field]);
            (those(&["retention"], &is_sooner), "mail")
        }
        _ => Default::default(),
    }
}

/// Compares an account's own periods. What it inherits is not known, and may be shorter.
fn may_expire_sooner(before: &Value, after: &Value) -> bool {
    if before.is_object() {
        let mut names = entries(before).into_iter().chain(entries(after));
        return names.any(|(name, _)| may_expire_sooner(&before[name], &after[name]));
    }
    before != after && (after.is_null() || period(after) < period(before))
}

/// A folder without a period of its own has that of `all`.
fn expires_sooner(subject: &Subject<'_>, sides: [&Value; 2], field: &str) -> bool {
    let is_sooner = |own: [&Value; 2]| {
        let [before, after] = [0, 1].map(|side| match own[side] {
            Value::Null => period(effective(subject, sides[side], "all")),
            days => period(days),
        });
        own[0] != own[1] && after < before
    };
    if field != "folders" {
        return is_sooner(sides.map(|fields| effective(subject, fields, field)));
    }
    let mut names = sides.iter().flat_map(|fields| entries(&fields[field]));
    names.any(|(name, _)| is_sooner(sides.map(|fields| &fields[field][name])))
}

/// The longest matching rule applies, and mail that matches none is kept. So both a new rule and the
/// loss of one can shorten a period.
fn archives_shorter(before: &[Value], after: &[Value]) -> bool {
    let is_extended = |old: &Value, new: &Value| {
        ["address", "direction", "domain"].iter().all(|field| old[field] == new[field])
            && period(&old["days"]) <= period(&new["days"])
    };
    let mut limited = after.iter().filter(|rule| !rule["days"].is_null()).peekable();
    limited.peek().is_some()
        && (limited.any(|new| !before.iter().any(|old| is_extended(old, new)))
            || before.iter().any(|old| !after.iter().any(|new| is_extended(old, new))))
}

/// Puts back the unmentioned values whose defaults would delete something sooner or enable an
/// account, and returns their fields.
pub(crate) fn spare(
    subject: &Subject<'_>,
    before: &Value,
    mentioned: &Value,
    after: &mut Value,
) -> Vec<String> {
    let is_unmentioned =
        |field: &str| mentioned.pointer(&format!("/{}", field.replace('.', "/"))).is_none();
    let mut fields = shortened(subject, before, after).0;
    if subject.section.kind.keeps_mail {
        // What a period inherits can change in the same run, so none is reset.
        fields = entries(before).into_iter().map(|(name, _)| name.as_str()).collect();
    } else if subject.section.name().ends_with("users") {
        fields.extend(["enabled", "expires"]);
    }
    if has_overrides(subject) {
        fields.retain(|field| !OVERRIDES.contains(field));
        fields.extend(OVERRIDES);
    }
    let mut spared = Vec::new();
    for field in fields {
        let mut value = at(before, field).clone();
        match subject.section.shape.field(field) {
            _ if is_unmentioned(field) => {}
            Some(shape) if value.is_object() => shape.merge(&mut value, &mentioned[field]),
            _ => continue,
        }
        if value != *at(after, field) {
            set_at(after, field, value);
            spared.push(field.to_owned());
        }
    }
    spared
}
