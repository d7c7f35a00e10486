//! Finds the author of a change in the audit entries since the previous recording. In doubt, a
//! change has no author.

use std::collections::{HashMap, HashSet};

use posthouse_cluster::Timestamp;
use posthouse_config::api::{ConfigAction, ConfigStep};
use posthouse_directory::{Actor, AuditEntry, Directory};

use super::is_sign_in;
use crate::Problem;

/// A longer part of the audit log is not examined.
const MAX_ENTRIES: u64 = 50_000;
const PAGE_SIZE: u64 = 2_000;

/// The summary of some audit entries.
#[derive(Clone)]
struct Trace {
    /// The actor, unless there are several.
    actor: Option<Actor>,
    latest: Timestamp,
    /// Whether an entry has it as its object, and not merely in a note such as that of a login.
    is_object: bool,
}

impl Trace {
    fn merge(&mut self, other: &Self) {
        self.actor.take_if(|actor| other.actor.as_ref() != Some(&*actor));
        self.latest = self.latest.max(other.latest);
        self.is_object |= other.is_object;
    }
}

/// Who has mentioned what in a part of the audit log. The default knows no author.
#[derive(Default)]
pub(super) struct Authors {
    all: Option<Trace>,
    by_word: HashMap<String, Trace>,
    /// Whether a synchronisation, which leaves no entry, may have changed addresses.
    has_sources: bool,
}

/// Splits a text into names and addresses, in lower case.
fn words(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"@.-_+'".contains(c));
    let words = words.map(|word| word.trim_matches(['.', '\'']));
    words.filter(|word| !word.is_empty()).map(str::to_lowercase)
}

/// Returns whether an entry can stand for a change of the configuration. A job that records neither
/// an object nor a value has done its own work, such as generating a DKIM key.
fn is_candidate(entry: &AuditEntry) -> bool {
    let is_job = matches!(&entry.actor, Actor::System(name) if name != "command line");
    let is_bare = entry.details.objects.is_empty() && entry.details.changes.is_empty();
    !(is_sign_in(entry) || (is_job && is_bare))
}

/// Returns the words that only one side of a step has.
fn changed_words(step: &ConfigStep, name: &str) -> HashSet<String> {
    let mut changed = HashSet::new();
    for field in &step.fields {
        let [old, new]: [HashSet<String>; 2] = [&field.before, &field.after]
            .map(|value| words(value.as_deref().unwrap_or_default()).collect());
        changed.extend(old.symmetric_difference(&new).cloned());
    }
    if step.action != ConfigAction::Change {
        changed.extend(words(name));
    }
    changed
}

impl Authors {
    /// Reads the entries whose sequence numbers are above `after`, up to `last`.
    pub(super) async fn read(
        directory: &Directory,
        after: u64,
        last: u64,
    ) -> Result<Self, Problem> {
        let mut authors = Self { has_sources: !directory.sources().is_empty(), ..Self::default() };
        if last.saturating_sub(after) > MAX_ENTRIES {
            return Ok(authors);
        }
        let mut end = last;
        while end > after {
            let count = (end - after).min(PAGE_SIZE);
            let page = directory.search_audit_log(Some(end + 1), count as usize, |_| true).await?;
            page.iter().filter(|entry| entry.sequence > after).for_each(|entry| authors.add(entry));
            end -= count;
        }
        Ok(authors)
    }

    fn add(&mut self, entry: &AuditEntry) {
        if !is_candidate(entry) {
            return;
        }
        let trace =
            |is_object| Trace { actor: Some(entry.actor.clone()), latest: entry.at, is_object };
        let details = &entry.details;
        let whole = trace(!details.objects.is_empty() || !details.changes.is_empty());
        self.all.get_or_insert_with(|| whole.clone()).merge(&whole);
        let line = entry.line();
        let objects = details.objects.iter().flat_map(|object| words(&object.name));
        let mentions = words(&line).map(|word| (word, false));
        for (word, is_object) in mentions.chain(objects.map(|word| (word, true))) {
            let new = trace(is_object);
            self.by_word.entry(word).and_modify(|known| known.merge(&new)).or_insert(new);
        }
    }

