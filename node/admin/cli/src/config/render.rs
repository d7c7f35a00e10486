//! Renders plans and changes as lines for a terminal.

use std::collections::HashMap;

use posthouse_config::api::{
    ConfigAction, ConfigError, ConfigFieldChange, ConfigOutcome, ConfigPlan, ConfigStep,
    UnmanagedConfig,
};
use posthouse_provisioning::config_file::escape_controls;

use super::input::Unavailable;

/// Two lists that together are longer than this, in bytes, are shown as the items that differ.
const MAX_INLINE_BYTES: usize = 70;
/// The length of the lists that accompany a plan. Its steps are always shown in full.
const MAX_LISTED: usize = 10;
const UNMANAGED: &str = "Only on the server, and left as it is:";

pub(super) fn plan(plan: &ConfigPlan, unavailable: &Unavailable) -> Vec<String> {
    let mut lines: Vec<_> = plan.steps.iter().flat_map(step).collect();
    lines.extend(unmanaged_summary(&plan.unmanaged));
    let mut missing: Vec<_> = plan.missing_secrets.iter().collect();
    missing.sort();
    let optional = unavailable.keys().filter(|key| missing.binary_search(key).is_err());
    lines.extend(section("Secrets that were not compared:", secrets(optional, unavailable)));
    let required = secrets(missing.iter().copied(), unavailable);
    lines.extend(section("Secrets that these changes require:", required));
    lines.extend(plan.warnings.iter().map(warning));
    if !lines.is_empty() {
        lines.push(String::new());
    }
    let [add, change, remove] = totals(&plan.steps);
    lines.push(match plan.changed {
        true => format!("Plan {}: {add} to add, {change} to change, {remove} to remove.", plan.id),
        false => "No changes.".to_owned(),
    });
    lines
}

fn warning(ConfigError { key, message, remedy, .. }: &ConfigError) -> String {
    let separator = if key.is_empty() { "" } else { ": " };
    let remedy = remedy.as_deref().unwrap_or_default();
    escape_controls(format!("Warning: {key}{separator}{message}. {remedy}").trim_end())
}

/// Lists only the fields that keep their values against the file or pruning, and counts the rest,
/// which for a partial file is most of the server.
fn unmanaged_summary(objects: &[UnmanagedConfig]) -> Vec<String> {
    let is_notable = |one: &&UnmanagedConfig| {
        one.protection.is_some() && (objects.len() == 1 || !one.fields.is_empty())
    };
    let notable: Vec<_> = objects.iter().filter(is_notable).cloned().collect();
    let mut lines = unmanaged(&notable);
    let others = objects.len() - notable.len();
    if others > 0 {
        let start = if notable.is_empty() { UNMANAGED } else { "  and" };
        lines.push(format!("{start} values of {}, which --json lists", count(others, "object")));
    }
    lines
}

pub(super) fn outcome(outcome: &ConfigOutcome) -> String {
    let [added, changed, removed] = totals(&outcome.applied);
    match outcome.changed {
        true => format!("Applied: {added} added, {changed} changed, {removed} removed."),
        false => "No changes: the configuration already had these values.".to_owned(),
    }
}

fn totals(steps: &[ConfigStep]) -> [usize; 3] {
    [ConfigAction::Add, ConfigAction::Change, ConfigAction::Remove]
        .map(|action| steps.iter().filter(|step| step.action == action).count())
}

pub(super) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

pub(super) fn step(step: &ConfigStep) -> Vec<String> {
    let sign = match step.action {
        ConfigAction::Add => '+',
        ConfigAction::Change => '~',
        ConfigAction::Remove => '-',
    };
    let fields = step.fields.iter().flat_map(|change| field(change, step.action));
    let lines = std::iter::once(format!("{sign} {}", step.object)).chain(fields);
    lines.map(|line| escape_controls(&line)).collect()
}

fn field(change: &ConfigFieldChange, action: ConfigAction) -> Vec<String> {
    let (name, before, after) = (&change.field, change.before.as_deref(), change.after.as_deref());
    if let Some(items) = differing_items(before, after) {
        return std::iter::once(format!("    {name}:")).chain(items).collect();
    }
    let [old, new] = [before, after].map(|value| value.unwrap_or("(default)"));
    vec![match action {
        ConfigAction::Add => format!("    {name} = {new}"),
        ConfigAction::Remove if after.is_none() => format!("    {name} = {old}"),
        ConfigAction::Change | ConfigAction::Remove => format!("    {name}: {old} -> {new}"),
    }]
}

/// Compares two long lists by their items, or two texts by their lines.
fn differing_items(before: Option<&str>, after: Option<&str>) -> Option<Vec<String>> {
    let sides = || before.into_iter().chain(after);
    let is_long = sides().map(str::len).sum::<usize>() > MAX_INLINE_BYTES;
    if !is_long && sides().all(|value| !value.contains('\n')) {
        return None;
    }
    let (before, after) = (items(before)?, items(after)?);
    let (removed, old_order) = subtract(&before, &after);
    let (added, new_order) = subtract(&after, &before);
    let mut lines: Vec<_> = removed.iter().map(|item| format!("      - {item}")).collect();
    lines.extend(added.iter().map(|item| format!("      + {item}")));
    lines.extend((old_order != new_order).then(|| "      (the order changes)".to_owned()));
    (!lines.is_empty()).then_some(lines)
}

