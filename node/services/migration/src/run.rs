//! One run for one user. A run may be cancelled at any point, and the next run resumes from there.

use std::{collections::HashSet, sync::Arc, time::Duration};

use posthouse_cluster::env::Clock;
use posthouse_import::{Source, Trouble};
use posthouse_store::FolderUse;

use crate::{
    Job,
    here::{Fault, Here, wrong},
    ledger::{Book, Hash, Ledger, Note},
    mail, objects,
    pace::Pace,
    patient::Patient,
    tally::Tally,
};

/// Up to this many items may all disappear from the source and still be treated as deleted on
/// purpose.
pub(crate) const FEW: usize = 10;

/// The parameters and resources of a run.
pub(crate) struct Run {
    pub here: Here,
    pub book: Book,
    pub job: Job,
    /// Whether changes, moves and deletions in the source are also applied locally.
    pub follows: bool,
    /// No further run will start automatically.
    pub is_last: bool,
    /// Maximum message size, in bytes.
    pub max_message: u64,
    /// The unit of the retry delays.
    pub unit: Duration,
    pub pace: Arc<Pace>,
    pub clock: Arc<dyn Clock>,
    pub tally: Tally,
}

/// A source that has been opened for one user.
pub(crate) struct Opened {
    /// The hash of the source's address and the user's name on it.
    pub id: Hash,
    pub address: String,
    pub is_server: bool,
    pub source: Result<Box<dyn Source>, Trouble>,
}

/// The part of a run that handles one source.
pub(crate) struct Visit<'a> {
    pub run: &'a Run,
    pub origin: Hash,
    pub is_server: bool,
    /// The other sources of the migration. Ledger records that belong to none of them came from
    /// this source under an earlier name.
    pub others: HashSet<Hash>,
    /// Whether all folders were listed.
    pub is_whole: bool,
}

impl Visit<'_> {
    /// Returns the key under which the ledger records a source folder.
    pub(crate) fn shelf(&self, folder: &posthouse_import::Folder) -> Hash {
        let kind = [u8::from(folder.role.is_mail())];
        crate::ledger::hash(
            &[self.origin.as_bytes().as_slice(), &kind, folder.key.as_bytes()].concat(),
        )
    }

    /// Returns whether so much is missing from the source that an accident is more likely than
    /// deliberate deletion. If so, a remark is added to the report.
    pub(crate) fn is_too_much(&self, gone: usize, of: usize, what: &str) -> bool {
        let is_too_much = (gone > 100 && gone * 2 > of) || (gone > FEW && gone == of);
        if is_too_much {
            let why = "they are gone there, but stay here: so many are not deleted by a move";
            self.run.tally.remark("", &format!("{gone} of {of} {what}"), why);
        }
        is_too_much
    }
}

impl Run {
    /// Imports from each source. A failing source does not prevent the others from being read, and
    /// the first error is returned.
    pub(crate) async fn go(&self, origins: Vec<Opened>) -> Result<(), Fault> {
        let mut ledger = self.book.open().await?;
        let folders = self.here.folders().await?;
        let Some(inbox) = folders.iter().find(|it| it.purpose == FolderUse::Inbox) else {
            return wrong();
        };
        if ledger.inbox != Some(inbox.id.0) {
            ledger.note(Note::Mailbox(inbox.id.0));
        }
        mail::recover(self, &mut ledger).await?;
        let all: HashSet<Hash> = origins.iter().map(|origin| origin.id).collect();
        let mut failure = None;
        for Opened { id, address, is_server, source } in origins {
            let others = all.iter().copied().filter(|other| *other != id).collect();
            let visit = Visit { run: self, origin: id, is_server, others, is_whole: true };
            let visited = match source {
                Ok(source) => visit.go(Patient::new(source, self.unit), &mut ledger).await,
                Err(trouble) => Err(trouble.into()),
            };
            if let Err(fault @ Fault::Interrupted(_)) = visited {
                return Err(fault);
            }
            ledger.write().await?;
            if let Err(fault) = visited {
                self.tally.missing("", &address, &fault.to_string());
                failure.get_or_insert(fault);
            }
        }
        let mut report = self.tally.report.lock().clone();
        report.job = self.job;
        self.book.put_report(&report).await?;
        failure.map_or(Ok(()), Err)
    }
}

impl Visit<'_> {
    async fn go(mut self, mut source: Patient, ledger: &mut Ledger) -> Result<(), Fault> {
        let mut listing = source.folders().await?;
        self.run.tally.problems("", &listing.problems);
        self.is_whole = listing.problems.is_empty();
        listing.found.sort_by(|a, b| (&a.path, &a.key).cmp(&(&b.path, &b.key)));
        let (of_mail, others): (Vec<_>, Vec<_>) =
            listing.found.into_iter().partition(|folder| folder.role.is_mail());
        mail::bring(&self, &mut source, ledger, &of_mail).await?;
        objects::bring(&self, &mut source, ledger, &others).await?;
        source.close().await;
        Ok(())
    }
}