    fn mentions<'a>(&self, words: impl IntoIterator<Item = &'a String>) -> Option<Trace> {
        let mut traces = words.into_iter().filter_map(|word| self.by_word.get(word));
        let mut merged = traces.next()?.clone();
        traces.for_each(|trace| merged.merge(trace));
        Some(merged)
    }

    /// Returns who has made a change, and when.
    pub(super) fn of(&self, step: &ConfigStep) -> Option<(Actor, Timestamp)> {
        let all = self.all.as_ref()?;
        // The first part of a key is the section, which names no object.
        let name = step.object.split_once('.').map_or("", |(_, name)| name);
        let settings = step.fields.iter().flat_map(|field| words(&field.field));
        let names = Vec::from_iter(words(name).chain(settings.filter(|word| word.contains('.'))));
        let changed = changed_words(step, name);
        let addresses = Vec::from_iter(changed.iter().filter(|word| word.contains('@')));
        if self.has_sources && !addresses.is_empty() && self.mentions(addresses).is_none() {
            return None;
        }
        let related = self.mentions(names.iter().chain(&changed));
        let trace = match all.actor {
            Some(_) => related.or_else(|| all.is_object.then(|| all.clone()))?,
            None => related.filter(|_| self.mentions(&names).is_some_and(|it| it.is_object))?,
        };
        Some((trace.actor?, trace.latest))
    }
}

#[cfg(test)]
mod tests {
    use posthouse_config::api::ConfigFieldChange;
    use posthouse_directory::{AccountId, AuditDetails, AuditObject};

    use super::*;

    /// The actor, the text and the object of an audit entry.
    type Entry = (&'static str, &'static str, Option<&'static str>);

    const ADDED: Entry = ("anna", "added Bob@x.test to sales@x.test", Some("sales@x.test"));
    const RENAMED: Entry = ("carl", "renamed old@x.test to bob@x.test", Some("bob@x.test"));
    const DESCRIBED: Entry = ("carl", "changed group sales@x.test", Some("sales@x.test"));
    const UNRELATED: Entry = ("carl", "changed user eve@x.test", Some("eve@x.test"));
    const LOGIN: Entry = ("dora", "signed in as an administrator", None);
    const KEY: Entry = ("job", "replaced the secret srs", None);
    const NOTE: Entry = ("dora", "exported the members of sales@x.test", None);

    #[test]
    fn author_is_named_only_without_doubt() {
        let cases: [(&[Entry], bool, Option<&str>); 12] = [
            (&[], false, None),
            (&[ADDED], true, Some("anna")),
            (&[ADDED, UNRELATED, LOGIN], true, Some("anna")),
            (&[RENAMED], true, Some("carl")),
            (&[ADDED, DESCRIBED], false, None),
            (&[ADDED, RENAMED], false, None),
            (&[LOGIN], false, None),
            (&[KEY], false, None),
            // The entry of an object without a name, such as the relay host, shares no word with it.
            (&[UNRELATED, KEY, LOGIN], false, Some("carl")),
            (&[UNRELATED, NOTE], false, None),
            // A synchronisation may have renamed the member.
            (&[UNRELATED], true, None),
            (&[DESCRIBED], true, None),
        ];
        let after = Some(r#"["bob@x.test"]"#.to_owned());
        let step = ConfigStep {
            object: r#"groups."sales@x.test""#.to_owned(),
            action: ConfigAction::Change,
            fields: vec![ConfigFieldChange { field: "members".to_owned(), before: None, after }],
        };
        let named = |name: &str| match name {
            "job" => Actor::System(name.to_owned()),
            _ => Actor::ApiToken { owner: AccountId(uuid::Uuid::nil()), name: name.to_owned() },
        };
        for (entries, has_sources, expected) in cases {
            let mut authors = Authors { has_sources, ..Authors::default() };
            for &(actor, text, object) in entries {
                let object = object.map(|name| AuditObject { name: name.to_owned(), id: None });
                let details =
                    AuditDetails { objects: Vec::from_iter(object), ..AuditDetails::default() };
                let (actor, text) = (named(actor), text.to_owned());
                authors.add(&AuditEntry { sequence: 0, at: Timestamp(0), actor, text, details });
            }
            assert_eq!(authors.of(&step).map(|found| found.0), expected.map(named), "{entries:?}");
        }
    }
}
