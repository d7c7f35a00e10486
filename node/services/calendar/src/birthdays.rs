//! The birthday calendar: a managed calendar with the dates in its owner's contacts.

use std::sync::Arc;

use posthouse_directory::AccountId;
use posthouse_groupware::{
    Card,
    birthdays::{self, EventTitles},
};
use posthouse_store::{
    FolderId, FolderUse, MailboxId, ModSeq, Object, ObjectFolder, ObjectSelector, Property, Refusal,
};

use crate::{CalendarError, CalendarService, CollectionView, FolderActor, ManagedKind, NewFolder};

/// The fixed slug permits one birthday calendar in a mailbox. One that was transferred from a
/// leaver has another slug and is not updated, because its shares are not the new owner's choice.
const SLUG: &str = "contact-birthdays";

#[derive(Debug, thiserror::Error)]
pub enum BirthdayCalendarError {
    #[error("The birthday calendar is already turned on.")]
    Exists,
    #[error(transparent)]
    Calendar(#[from] CalendarError),
}

/// A birthday calendar and the address books from which it is filled, as they were at one time.
pub struct BirthdaySources {
    calendar: CollectionView,
    address_books: Vec<CollectionView>,
}

impl BirthdaySources {
    pub fn has_address_book(&self, folder: FolderId) -> bool {
        self.address_books.iter().any(|book| book.folder.id == folder)
    }

    /// Returns whether both have the same calendar and the same contacts.
    pub fn is_same(&self, other: &Self) -> bool {
        self.calendar.folder.id == other.calendar.folder.id && self.versions().eq(other.versions())
    }

    fn versions(&self) -> impl Iterator<Item = (FolderId, ModSeq)> {
        self.address_books.iter().map(|book| (book.folder.id, book.folder.modseq))
    }
}

impl CalendarService {
    /// Turns the birthday calendar on. It starts empty, and deleting it turns it off.
    pub async fn add_birthday_calendar(
        &self,
        actor: &FolderActor,
        owner: AccountId,
        properties: Vec<Property>,
    ) -> Result<ObjectFolder, BirthdayCalendarError> {
        let managed = NewFolder::managed(ManagedKind::Birthdays, properties);
        match self.add_folder(actor, owner, NewFolder { slug: SLUG.to_owned(), ..managed }).await {
            Err(CalendarError::Refused(Refusal::FolderExists)) => {
                Err(BirthdayCalendarError::Exists)
            }
            created => Ok(created?),
        }
    }

    /// Returns `None` if the owner has no birthday calendar.
    pub async fn birthday_sources(
        &self,
        owner: AccountId,
    ) -> Result<Option<BirthdaySources>, CalendarError> {
        let all = match self.folders(MailboxId(owner.0), None).await {
            Err(CalendarError::Refused(Refusal::NoSuchMailbox(_))) => return Ok(None),
            found => found?,
        };
        let view = |folder: &ObjectFolder| CollectionView::for_owner(owner, folder, &all);
        let calendar = all
            .iter()
            .find(|one| one.slug == SLUG && ManagedKind::of(one) == Some(ManagedKind::Birthdays));
        let books = all.iter().filter(|one| one.purpose == FolderUse::Contacts);
        Ok(calendar.map(|calendar| BirthdaySources {
            calendar: view(calendar),
            address_books: books.map(view).collect(),
        }))
    }

    /// Makes a birthday calendar agree with the contacts.
    pub async fn update_birthdays(
        self: &Arc<Self>,
        sources: &BirthdaySources,
        titles: &EventTitles,
    ) -> Result<(), CalendarError> {
        let mut events = Vec::new();
        for book in &sources.address_books {
            let titles = titles.clone();
            let add = move |service: &Self, events: &mut Vec<Vec<u8>>, object: Object| {
                if let Ok(card) = Card::parse(object.content.as_deref().unwrap_or_default()) {
                    events.extend(birthdays::events(&card, &titles, service.now()));
                }
                Ok::<_, CalendarError>(())
            };
            events = self.fold_objects(book, (ObjectSelector::All, true), events, add).await?;
        }
        self.set_managed_events(&sources.calendar, events).await.map(drop)
    }
}
