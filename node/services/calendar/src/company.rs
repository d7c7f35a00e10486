//! The global address list: a read-only address book whose cards are generated from the directory.

use std::{
    collections::{BTreeSet, HashMap},
    fmt::Write,
    sync::{Arc, OnceLock},
};

use posthouse_directory::{
    Account, AccountId, AccountView, DomainId, KindView, PersonQuery, ResourceKind, Update, key,
};
use posthouse_groupware::js::Words;
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use crate::{Fault, Planner};

/// The display name of the address book.
pub const COMPANY: &str = "Company";

/// A card that is generated from a directory entry.
pub struct CompanyCard {
    /// The account that the card describes.
    pub id: AccountId,
    /// The last segment of the card's path.
    pub name: String,
    /// The vCard data.
    pub text: String,
    /// The modification time, in seconds since the Unix epoch.
    pub changed: i64,
    pub words: Words,
}

impl CompanyCard {
    /// Returns the ETag, which is a hash of the content.
    pub fn tag(&self) -> String {
        let hash = blake3::hash(self.text.as_bytes()).to_hex();
        format!("\"{}\"", hash.get(..32).unwrap_or_default())
    }
}

/// Escapes a vCard 3 text value (RFC 2426 §5).
fn escaped(text: &str) -> String {
    let text = text.replace('\\', "\\\\").replace(';', "\\;").replace(',', "\\,");
    text.replace("\r\n", "\\n").replace(['\r', '\n'], "\\n")
}

fn card(view: &AccountView<'_>) -> CompanyCard {
    let person = view.person();
    let shown = if view.display_name.is_empty() { view.name } else { view.display_name };
    let id = view.id.0;
    let mut text = format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{id}\r\nFN:{}\r\n", escaped(shown));
    let named = [person.surname, person.given_name].map(escaped);
    let named =
        if named.iter().all(String::is_empty) { [escaped(shown), String::new()] } else { named };
    let _ = write!(text, "N:{};{};;;\r\n", named[0], named[1]);
    let mut line = |name: &str, value: String| {
        if !value.replace(';', "").is_empty() {
            // Lines are folded at 75 octets, between characters (RFC 2426 §2.6).
            let mut width = name.len() + 1;
            let _ = write!(text, "{name}:");
            for letter in value.chars() {
                if width + letter.len_utf8() > 75 {
                    text.push_str("\r\n ");
                    width = 1;
                }
                text.push(letter);
                width += letter.len_utf8();
            }
            text.push_str("\r\n");
        }
    };
    for address in view.addresses() {
        line("EMAIL;TYPE=INTERNET,WORK", escaped(address));
    }
    line("TEL;TYPE=WORK,VOICE", escaped(person.phone));
    line("TEL;TYPE=CELL", escaped(person.mobile));
    line("TEL;TYPE=WORK,FAX", escaped(person.fax));
    line("TEL;TYPE=HOME", escaped(person.home_phone));
    line("TITLE", escaped(person.title));
    line("ORG", format!("{};{}", escaped(person.company), escaped(person.department)));
    line(
        "ADR;TYPE=WORK",
        match person.postal_address {
            "" => String::new(),
            address => format!(";;{};;;;", escaped(address)),
        },
    );
    if matches!(view.kind, KindView::Group(_)) {
        line("X-ADDRESSBOOKSERVER-KIND", "group".to_owned());
        for member in view.members() {
            line("X-ADDRESSBOOKSERVER-MEMBER", format!("urn:uuid:{}", member.0));
        }
    }
    text.push_str("END:VCARD\r\n");
    let changed = i64::try_from(view.changed.0 / 1000).unwrap_or(0);
    CompanyCard { id: view.id, name: format!("{id}.vcf"), text, changed, words: words(view, shown) }
}

fn words(view: &AccountView<'_>, shown: &str) -> Words {
    let person = view.person();
    let kind = match &view.kind {
        KindView::Group(_) => "group",
        KindView::Resource(one) if one.kind == ResourceKind::Room => "location",
        KindView::Resource(_) => "device",
        _ => "individual",
    };
    let members = view.members().map(|member| member.0.to_string()).collect();
    let fields = [
        vec![shown, person.given_name, person.surname],
        view.addresses().collect(),
        vec![person.phone, person.mobile, person.fax, person.home_phone],
        vec![person.company, person.department, person.title],
        Vec::new(),
    ];
    Words::new(view.id.0.to_string(), kind, members, fields)
}

/// The maximum number of earlier sync tokens from which a client can synchronise incrementally.
const STATES: usize = 64;

/// The global address list of one domain, or of all domains.
pub struct Book {
    /// The cards, sorted by resource name.
    pub cards: Vec<CompanyCard>,
    /// The sync token. It is a hash of the cards, so it is the same on every node.
    pub token: String,
    /// Earlier sync tokens, most recent first, each with the names that changed between it and the
    /// next state.
    before: Vec<(String, Arc<[String]>)>,
    order: OnceLock<Vec<usize>>,
}

