//! Finds people in the global address list and in the user's contacts.

use std::collections::HashSet;

use posthouse_calendar::CollectionView;
use posthouse_directory::{AccountEntry, AccountId, AccountKindView, AccountView};
use posthouse_exchange::contact::{Contact, Field};
use posthouse_groupware::js::{CardField, SearchTerms};
use posthouse_mime::fold_case;
use posthouse_store::{FolderId, FolderUse, MailboxId, ObjectId, ObjectSelector};

use crate::{ItemError, ItemSession, Result};

/// The maximum number of matching contacts that are read in one address book.
const MAX_CONTACTS: usize = 100;

pub struct Recipient {
    pub name: String,
    pub address: String,
    pub source: Source,
}

pub enum Source {
    Directory(AccountEntry),
    /// One of the user's contacts, with its photo if photos are requested.
    Contact {
        folder: FolderId,
        id: ObjectId,
        photo: Option<Vec<u8>>,
    },
}

impl From<AccountEntry> for Recipient {
    fn from(entry: AccountEntry) -> Self {
        let view = entry.view();
        let (name, address) = (display_name(&view).to_owned(), view.primary_address().to_owned());
        Self { name, address, source: Source::Directory(entry) }
    }
}

/// Returns an account's photo. The caller must check that the user may [see](visible_entry) it.
pub async fn photo(session: &ItemSession, account: AccountId) -> Result<Option<Vec<u8>>> {
    let photo = session.service.directory.photo(account).await;
    photo.map_err(|error| ItemError::Unavailable(error.to_string()))
}

/// Returns an account's S/MIME certificates. The caller must check that the user may see it.
pub async fn certificates(session: &ItemSession, account: AccountId) -> Result<Vec<Vec<u8>>> {
    let certificates = session.service.directory.certificates(account).await;
    certificates.map_err(|error| ItemError::Unavailable(error.to_string()))
}

/// Returns the manager of an account, if the user's address list has that entry.
pub fn manager(session: &ItemSession, account: AccountId) -> Option<AccountEntry> {
    let within = session.service.calendar.visible_domain(session.account());
    session.service.directory.manager(account, within)
}

/// Why people are looked up.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Lookup {
    /// To address a message. A client uses a single result without asking, so telephone numbers
    /// do not count.
    Recipient,
    /// To show them to the user, who may also search by telephone number.
    Search,
}

impl Lookup {
    pub fn terms(self, session: &ItemSession, query: &str) -> SearchTerms {
        match self {
            Self::Recipient => SearchTerms::new(query),
            Self::Search => {
                SearchTerms::with_numbers(query, session.service.directory.default_country())
            }
        }
    }
}

pub fn display_name<'a>(account: &AccountView<'a>) -> &'a str {
    if account.display_name.is_empty() { account.name } else { account.display_name }
}

/// Returns the entries of the user's address list whose name contains the words of the query or
/// that have an address that begins with it, sorted by name.
pub async fn matching_entries(
    session: &ItemSession,
    query: &str,
    lookup: Lookup,
) -> Result<Vec<AccountEntry>> {
    let list = session.service.calendar.address_list(session.account()).await?;
    let (terms, prefix) = (lookup.terms(session, query), fold_case(query));
    let found = list.sorted_cards().filter_map(|card| {
        let by_name = card.search_text.matches(Some(CardField::Name), &terms)
            || card.search_text.has_number(&terms);
        if !by_name && !card.search_text.matches(Some(CardField::Email), &terms) {
            return None;
        }
        let entry = session.service.directory.entry(card.id)?;
        let by_address = || entry.view().addresses().any(|one| fold_case(one).starts_with(&prefix));
        (by_name || by_address()).then_some(entry)
    });
    Ok(found.collect())
}

/// Returns an account's entry if it is the user's own or in the user's address list.
pub fn visible_entry(session: &ItemSession, account: AccountId) -> Option<AccountEntry> {
    let (service, user) = (&session.service, session.account());
    let within = service.calendar.visible_domain(user);
    service.directory.entry(account).filter(|entry| {
        let view = entry.view();
        let is_listed = view.is_in_address_book() && within.is_none_or(|one| one == view.domain);
        account == user.id || is_listed
    })
}

/// Returns the [visible](visible_entry) entry of the account that has an address.
pub fn entry_with_address(session: &ItemSession, address: &str) -> Option<AccountEntry> {
    visible_entry(session, session.service.directory.address_owner(address)?.id)
}

