//! Makes a check of a mailbox's documents and the following change one step, on whichever node
//! another change is made.

use std::cell::RefCell;

use posthouse_store::{DocumentEdit, DocumentKeys, DocumentRow, ModSeq, Refusal};

/// The keys that were selected in a space, and the versions of their documents and tombstones.
struct Read {
    space: &'static str,
    keys: DocumentKeys,
    versions: Vec<(Vec<u8>, ModSeq)>,
}

enum State {
    Reading(Vec<Read>),
    Off,
    Overtaken,
}

tokio::task_local! {
    static STATE: RefCell<State>;
}

/// Runs `work`, whose changes are all refused if a document of the first one has changed since `work`
/// first read it. Returns `None` in that case.
pub async fn unless_overtaken<T>(work: impl Future<Output = T>) -> Option<T> {
    let guarded = async {
        let result = work.await;
        STATE.with(|state| !matches!(*state.borrow(), State::Overtaken)).then_some(result)
    };
    STATE.scope(RefCell::new(State::Reading(Vec::new())), guarded).await
}

pub(crate) fn record(space: &'static str, keys: &DocumentKeys, rows: &[DocumentRow]) {
    let _ = STATE.try_with(|state| {
        if let State::Reading(reads) = &mut *state.borrow_mut() {
            let versions = rows.iter().map(|row| (row.key.clone(), row.version)).collect();
            reads.push(Read { space, keys: keys.clone(), versions });
        }
    });
}

/// Adds the conditions of the current task to its first change. Returns whether there are any.
pub(crate) fn add_conditions(edits: &mut [DocumentEdit]) -> Result<bool, Refusal> {
    match STATE.try_with(|state| state.replace(State::Off)) {
        Ok(State::Reading(reads)) => {
            for edit in edits.iter_mut() {
                edit.if_version = reads.iter().find_map(|read| read.version_of(edit));
            }
            Ok(edits.iter().any(|edit| edit.if_version.is_some()))
        }
        Ok(State::Overtaken) => {
            report_overtaken();
            Err(Refusal::PreconditionFailed)
        }
        Ok(State::Off) | Err(_) => Ok(false),
    }
}

pub(crate) fn report_overtaken() {
    STATE.with(|state| state.replace(State::Overtaken));
}

impl Read {
    /// Returns `None` if the read says nothing about the document.
    fn version_of(&self, edit: &DocumentEdit) -> Option<ModSeq> {
        let is_selected = match &self.keys {
            DocumentKeys::Exact(key) => *key == edit.key,
            DocumentKeys::Prefix(prefix) => edit.key.starts_with(prefix),
        };
        let version = self.versions.iter().find(|one| one.0 == edit.key).map_or(0, |one| one.1);
        (is_selected && self.space == edit.space).then_some(version)
    }
}