/// Splits a TOML value, if it is absent, a list, or a text of several lines.
fn items(value: Option<&str>) -> Option<Vec<String>> {
    let Some(value) = value else { return Some(Vec::new()) };
    let mut table: toml::Table = toml::from_str(&format!("value = {value}")).ok()?;
    match table.remove("value")? {
        toml::Value::Array(items) => Some(items.iter().map(ToString::to_string).collect()),
        toml::Value::String(text) if text.is_empty() || text.contains('\n') => {
            Some(text.lines().map(str::to_owned).collect())
        }
        _ => None,
    }
}

/// Returns the items that `others` lacks, and those that it has too. Duplicates count.
fn subtract<'a>(items: &'a [String], others: &[String]) -> (Vec<&'a String>, Vec<&'a String>) {
    let mut unmatched = HashMap::<&str, isize>::new();
    for other in others {
        *unmatched.entry(other.as_str()).or_default() += 1;
    }
    let (mut lacking, mut shared) = (Vec::new(), Vec::new());
    for item in items {
        match unmatched.get_mut(item.as_str()).filter(|number| **number > 0) {
            Some(number) => {
                *number -= 1;
                shared.push(item);
            }
            None => lacking.push(item),
        }
    }
    (lacking, shared)
}

pub(super) fn unmanaged(objects: &[UnmanagedConfig]) -> Vec<String> {
    let describe = |UnmanagedConfig { object, fields, protection }: &UnmanagedConfig| {
        let mut line = object.clone();
        line.extend((!fields.is_empty()).then(|| format!(": {}", fields.join(", "))));
        line.extend(protection.as_ref().map(|reason| format!(" ({reason})")));
        line
    };
    section(UNMANAGED, abridged(objects.iter().map(describe)))
}

/// Lists secrets, each with the reason why it has no value.
pub(super) fn secrets<'a>(
    references: impl Iterator<Item = &'a String>,
    unavailable: &Unavailable,
) -> Vec<String> {
    abridged(references.map(|reference| match unavailable.get(reference) {
        Some(reason) => format!("{reference}: {reason}"),
        None => reference.clone(),
    }))
}

fn abridged(mut items: impl Iterator<Item = String>) -> Vec<String> {
    let first = items.by_ref().take(MAX_LISTED);
    let mut lines: Vec<_> = first.map(|item| format!("  {}", escape_controls(&item))).collect();
    let more = items.count();
    lines.extend((more > 0).then(|| format!("  and {more} more, which --json lists")));
    lines
}

fn section(heading: &str, mut lines: Vec<String>) -> Vec<String> {
    if !lines.is_empty() {
        lines.insert(0, heading.to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(before: Option<&str>, after: Option<&str>) -> ConfigStep {
        let (before, after) = (before.map(Into::into), after.map(Into::into));
        let fields = vec![ConfigFieldChange { field: "f".into(), before, after }];
        ConfigStep { object: "o".into(), action: ConfigAction::Change, fields }
    }

    #[test]
    fn long_values_are_shown_as_their_differences() {
        let list = |head: &str| format!("[{head}, {}]", ["100000"; 10].join(", "));
        for (before, after, expected) in [
            (None, "1".to_owned(), "    f: (default) -> 1"),
            (Some("[1]".to_owned()), "[2]".to_owned(), "    f: [1] -> [2]"),
            (Some(list("1, 2")), list("2, 2, 3"), "    f:|      - 1|      + 2|      + 3"),
            (Some(list("1, 2")), list("2, 1"), "    f:|      (the order changes)"),
            (Some("'''\na\nb'''".into()), "'''\na\nc'''".into(), "    f:|      - b|      + c"),
            (None, "'\u{9b}\u{202e}'".into(), "    f: (default) -> '\\u{9b}\\u{202e}'"),
        ] {
            let lines = step(&changed(before.as_deref(), Some(after.as_str())));
            assert_eq!(lines.join("|"), format!("~ o|{expected}"));
        }
    }

    #[test]
    fn plan_abridges_what_it_leaves_and_tells_the_secrets_apart() {
        let object = UnmanagedConfig { object: "u".into(), fields: vec![], protection: None };
        let example = ConfigPlan {
            id: "1a".into(),
            changed: true,
            steps: vec![changed(None, Some("1"))],
            warnings: vec![ConfigError {
                line: None,
                key: "o".into(),
                message: "it deletes".into(),
                remedy: None,
            }],
            unmanaged: vec![object; 10_000],
            missing_secrets: vec!["env:B".into()],
            ..ConfigPlan::default()
        };
        let unavailable = ["env:A", "env:B"].map(|key| (key.to_owned(), "unset".to_owned()));
        assert_eq!(
            plan(&example, &unavailable.into())[2..],
            [
                "Only on the server, and left as it is: values of 10000 objects, which --json lists",
                "Secrets that were not compared:",
                "  env:A: unset",
                "Secrets that these changes require:",
                "  env:B: unset",
                "Warning: o: it deletes.",
                "",
                "Plan 1a: 0 to add, 1 to change, 0 to remove.",
            ]
        );
    }
}