impl Book {
    fn new(mut cards: Vec<CompanyCard>, old: Option<&Self>) -> Self {
        cards.sort_by(|a, b| a.name.cmp(&b.name));
        let mut hash = blake3::Hasher::new();
        for card in &cards {
            hash.update(card.text.as_bytes());
        }
        let hash = hash.finalize().to_hex();
        let token = format!("urn:posthouse:company:{}", hash.get(..32).unwrap_or_default());
        let mut book = Self { cards, token, before: Vec::new(), order: OnceLock::new() };
        let Some(old) = old else { return book };
        if old.token != book.token {
            let is_new =
                |card: &&CompanyCard| old.card(&card.name).is_none_or(|old| old.text != card.text);
            let gone = old.cards.iter().filter(|card| book.card(&card.name).is_none());
            let names = book.cards.iter().filter(is_new).chain(gone).map(|card| card.name.clone());
            book.before = vec![(old.token.clone(), names.collect())];
        }
        // The history is dropped once it has more changes than there are cards, because a full sync
        // is then cheaper.
        let mut room = book.cards.len() + STATES;
        book.before.extend(old.before.iter().take(STATES - 1).cloned());
        book.before.retain(|(_, names)| {
            room = room.saturating_sub(names.len());
            room > 0
        });
        book
    }

    /// Returns the cards sorted by display name.
    pub fn in_order(&self) -> impl Iterator<Item = &CompanyCard> {
        let order = self.order.get_or_init(|| {
            let mut order: Vec<usize> = (0..self.cards.len()).collect();
            order.sort_by_key(|at| self.cards.get(*at).map(|card| card.words.shown()));
            order
        });
        order.iter().filter_map(|at| self.cards.get(*at))
    }

    /// Returns the card with this resource name.
    pub fn card(&self, name: &str) -> Option<&CompanyCard> {
        self.cards.get(self.cards.binary_search_by(|one| one.name.as_str().cmp(name)).ok()?)
    }

    /// Returns the names of the cards that were added, changed or removed since `token`, or `None`
    /// if this node does not know the token.
    pub fn since(&self, token: &str) -> Option<BTreeSet<&str>> {
        let steps = match token == self.token {
            true => 0,
            false => self.before.iter().position(|(known, _)| known == token)? + 1,
        };
        let names = self.before.iter().take(steps).flat_map(|(_, names)| names.iter());
        Some(names.map(String::as_str).collect())
    }
}

/// A cache of generated address lists, which directory changes invalidate.
#[derive(Default)]
pub(crate) struct Books(
    tokio::sync::Mutex<Made>,
    parking_lot::Mutex<HashMap<Option<DomainId>, String>>,
);

#[derive(Default)]
struct Made {
    updates: Option<Receiver<Update>>,
    /// The address lists, each with whether it is still current.
    books: HashMap<Option<DomainId>, (Arc<Book>, bool)>,
}

impl Planner {
    /// Returns the domain to which the viewer's address list is restricted, if any.
    pub fn only_domain(&self, viewer: &Arc<Account>) -> Option<DomainId> {
        let own_only = self.directory.flag(key::LDAP_OWN_DOMAIN_ONLY);
        own_only.then_some(viewer.domain)
    }

    /// Returns the sync token that the viewer's address list had when it was last built, without
    /// rebuilding it.
    pub fn last_company(&self, viewer: &Arc<Account>) -> String {
        self.memory.books.1.lock().get(&self.only_domain(viewer)).cloned().unwrap_or_default()
    }

    /// Returns the viewer's address list. One request builds it while concurrent requests wait.
    pub async fn company(self: &Arc<Self>, viewer: &Arc<Account>) -> Result<Arc<Book>, Fault> {
        let mut made = self.memory.books.0.lock().await;
        let Made { updates, books } = &mut *made;
        let updates = updates.get_or_insert_with(|| self.directory.updates());
        loop {
            match updates.try_recv() {
                Ok(Update::Account(_) | Update::Configuration) | Err(TryRecvError::Lagged(_)) => {
                    books.values_mut().for_each(|(_, holds)| *holds = false);
                }
                Ok(_) => {}
                Err(_) => break,
            }
        }
        let only = self.only_domain(viewer);
        let old = match books.get(&only) {
            Some((book, true)) => return Ok(book.clone()),
            other => other.map(|(book, _)| book.clone()),
        };
        let make = move |context: &Self| {
            let mut cards = Vec::new();
            context.directory.people(&PersonQuery::default(), &mut |_, view| {
                if only.is_none_or(|only| only == view.domain) {
                    cards.push(card(&view));
                }
                true
            });
            Ok::<_, Fault>(Arc::new(Book::new(cards, old.as_deref())))
        };
        let book = self.work(false, make).await?;
        self.memory.books.1.lock().insert(only, book.token.clone());
        books.insert(only, (book.clone(), true));
        Ok(book)
    }

    /// Returns the card of one account, if the viewer may see it.
    pub fn colleague(&self, viewer: &Arc<Account>, id: AccountId) -> Option<CompanyCard> {
        let (only, mut found) = (self.only_domain(viewer), None);
        let query = PersonQuery { account: Some(id), ..PersonQuery::default() };
        self.directory.people(&query, &mut |_, view| {
            found = only.is_none_or(|only| only == view.domain).then(|| card(&view));
            false
        });
        found
    }
}
