//! What a user sees, in a form that is the same for the model and for every protocol.

use std::{collections::BTreeMap, fmt};

use crate::script::{Place, Response, Role, Word};

/// The word in the subject and the text by which the test recognises an item and its version.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Topic {
    pub(crate) id: u32,
    pub(crate) version: u32,
}

impl Topic {
    pub(crate) fn new(id: u32) -> Self {
        Self { id, version: 0 }
    }

    pub(crate) fn find(text: &str) -> Option<Self> {
        text.split("topic").skip(1).find_map(|rest| {
            let (id, version) = rest.split_once('x')?.0.split_once('v')?;
            Some(Self { id: id.parse().ok()?, version: version.parse().ok()? })
        })
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "topic{}v{}x", self.id, self.version)
    }
}

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// One copy of a meeting. Addresses that belong to no account are left out.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Event {
    /// `None` if the viewer sees only that the time is taken.
    pub(crate) topic: Option<Topic>,
    pub(crate) hour: u32,
    pub(crate) location: Option<u32>,
    pub(crate) reminder: Option<u32>,
    pub(crate) is_private: bool,
    pub(crate) organizer: Option<Role>,
    pub(crate) attendees: BTreeMap<Role, Response>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Item {
    /// The folder itself is listed.
    Folder,
    Message {
        topic: Topic,
        is_answered: bool,
    },
    Bounce,
    /// A message that one user has sent, and that has only another one in `From`.
    Forgery,
    /// The number of results of a search for a word that all ordinary mail contains.
    SearchHits(usize),
    /// A meeting that is not cancelled.
    Event(Event),
    /// A contact.
    Card(Topic),
}

#[derive(Clone, PartialEq)]
pub(crate) struct Fact(pub(crate) Place, pub(crate) Item);

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.0.word(), self.1)
    }
}

/// Compares two lists in which repetitions count and order does not.
pub(crate) fn differences(expected: &[Fact], mut actual: Vec<Fact>) -> Vec<String> {
    let mut found = Vec::new();
    for fact in expected {
        match actual.iter().position(|other| other == fact) {
            Some(index) => drop(actual.remove(index)),
            None => found.push(format!("missing: {fact}")),
        }
    }
    found.extend(actual.iter().map(|fact| format!("unexpected: {fact}")));
    found
}
