//! Reads a departure, and writes it back unless it has changed in the meantime.

use posthouse_directory::{
    Account, AccountId, Change, Departure, Directory, Document, DocumentKey, LeaverExemption,
    LeaverSteps,
};

use crate::{AccountError, AdminContext};

/// The number of departures in one change.
const BATCH_SIZE: usize = 200;

pub(super) struct Record {
    pub(super) id: AccountId,
    pub(super) departure: Departure,
    /// Fails if somebody else, such as a former leader, has written the record since it was read.
    guard: Change,
}

impl Record {
    pub(super) fn new(id: AccountId, departure: Departure) -> Self {
        let guard = Change::IfDocument { space: Departure::SPACE, key: id.encode(), value: None };
        Self { id, departure, guard }
    }

    /// Returns `None` if there is no record or it is unreadable, which the directory reports.
    pub(super) fn load(directory: &Directory, id: AccountId) -> Option<Self> {
        // The guard is read first, so that a concurrent write can only make it fail.
        let guard = unchanged::<Departure>(directory, id);
        Some(Self { id, departure: directory.get(id).ok()??, guard })
    }

    /// Returns the change that stores the record with its audit entries.
    pub(super) fn save(self, entries: Vec<String>) -> Change {
        let write = [self.guard, Change::put(self.id, &self.departure)];
        Change::All(write.into_iter().chain(entries.into_iter().map(Change::Audit)).collect())
    }

    pub(super) fn delete(self, entry: String) -> Change {
        Change::All(vec![self.guard, Change::remove::<Departure>(self.id), Change::Audit(entry)])
    }
}

fn unchanged<T: Document>(directory: &Directory, key: T::Key) -> Change {
    let key = key.encode();
    let value = directory.document(T::SPACE, &key).map(|text| text.to_string());
    Change::IfDocument { space: T::SPACE, key, value }
}

/// Returns the preconditions of a step: the account, its exemption and its policy are unchanged.
pub(super) fn preconditions(directory: &Directory, account: &Account) -> Vec<Change> {
    vec![
        Change::IfUnchanged { account: account.id, changed: account.changed },
        unchanged::<LeaverExemption>(directory, account.id),
        unchanged::<LeaverSteps>(directory, account.domain),
    ]
}

/// Applies changes in order. Up to [`BATCH_SIZE`] of them are atomic.
pub(super) async fn commit(
    context: &AdminContext,
    changes: Vec<Change>,
) -> Result<(), AccountError> {
    for batch in changes.chunks(BATCH_SIZE) {
        let change = Change::All(batch.to_vec());
        context.directory.change(context.caller.actor.clone(), change).await?;
    }
    Ok(())
}
