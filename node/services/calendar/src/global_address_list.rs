//! The global address list: a read-only address book whose cards are generated from the directory.

use std::{
    collections::{BTreeSet, HashMap},
    fmt::Write,
    sync::{Arc, OnceLock},
};

use posthouse_directory::{
    Account, AccountId, AccountKindView, AccountView, DirectoryUpdate, DomainId, PersonQuery,
    ResourceKind, key,
};
use posthouse_groupware::js::CardSearchText;
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use crate::{CalendarError, CalendarService};

/// The display name of the address book.
pub const ADDRESS_LIST_NAME: &str = "Company";

/// A card that is generated from a directory entry.
pub struct DirectoryCard {
    /// The account that the card describes.
    pub id: AccountId,
    /// The last segment of the card's path.
    pub name: String,
    /// The vCard data.
    pub text: String,
    /// The modification time, in seconds since the Unix epoch.
    pub modified: i64,
    pub search_text: CardSearchText,
}

impl DirectoryCard {
    /// Returns the ETag, which is a hash of the content.
    pub fn etag(&self) -> String {
        let hash = blake3::hash(self.text.as_bytes()).to_hex();
        format!("\"{}\"", hash.get(..32).unwrap_or_default())
    }
}

/// Escapes a vCard 3 text value (RFC 2426 §5).
fn escape_text(text: &str) -> String {
    let text = text.replace('\\', "\\\\").replace(';', "\\;").replace(',', "\\,");
    text.replace("\r\n", "\\n").replace(['\r', '\n'], "\\n")
}

fn build_card(view: &AccountView<'_>) -> DirectoryCard {
    let person = view.person();
    let display_name = if view.display_name.is_empty() { view.name } else { view.display_name };
    let id = view.id.0;
    let mut text =
        format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{id}\r\nFN:{}\r\n", escape_text(display_name));
    let name_parts = [person.surname, person.given_name].map(escape_text);
    let name_parts = if name_parts.iter().all(String::is_empty) {
        [escape_text(display_name), String::new()]
    } else {
        name_parts
    };
    let _ = write!(text, "N:{};{};;;\r\n", name_parts[0], name_parts[1]);
    let mut line = |name: &str, value: String| {
        if !value.replace(';', "").is_empty() {
            // Lines are folded at 75 octets, between characters (RFC 2426 §2.6).
            let mut width = name.len() + 1;
            let _ = write!(text, "{name}:");
            for ch in value.chars() {
                if width + ch.len_utf8() > 75 {
                    text.push_str("\r\n ");
                    width = 1;
                }
                text.push(ch);
                width += ch.len_utf8();
            }
            text.push_str("\r\n");
        }
    };
    for address in view.addresses() {
        line("EMAIL;TYPE=INTERNET,WORK", escape_text(address));
    }
    line("TEL;TYPE=WORK,VOICE", escape_text(person.phone));
    line("TEL;TYPE=CELL", escape_text(person.mobile));
    line("TEL;TYPE=WORK,FAX", escape_text(person.fax));
    line("TEL;TYPE=HOME", escape_text(person.home_phone));
    line("TITLE", escape_text(person.title));
    line("ORG", format!("{};{}", escape_text(person.company), escape_text(person.department)));
    line(
        "ADR;TYPE=WORK",
        match person.postal_address {
            "" => String::new(),
            address => format!(";;{};;;;", escape_text(address)),
        },
    );
    if matches!(view.kind, AccountKindView::Group(_)) {
        line("X-ADDRESSBOOKSERVER-KIND", "group".to_owned());
        for member in view.members() {
            line("X-ADDRESSBOOKSERVER-MEMBER", format!("urn:uuid:{}", member.0));
        }
    }
    text.push_str("END:VCARD\r\n");
    let modified = i64::try_from(view.changed.0 / 1000).unwrap_or(0);
    DirectoryCard {
        id: view.id,
        name: format!("{id}.vcf"),
        text,
        modified,
        search_text: build_search_text(view, display_name),
    }
}

fn build_search_text(view: &AccountView<'_>, display_name: &str) -> CardSearchText {
    let person = view.person();
    let kind = match &view.kind {
        AccountKindView::Group(_) => "group",
        AccountKindView::Resource(one) if one.kind == ResourceKind::Room => "location",
        AccountKindView::Resource(_) => "device",
        _ => "individual",
    };
    let members = view.members().map(|member| member.0.to_string()).collect();
    let fields = [
        vec![display_name, person.given_name, person.surname],
        view.addresses().collect(),
        vec![person.phone, person.mobile, person.fax, person.home_phone],
        vec![person.company, person.department, person.title],
        Vec::new(),
    ];
    CardSearchText::new(view.id.0.to_string(), kind, members, fields)
}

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
            hash.update(card.text.as_bytes());
        }
        let hash = hash.finalize().to_hex();
        let token = format!("urn:posthouse:company:{}", hash.get(..32).unwrap_or_default());
        let mut book = Self { cards, token, history: Vec::new(), order: OnceLock::new() };
        let Some(old) = old else { return book };
        if old.token != book.token {
            let is_new = |card: &&DirectoryCard| {
                old.card(&card.name).is_none_or(|old| old.text != card.text)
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
                    cards.push(build_card(&view));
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

    /// Returns the card of one account, if the viewer may see it.
    pub fn directory_card(&self, viewer: &Arc<Account>, id: AccountId) -> Option<DirectoryCard> {
        let (domain, mut found) = (self.visible_domain(viewer), None);
        let query = PersonQuery { account: Some(id), ..PersonQuery::default() };
        self.directory.search_people(&query, &mut |_, view| {
            found = domain.is_none_or(|domain| domain == view.domain).then(|| build_card(&view));
            false
        });
        found
    }
}
