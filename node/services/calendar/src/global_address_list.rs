//! The global address list: a read-only address book whose cards are generated from the directory.

mod card;

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, OnceLock},
};

use posthouse_directory::{Account, AccountId, DirectoryUpdate, DomainId, PersonQuery, key};
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

pub use self::card::DirectoryCard;
use crate::{CalendarError, CalendarService};

/// The display name of the address book.
pub const ADDRESS_LIST_NAME: &str = "Company";

/// The maximum number of earlier sync tokens from which a client can synchronise incrementally.
const MAX_HISTORY: usize = 64;

/// The global address list of one domain, or of all domains.
pub struct GlobalAddressList {
    /// The cards, sorted by resource name.
    pub cards: Vec<DirectoryCard>,
    /// The sync token. It is a hash of the cards, so it is the same on every node.
    pub token: String,
    /// Earlier sync tokens, most recent first, each with the names that changed between it and the
    /// next state.
    history: Vec<(String, Arc<[String]>)>,
    order: OnceLock<Vec<usize>>,
}

impl GlobalAddressList {
    fn new(mut cards: Vec<DirectoryCard>, old: Option<&Self>) -> Self {
        cards.sort_by(|a, b| a.name.cmp(&b.name));
        let mut hash = blake3::Hasher::new();
        for card in &cards {
            card.add_to_hash(&mut hash);
        }
        let hash = hash.finalize().to_hex();
        let token = format!("urn:posthouse:company:{}", hash.get(..32).unwrap_or_default());
        let mut book = Self { cards, token, history: Vec::new(), order: OnceLock::new() };
        let Some(old) = old else { return book };
        if old.token != book.token {
            let is_new = |card: &&DirectoryCard| {
                old.card(&card.name).is_none_or(|old| !old.has_same_content(card))
            };
            let removed = old.cards.iter().filter(|card| book.card(&card.name).is_none());
            let names =
                book.cards.iter().filter(is_new).chain(removed).map(|card| card.name.clone());
            book.history = vec![(old.token.clone(), names.collect())];
        }
        // The history is dropped once it has more changes than there are cards, because a full sync
        // is then cheaper.
        let mut budget = book.cards.len() + MAX_HISTORY;
        book.history.extend(old.history.iter().take(MAX_HISTORY - 1).cloned());
        book.history.retain(|(_, names)| {
            budget = budget.saturating_sub(names.len());
            budget > 0
        });
        book
    }

    /// Returns the cards sorted by display name.
    pub fn sorted_cards(&self) -> impl Iterator<Item = &DirectoryCard> {
        let order = self.order.get_or_init(|| {
            let mut order: Vec<usize> = (0..self.cards.len()).collect();
            order.sort_by_key(|at| self.cards.get(*at).map(|card| card.search_text.sort_key()));
            order
        });
        order.iter().filter_map(|at| self.cards.get(*at))
    }

    /// Returns the card with this resource name.
    pub fn card(&self, name: &str) -> Option<&DirectoryCard> {
        self.cards.get(self.cards.binary_search_by(|one| one.name.as_str().cmp(name)).ok()?)
    }

    /// Returns the names of the cards that were added, changed or removed since `token`, or `None`
    /// if this node does not know the token.
    pub fn changes_since(&self, token: &str) -> Option<BTreeSet<&str>> {
        let steps = match token == self.token {
            true => 0,
            false => self.history.iter().position(|(known, _)| known == token)? + 1,
        };
        let names = self.history.iter().take(steps).flat_map(|(_, names)| names.iter());
        Some(names.map(String::as_str).collect())
    }
}

/// A cache of generated address lists, which directory changes invalidate.
#[derive(Default)]
pub(crate) struct AddressListCache(
    tokio::sync::Mutex<CachedAddressLists>,
    parking_lot::Mutex<HashMap<Option<DomainId>, String>>,
);

#[derive(Default)]
struct CachedAddressLists {
    updates: Option<Receiver<DirectoryUpdate>>,
    /// The address lists, each with whether it is still current.
    books: HashMap<Option<DomainId>, (Arc<GlobalAddressList>, bool)>,
}

impl CalendarService {
    /// Returns the domain to which the viewer's address list is restricted, if any.
    pub fn visible_domain(&self, viewer: &Arc<Account>) -> Option<DomainId> {
        let own_only = self.directory.flag(key::LDAP_OWN_DOMAIN_ONLY);
        own_only.then_some(viewer.domain)
    }

    /// Returns the sync token that the viewer's address list had when it was last built, without
    /// rebuilding it.
    pub fn cached_address_list_token(&self, viewer: &Arc<Account>) -> String {
        self.state
            .address_lists
            .1
            .lock()
            .get(&self.visible_domain(viewer))
            .cloned()
            .unwrap_or_default()
    }

    /// Returns the viewer's address list. One request builds it while concurrent requests wait.
    pub async fn address_list(
        self: &Arc<Self>,
        viewer: &Arc<Account>,
    ) -> Result<Arc<GlobalAddressList>, CalendarError> {
        let mut cached = self.state.address_lists.0.lock().await;
        let CachedAddressLists { updates, books } = &mut *cached;
        let updates = updates.get_or_insert_with(|| self.directory.updates());
        loop {
            match updates.try_recv() {
                Ok(DirectoryUpdate::Account(_) | DirectoryUpdate::Configuration)
                | Err(TryRecvError::Lagged(_)) => {
                    books.values_mut().for_each(|(_, is_current)| *is_current = false);
                }
                Ok(_) => {}
                Err(_) => break,
            }
        }
        let domain = self.visible_domain(viewer);
        let old = match books.get(&domain) {
            Some((book, true)) => return Ok(book.clone()),
            other => other.map(|(book, _)| book.clone()),
        };
        let build = move |service: &Self| {
            let mut cards = Vec::new();
            service.directory.search_people(&PersonQuery::default(), &mut |_, view| {
                if domain.is_none_or(|domain| domain == view.domain) {
                    cards.push(DirectoryCard::new(&service.directory, &view, domain));
                }
                true
            });
            Ok::<_, CalendarError>(Arc::new(GlobalAddressList::new(cards, old.as_deref())))
        };
        let book = self.compute(false, build).await?;
        self.state.address_lists.1.lock().insert(domain, book.token.clone());
        books.insert(domain, (book.clone(), true));
        Ok(book)
    }

    /// Reads the S/MIME certificates of a card's account; see [`DirectoryCard::text_with`].
    pub async fn certificates(&self, account: AccountId) -> Result<Vec<Vec<u8>>, CalendarError> {
        let certificates = self.directory.certificates(account).await;
        certificates.map_err(|error| CalendarError::Transient(error.to_string()))
    }

    /// Returns the card of one account, if the viewer may see it.
    pub fn directory_card(&self, viewer: &Arc<Account>, id: AccountId) -> Option<DirectoryCard> {
        let (domain, mut found) = (self.visible_domain(viewer), None);
        let query = PersonQuery { account: Some(id), ..PersonQuery::default() };
        self.directory.search_people(&query, &mut |_, view| {
            found = domain
                .is_none_or(|domain| domain == view.domain)
                .then(|| DirectoryCard::new(&self.directory, &view, domain));
            false
        });
        found
    }
}
