//! Combines what one command has changed into one audit entry for each object.

use std::collections::BTreeMap;

use super::{
    AuditAction, AuditDetails, AuditObject, Difference, ValueChange, action::MAX_TEXT_CHARS,
};

/// A part of an audit entry.
#[derive(Debug)]
pub struct AuditDraft {
    pub(super) role: Role,
    /// The record to which the changes belong, for an entry that covers several.
    pub(super) record: String,
    pub(super) action: AuditAction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The proposer's description of the documents that precede it.
    Note,
    /// The change of an account, domain, source or setting.
    Object,
    /// The change of a document. A note replaces its text.
    Document,
    /// A change that only adds its object and values to another entry.
    Supplement,
}

impl AuditDraft {
    /// Returns the draft of a [`crate::Change::Audit`].
    pub fn note(text: String) -> Self {
        let action = AuditAction { text, details: AuditDetails::default() };
        Self { role: Role::Note, record: String::new(), action }
    }

    pub(crate) fn object(action: AuditAction) -> Self {
        Self { role: Role::Object, record: String::new(), action }
    }

    /// Returns the entries for the drafts of one command.
    pub fn combine(drafts: Vec<Self>) -> Vec<AuditAction> {
        let entries = merge_by_object(attach_to_notes(drafts));
        entries.into_iter().filter_map(Entry::finish).collect()
    }
}

/// The drafts that become one entry.
struct Entry {
    texts: Vec<String>,
    parts: Vec<AuditDraft>,
}

impl Entry {
    fn new(mut draft: AuditDraft) -> Self {
        let text = std::mem::take(&mut draft.action.text);
        let texts = Vec::from_iter((draft.role != Role::Supplement).then_some(text));
        Self { texts, parts: vec![draft] }
    }

    fn object(&self) -> Option<&AuditObject> {
        self.parts.iter().find_map(|part| part.action.details.objects.first())
    }

    fn is_bare_note(&self) -> bool {
        matches!(self.parts.as_slice(), [only] if only.role == Role::Note)
    }

    fn text_len(&self) -> usize {
        self.texts.iter().map(|text| text.len() + "; ".len()).sum()
    }

    fn finish(mut self) -> Option<AuditAction> {
        if self.texts.is_empty() {
            return None;
        }
        let has_values = |part: &&AuditDraft| {
            part.role == Role::Document || !part.action.details.changes.is_empty()
        };
        let has_several = self.parts.iter().filter(has_values).count() > 1;
        let own = self.object().cloned();
        let mut details = AuditDetails::default();
        for mut part in self.parts {
            if has_several {
                name_record(&mut part, own.as_ref());
            }
            let AuditDetails { objects, changes, omitted, revert } = part.action.details;
            for object in objects {
                if !details.objects.contains(&object) {
                    details.objects.push(object);
                }
            }
            details.changes.extend(changes);
            details.omitted = details.omitted.saturating_add(omitted);
            details.revert = details.revert.or(revert);
        }
        self.texts.dedup();
        Some(AuditAction { text: self.texts.join("; "), details }.sanitized())
    }
}

/// Prefixes the fields of a document with its name, and with its owner unless that is `own`.
fn name_record(part: &mut AuditDraft, own: Option<&AuditObject>) {
    if part.record.is_empty() {
        return;
    }
    let details = &mut part.action.details;
    let record = match details.objects.first() {
        Some(owner) if owner.id.is_some() && Some(owner) != own => {
            format!("{} of {}", part.record, owner.name)
        }
        _ => part.record.clone(),
    };
    for change in &mut details.changes {
        change.field = format!("{record}, {}", change.field);
    }
    if details.changes.is_empty() && part.role == Role::Document {
        details.changes.push(ValueChange { field: record, difference: Difference::Hidden });
    }
}

/// Gives each run of documents to the note that follows it, or else to the one that precedes it.
fn attach_to_notes(drafts: Vec<AuditDraft>) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut documents = Vec::new();
    for draft in drafts {
        match draft.role {
            Role::Document | Role::Supplement => documents.push(draft),
            Role::Note => {
                let mut entry = Entry::new(draft);
                entry.parts.append(&mut documents);
                entries.push(entry);
            }
            Role::Object => {
                entries.extend(documents.drain(..).map(Entry::new));
                entries.push(Entry::new(draft));
            }
        }
    }
    match entries.as_mut_slice() {
        [only] if only.is_bare_note() => only.parts.append(&mut documents),
        _ => entries.extend(documents.into_iter().map(Entry::new)),
    }
    entries
}

/// Merges the entries about the same object. A bare note is about the first object that it names.
fn merge_by_object(entries: Vec<Entry>) -> Vec<Entry> {
    let objects = entries.iter().filter_map(Entry::object);
    let mut positions: BTreeMap<String, Option<usize>> =
        objects.map(|object| (object.name.clone(), None)).collect();
    let mut merged: Vec<Entry> = Vec::new();
    for mut entry in entries {
        let mut words = entry.texts.iter().flat_map(|text| words(text));
        let name = match entry.object() {
            Some(object) => Some(object.name.clone()),
            None => words.find(|word| positions.contains_key(*word)).map(str::to_owned),
        };
        drop(words);
        let position = name.and_then(|name| positions.get_mut(&name));
        let earlier = position.as_ref().and_then(|position| merged.get_mut((**position)?));
        match earlier.filter(|earlier| earlier.text_len() + entry.text_len() <= MAX_TEXT_CHARS) {
            Some(earlier) => {
                earlier.texts.append(&mut entry.texts);
                earlier.parts.append(&mut entry.parts);
            }
            None => {
                if let Some(position) = position {
                    *position = Some(merged.len());
                }
                merged.push(entry);
            }
        }
    }
    merged
}

/// Splits the text of an entry into words, without the punctuation that surrounds names.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(' ').map(|word| word.trim_matches(['"', '(', ')', ',', ';', ':', '.']))
}
