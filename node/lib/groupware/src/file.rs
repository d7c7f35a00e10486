//! Types and helpers that the readers of iCalendar and vCard files share.

use std::{collections::HashMap, hash::Hash};

use crate::content_line::Component;

/// The maximum number of characters in the subject of a warning.
const MAX_SUBJECT_CHARS: usize = 80;

/// The contents of an imported file.
#[derive(Debug, Default)]
pub struct SplitFile {
    /// The objects, each of which can be stored on its own.
    pub objects: Vec<Vec<u8>>,
    pub warnings: Vec<FileWarning>,
}

/// A part of a file that was skipped or may have been misread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileWarning {
    /// The name of the item, component or column.
    pub subject: String,
    pub reason: String,
}

impl FileWarning {
    /// Creates a warning. A long subject is truncated.
    pub fn new(subject: &str, reason: &str) -> Self {
        let subject = subject.trim().chars().take(MAX_SUBJECT_CHARS).collect();
        Self { subject, reason: reason.to_owned() }
    }

    pub(crate) fn about(part: Component<'_>, reason: &str) -> Self {
        let title = ["SUMMARY", "FN", "UID"].iter().find_map(|name| part.text(name));
        Self::new(&title.unwrap_or_else(|| part.name()), reason)
    }
}

/// Groups items by a key, in the order in which the keys first appear.
pub(crate) fn group_by<T, K: Eq + Hash>(items: Vec<T>, key: impl Fn(&T) -> K) -> Vec<Vec<T>> {
    let (mut positions, mut groups) = (HashMap::new(), Vec::<Vec<T>>::new());
    for item in items {
        let position = *positions.entry(key(&item)).or_insert(groups.len());
        match groups.get_mut(position) {
            Some(group) => group.push(item),
            None => groups.push(vec![item]),
        }
    }
    groups
}

/// Returns the trimmed value of a property, or an empty string if there is none.
pub(crate) fn trimmed_text(part: Component<'_>, name: &str) -> String {
    part.text(name).unwrap_or_default().trim().to_owned()
}