/// Resolves a name or the start of an address in the global address list and the user's contacts.
pub async fn resolve(
    session: &ItemSession,
    query: &str,
    wants_photos: bool,
) -> Result<Vec<Recipient>> {
    if query.is_empty() {
        return Ok(Vec::new());
    }
    if let Some(entry) = entry_with_address(session, query) {
        return Ok(vec![entry.into()]);
    }
    let entries = matching_entries(session, query, Lookup::Recipient).await?;
    let mut found: Vec<Recipient> = entries.into_iter().map(Into::into).collect();
    let (calendar, user) = (&session.service.calendar, session.account().id);
    let folders = calendar.folders(MailboxId(user.0), None).await?;
    for folder in &folders {
        if folder.purpose == FolderUse::Contacts {
            let view = CollectionView::for_owner(user, folder, &folders);
            found.extend(contacts(session, &view, query, wants_photos).await?);
        }
    }
    Ok(narrow(found, query))
}

/// Returns the contacts and contact groups whose name or address contains the words of the query,
/// sorted by name.
pub async fn matching_contacts(
    session: &ItemSession,
    view: &CollectionView,
    query: &str,
    lookup: Lookup,
) -> Result<Vec<ObjectId>> {
    let (index, terms) =
        (session.service.calendar.card_index(view).await?, lookup.terms(session, query));
    let matching = index.iter().filter(|(_, card)| {
        [CardField::Name, CardField::Email].iter().any(|one| card.matches(Some(*one), &terms))
            || card.has_number(&terms)
    });
    Ok(matching.map(|(id, _)| *id).collect())
}

/// Returns the matching addresses among the first [`MAX_CONTACTS`] matching contacts.
pub async fn contacts(
    session: &ItemSession,
    view: &CollectionView,
    query: &str,
    wants_photos: bool,
) -> Result<Vec<Recipient>> {
    let (calendar, terms) = (&session.service.calendar, SearchTerms::new(query));
    let mut ids = matching_contacts(session, view, query, Lookup::Recipient).await?;
    ids.truncate(MAX_CONTACTS);
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let (which, folder) = ((ObjectSelector::Ids(ids), true), view.folder.id);
    let found = calendar.fold_objects(view, which, Vec::new(), move |_, found, object| {
        let contact =
            Contact::read(object.content.as_deref().unwrap_or_default()).unwrap_or_default();
        let name = contact.get(Field::FileAs);
        let addresses = (0..3).map(|at| contact.get(Field::Email(at)));
        found.extend(addresses.filter(|address| terms.matches([name, *address])).map(|address| {
            let photo = contact.picture.clone().filter(|_| wants_photos);
            let source = Source::Contact { folder, id: object.row.id, photo };
            Recipient { name: name.to_owned(), address: address.to_owned(), source }
        }));
        Ok::<_, ItemError>(())
    });
    found.await
}

/// Removes repeated addresses. A recipient that has exactly the requested address is the only one.
pub fn narrow(mut found: Vec<Recipient>, query: &str) -> Vec<Recipient> {
    let (mut seen, query) = (HashSet::new(), fold_case(query));
    found.retain(|one| !one.address.is_empty() && seen.insert(fold_case(&one.address)));
    if seen.contains(&query) {
        found.retain(|one| fold_case(&one.address) == query);
    }
    found
}

/// Returns the accounts whose calendars make up the free/busy times of an entry. For a group these
/// are its direct members that the user can see.
pub fn calendar_owners(session: &ItemSession, entry: &AccountEntry) -> Vec<AccountId> {
    let view = entry.view();
    let accounts =
        view.members().filter_map(|member| visible_entry(session, member)).chain([entry.clone()]);
    let has_calendar = |one: &AccountEntry| {
        matches!(one.view().kind, AccountKindView::User(_) | AccountKindView::Resource(_))
    };
    accounts.filter(has_calendar).map(|one| one.id()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_address_is_not_ambiguous() {
        let addresses = |query| {
            let all = ["jo@x.test", "JO@x.test", "", "jo@x.test.org"].map(|address| Recipient {
                name: "Jo".into(),
                address: address.into(),
                source: Source::Contact { folder: FolderId(1), id: ObjectId(1), photo: None },
            });
            narrow(all.into(), query).into_iter().map(|one| one.address).collect::<Vec<_>>()
        };
        assert_eq!(addresses("jo"), ["jo@x.test", "jo@x.test.org"]);
        assert_eq!(addresses("Jo@X.test"), ["jo@x.test"]);
    }
}
