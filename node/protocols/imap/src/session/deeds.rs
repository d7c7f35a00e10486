//! Records the actions of the members of a shared mailbox in that mailbox, where the other members
//! can read them.

use posthouse_mime::decode_words;
use posthouse_store::{Deed, FlagChange, Flags, Item, MailboxId, Parts, Structure};

use super::{Fail, Port, Session};
use crate::codec::Ranges;

/// A flag by which a client indicates an action that is recorded.
#[derive(Clone, Copy)]
enum Mark {
    Answered,
    Forwarded,
    Deleted,
}

impl Mark {
    const ALL: [(Self, &str); 3] =
        [(Self::Answered, "Answered"), (Self::Forwarded, "Forwarded"), (Self::Deleted, "Deleted")];

    fn is_in(self, flags: &Flags) -> bool {
        match self {
            Self::Answered => flags.system & Flags::ANSWERED != 0,
            Self::Deleted => flags.system & Flags::DELETED != 0,
            Self::Forwarded => {
                flags.keywords.iter().any(|one| one.eq_ignore_ascii_case("$Forwarded"))
            }
        }
    }
}

fn subject(item: &Item) -> String {
    let structure = item.structure.as_ref();
    let structure = structure.and_then(|bytes| postcard::from_bytes::<Structure>(bytes).ok());
    let subject = structure.and_then(|structure| structure.envelope.subject);
    subject.map_or_else(|| "(no subject)".to_owned(), |text| decode_words(&text).trim().to_owned())
}

fn deed(what: &str, items: &[&Item], count: u64) -> Deed {
    let subjects = items.iter().map(|item| subject(item)).collect();
    Deed { what: what.to_owned(), subjects, count, ..Deed::default() }
}

impl<P: Port> Session<P> {
    /// Returns the first few of these messages if the selected folder is in a shared mailbox, and
    /// nothing otherwise.
    async fn named_in_deeds(&mut self, uids: &Ranges) -> Result<Vec<Item>, Fail> {
        let (mailbox, _) = self.place()?;
        if uids.is_empty() || !self.is_shared_mailbox(mailbox) {
            return Ok(Vec::new());
        }
        let first = uids.iter().take(Deed::NAMED).collect();
        Ok(self.items(first, Parts { structure: true }, 0).await?.0)
    }

    /// Builds the entry to record after these messages have left the selected folder.
    pub(super) async fn deed_of_move(
        &mut self,
        uids: &Ranges,
        what: &str,
    ) -> Result<Option<Deed>, Fail> {
        let items = self.named_in_deeds(uids).await?;
        Ok((!items.is_empty()).then(|| deed(what, &items.iter().collect::<Vec<_>>(), uids.count())))
    }

    /// Builds the entries to record after these flags have been stored. Reading a message is not
    /// recorded.
    pub(super) async fn deeds_of_flags(
        &mut self,
        uids: &Ranges,
        change: FlagChange,
        flags: &Flags,
    ) -> Result<Vec<Deed>, Fail> {
        let mut marks = Mark::ALL.to_vec();
        marks.retain(|(mark, _)| change != FlagChange::Remove && mark.is_in(flags));
        if marks.is_empty() {
            return Ok(Vec::new());
        }
        let items = self.named_in_deeds(uids).await?;
        let others = uids.count().saturating_sub(Deed::NAMED as u64);
        let of_mark = |(mark, what): (Mark, &str)| {
            let new: Vec<&Item> = items.iter().filter(|item| !mark.is_in(&item.flags)).collect();
            let count = new.len() as u64 + others;
            (!items.is_empty() && count > 0).then(|| deed(what, &new, count))
        };
        Ok(marks.into_iter().filter_map(of_mark).collect())
    }

    /// Records an entry under the name of the authenticated user, if the mailbox is a shared
    /// mailbox.
    pub(super) async fn note(&self, mailbox: MailboxId, deed: Deed) {
        let directory = self.port.directory().filter(|_| self.is_shared_mailbox(mailbox));
        let Some((directory, person)) = directory.zip(self.person().ok()) else { return };
        let Some(account) = directory.account(person) else { return };
        let address = directory.address_of(&account).unwrap_or_default();
        self.port
            .note(mailbox, Deed { name: account.shown_name().to_owned(), address, ..deed })
            .await;
    }
}
