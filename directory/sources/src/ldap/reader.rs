//! Reads a directory with standard LDAP operations only.

use std::collections::{BTreeSet, HashSet};

use ldap3::Scope;
use posthouse_directory::{Person, SourceKind, SourceSpec};

use super::codec;
use crate::{
    SourceError, Watermark,
    ad::Entry,
    connect::code,
    dn,
    link::{Link, Search},
    mapped::MappedEntry,
    options::{CLASSES, Class, Field, Options, generalized_time, key_text, to_generalized_time},
    reader::{Cursor, Entries, Keys, Listed, MAX_ENTRIES, MAX_MEMBERS, MemberName, Photos, Start},
    watermark::scope_of,
};

const PAGE: i32 = 500;
const PHOTO_PAGE: i32 = 50;
/// The maximum number of accounts named in one filter. If more accounts are new, all groups are
/// read again instead of searching by member.
const MAX_LOOKED_FOR: usize = 50;
/// How far an incremental query reaches back before the watermark. Timestamps have a resolution of
/// one second, and a replica may receive a change late.
const OVERLAP: u64 = 300_000;
/// Simple paged results (RFC 2696).
const PAGED_RESULTS: &str = "1.2.840.113556.1.4.319";

/// A bound connection to an LDAP server, with the state of the current sync.
pub(crate) struct Reader {
    pub(crate) link: Link,
    options: Options,
    user_filter: String,
    bases: Vec<String>,
    context: Option<String>,
    attributes: Vec<String>,
    paged: bool,
    scope: u64,
    /// The newest modifyTimestamp seen, in milliseconds since the Unix epoch.
    newest: Option<u64>,
    /// Whether an entry without modifyTimestamp was seen.
    untimed: bool,
    /// The keys of the accounts that are already mapped.
    pub(crate) known_by: Keys,
    /// Whether the previous sync ended on another server.
    pub(crate) has_changed: bool,
}

impl Reader {
    /// Creates a reader, taking the default base and the supported controls from the root DSE.
    pub(crate) async fn open(
        link: Link,
        spec: &SourceSpec,
        options: &Options,
    ) -> Result<Self, SourceError> {
        let mut reader = Self {
            link,
            options: options.clone(),
            user_filter: spec.user_filter.trim().to_owned(),
            bases: options.bases().to_vec(),
            context: None,
            attributes: requested(options),
            paged: false,
            scope: scope_of(spec, options),
            newest: None,
            untimed: false,
            known_by: Keys::new(),
            has_changed: false,
        };
        let wanted = ["namingContexts", "defaultNamingContext", "supportedControl"];
        let root = reader.link.one("", &wanted).await?.unwrap_or_default();
        reader.paged = root.texts("supportedcontrol").any(|oid| oid.trim() == PAGED_RESULTS);
        reader.context = default_base(&root);
        if reader.bases.is_empty() {
            reader.bases = match spec.base.trim() {
                "" => vec![reader.context.clone().ok_or_else(|| {
                    reader.link.garbled("its rootDSE names no naming context: enter the base")
                })?],
                base => vec![base.to_owned()],
            };
        }
        Ok(reader)
    }

    pub(crate) fn bases(&self) -> &[String] {
        &self.bases
    }

    /// Identifies the database by the server's name. Timestamps are compared only with those of the
    /// same server.
    fn database(&self) -> Vec<u8> {
        self.link.controller.to_string().to_lowercase().into_bytes()
    }

    pub(crate) fn watermark(&self) -> Option<Vec<u8>> {
        let newest = self.newest.filter(|_| !self.untimed)?;
        Some(Watermark::new(self.database(), newest, self.scope).encode())
    }

    pub(crate) fn start(&mut self, stored: Option<&[u8]>) -> Start {
        let stored = stored.and_then(Watermark::decode);
        self.has_changed =
            stored.as_ref().is_some_and(|stored| stored.invocation != self.database());
        match stored {
            Some(stored) if stored.invocation == self.database() && stored.scope == self.scope => {
                self.newest = self.newest.max(Some(stored.usn));
                Start::After(stored.usn)
            }
            _ => Start::Anew,
        }
    }

    pub(crate) async fn all(&mut self) -> Result<Entries, SourceError> {
        self.accounts(|filter| filter.to_owned()).await
    }

    /// Reads the accounts that changed after `since`, including those in the overlap before it.
    pub(crate) async fn changed(&mut self, since: u64) -> Result<Entries, SourceError> {
        self.accounts(|filter| changed_since(filter, since)).await
    }

    /// Reads the groups that list any of these members.
    pub(crate) async fn groups_of(
        &mut self,
        members: &[MemberName],
    ) -> Result<Entries, SourceError> {
        let narrow = match members.len() > MAX_LOOKED_FOR {
            true => String::new(),
            false => self.lists_one_of(members),
        };
        let mut entries = Entries::default();
        let mut seen = HashSet::new();
        self.class(
            Class::Groups,
            &|filter| format!("(&{filter}{narrow})"),
            &mut seen,
            &mut entries,
        )
        .await?;
        Ok(entries)
    }

    fn lists_one_of(&self, members: &[MemberName]) -> String {
        let mut any = String::new();
        let mut add = |field: Field, value: &str| {
            for name in self.options.attributes(field) {
                any += &format!("({name}={})", ldap3::ldap_escape(value));
            }
        };
        for member in members {
            add(Field::MembersByName, &member.dn);
            if !member.login.is_empty() {
                add(Field::MembersByLogin, &member.login);
            }
            if member.key.len() == 16 {
                key_texts(&member.key).iter().for_each(|text| add(Field::MembersByKey, text));
            }
        }
        format!("(|{any})")
    }

    async fn accounts(
        &mut self,
        narrow: impl Fn(&str) -> String + Sync,
    ) -> Result<Entries, SourceError> {
        let mut entries = Entries::default();
        let mut seen = HashSet::new();
        for row in CLASSES {
            self.class(row.class, &narrow, &mut seen, &mut entries).await?;
        }
        Ok(entries)
    }

    fn filter(&self, class: Class) -> Option<String> {
        let filter = self.options.filter(class)?;
        Some(match class {
            Class::Users if !self.user_filter.is_empty() => {
                format!("(&{filter}{})", self.user_filter)
            }
            _ => filter.to_owned(),
        })
    }

    async fn class(
        &mut self,
        class: Class,
        narrow: &(dyn Fn(&str) -> String + Sync),
        seen: &mut HashSet<String>,
        entries: &mut Entries,
    ) -> Result<(), SourceError> {
        self.class_in(Scope::Subtree, class, narrow, seen, entries).await
    }

    /// Reads the entries of one class. An entry belongs to the first class whose filter matches it.
    async fn class_in(
        &mut self,
        scope: Scope,
        class: Class,
        narrow: &(dyn Fn(&str) -> String + Sync),
        seen: &mut HashSet<String>,
        entries: &mut Entries,
    ) -> Result<(), SourceError> {
        let Some(filter) = self.filter(class) else { return Ok(()) };
        let filter = narrow(&filter);
        let attributes = self.attributes.clone();
        let attributes: Vec<_> = attributes.iter().map(String::as_str).collect();
        for base in self.bases.clone() {
            let search = Search {
                base: &base,
                scope,
                filter: &filter,
                attributes: &attributes,
                controls: &[],
            };
            let (mut too_large, options) = (None, self.options.clone());
            let (mut newest, mut untimed) = (self.newest, self.untimed);
            let known = &self.known_by;
            let page = if self.paged { PAGE } else { 0 };
            self.link
                .search(search, page, |entry| {
                    if seen.len() >= MAX_ENTRIES {
                        too_large = Some(format!("{MAX_ENTRIES} entries"));
                        return;
                    }
                    if is_copy(&entry, &options, known) {
                        return;
                    }
                    match generalized_time(entry.text("modifytimestamp")) {
                        Some(time) => newest = newest.max(Some(time)),
                        None => untimed = true,
                    }
                    if !seen.insert(entry.dn.to_lowercase()) {
                        return;
                    }
                    too_large = too_large.take().or_else(|| too_many_members(&entry, &options));
                    entries.take(codec::map(&entry, class, &options, known));
                })
                .await?;
            (self.newest, self.untimed) = (newest, untimed);
            if let Some(what) = too_large {
                return Err(SourceError::TooLarge(what));
            }
        }
        Ok(())
    }

    /// Visits the key and DN of every account.
    pub(crate) async fn list(
        &mut self,
        visit: &mut (dyn FnMut(Listed) + Send),
    ) -> Result<(), SourceError> {
        let filter = any(CLASSES.iter().filter_map(|row| self.filter(row.class)));
        for base in self.bases.clone() {
            self.find_keys(&base, &filter, visit).await?;
        }
        Ok(())
    }

    async fn find_keys(
        &mut self,
        base: &str,
        filter: &str,
        visit: &mut (dyn FnMut(Listed) + Send),
    ) -> Result<(), SourceError> {
        let (scope, attributes) = (Scope::Subtree, &self.options.attributes(Field::Key));
        let search = Search { base, scope, filter, attributes, controls: &[] };
        let page = if self.paged { PAGE } else { 0 };
        let (options, known) = (&self.options, &self.known_by);
        let mut found = |entry: Entry| {
            if let Some(key) = codec::key(&entry, options, known) {
                visit(Listed { key, dn: entry.dn });
            }
        };
        self.link.search(search, page, &mut found).await
    }

    /// Reads the given accounts by DN, because few servers index the key attributes.
    pub(crate) async fn some(&mut self, wanted: &[Listed]) -> Result<Entries, SourceError> {
        let bases = std::mem::take(&mut self.bases);
        let mut entries = Entries::default();
        let mut read = Ok(());
        for one in wanted {
            read = self.one(&one.dn, &mut entries).await;
            if read.is_err() {
                break;
            }
        }
        self.bases = bases;
        read.map(|()| entries)
    }

    async fn one(&mut self, dn: &str, entries: &mut Entries) -> Result<(), SourceError> {
        let mut seen = HashSet::new();
        for row in CLASSES {
            self.bases = vec![dn.to_owned()];
            let narrow = |filter: &str| filter.to_owned();
            match self.class_in(Scope::Base, row.class, &narrow, &mut seen, entries).await {
                Ok(()) if seen.is_empty() => {}
                // The entry may have just been renamed or deleted. The next key listing detects
                // that.
                Ok(()) | Err(SourceError::NoSuchBase(_)) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    pub(crate) async fn photos_of(&mut self, wanted: &[Listed]) -> Result<Photos, SourceError> {
        let options = self.options.clone();
        let names = options.attributes(Field::Photo);
        let mut photos = Photos::new();
        for one in wanted.iter().filter(|_| !names.is_empty()) {
            match self.link.one(&one.dn, &names).await {
                Ok(entry) => {
                    let photo = entry.as_ref().and_then(|entry| photo(entry, &names));
                    photos.extend(photo.map(|photo| (one.key.clone(), photo)));
                }
                Err(SourceError::NoSuchBase(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(photos)
    }

    /// Returns those of `keys` that exist in the directory.
    pub(crate) async fn known(&mut self, keys: &[&[u8]]) -> Result<HashSet<Vec<u8>>, SourceError> {
        let options = self.options.clone();
        let attributes = options.attributes(Field::Key);
        let mut bases: Vec<String> = self.context.iter().cloned().collect();
        let outside = |base: &&String| !bases.iter().any(|context| dn::is_below(base, context));
        let others: Vec<String> = self.bases.iter().filter(outside).cloned().collect();
        bases.extend(others);
        let mut known = HashSet::new();
        self.known_by = keys.iter().map(|key| key.to_vec()).collect();
        for some in keys.chunks(MAX_LOOKED_FOR) {
            let texts = some.iter().flat_map(|key| key_texts(key));
            let named = |text: String| {
                let one = |name: &&str| format!("({name}={})", ldap3::ldap_escape(text.as_str()));
                attributes.iter().map(one).collect::<String>()
            };
            let filter = any(texts.map(named));
            for base in &bases {
                let mut add = |found: Listed| _ = known.insert(found.key);
                self.find_keys(base, &filter, &mut add).await?;
            }
        }
        Ok(known)
    }

    /// Reads the next page of photos, one search base after another.
    pub(crate) async fn photos(
        &mut self,
        since: Option<u64>,
        cursor: &mut Cursor,
    ) -> Result<Photos, SourceError> {
        let options = self.options.clone();
        let names = options.attributes(Field::Photo);
        let Some(base) = self.bases.get(cursor.at).cloned().filter(|_| !names.is_empty()) else {
            cursor.finished = true;
            return Ok(Photos::new());
        };
        let people =
            any([Class::Users, Class::Contacts].into_iter().filter_map(|c| self.filter(c)));
        let have = any(names.iter().map(|name| format!("({name}=*)")));
        let mut filter = format!("(&{have}{people})");
        if let Some(since) = since {
            filter = changed_since(&filter, since);
        }
        let mut attributes = options.attributes(Field::Key);
        attributes.extend(&names);
        let search = Search {
            base: &base,
            scope: Scope::Subtree,
            filter: &filter,
            attributes: &attributes,
            controls: &[],
        };
        let mut photos = Photos::new();
        let page = if self.paged { PHOTO_PAGE } else { 0 };
        let cookie = std::mem::take(&mut cursor.cookie);
        let known = &self.known_by;
        cursor.cookie = self
            .link
            .page(&search, page, cookie, &mut |entry: Entry| {
                if let (Some(key), Some(photo)) =
                    (codec::key(&entry, &options, known), photo(&entry, &names))
                {
                    photos.push((key, photo));
                }
            })
            .await?;
        if cursor.cookie.is_empty() {
            cursor.at += 1;
            cursor.finished = cursor.at >= self.bases.len();
        }
        Ok(photos)
    }

    /// Finds the first entry with this login name, address, name or DN, and its class. Previews use
    /// this method.
    pub(crate) async fn find(&mut self, name: &str) -> Result<Option<(Entry, Class)>, SourceError> {
        let attributes = self.attributes.clone();
        let attributes: Vec<_> = attributes.iter().map(String::as_str).collect();
        let is_dn = self.bases.iter().any(|base| crate::dn::is_below(name, base));
        let named = {
            let fields = [Field::Login, Field::GroupName, Field::Addresses, Field::Key];
            let names: BTreeSet<_> =
                fields.iter().flat_map(|f| self.options.attributes(*f)).collect();
            any(names.iter().map(|field| format!("({field}={})", ldap3::ldap_escape(name))))
        };
        for row in CLASSES {
            let Some(filter) = self.filter(row.class) else { continue };
            let (bases, scope, filter) = match is_dn {
                true => (vec![name.to_owned()], Scope::Base, filter),
                false => (self.bases.clone(), Scope::Subtree, format!("(&{named}{filter})")),
            };
            for base in bases {
                let search = Search {
                    base: &base,
                    scope,
                    filter: &filter,
                    attributes: &attributes,
                    controls: &[],
                };
                let mut found = None;
                let page = if self.paged { PAGE } else { 0 };
                match self.link.search(search, page, |entry| _ = found.get_or_insert(entry)).await {
                    Ok(()) => {}
                    Err(SourceError::NoSuchBase(_)) if is_dn => {}
                    Err(SourceError::Refused { code: code::INVALID_DN_SYNTAX, .. }) if is_dn => {}
                    Err(error) => return Err(error),
                }
                if let Some(entry) = found {
                    return Ok(Some((entry, row.class)));
                }
            }
        }
        Ok(None)
    }

    pub(crate) fn map(
        &self,
        entry: &Entry,
        class: Class,
    ) -> Result<MappedEntry, crate::mapped::Skipped> {
        codec::map(entry, class, &self.options, &self.known_by)
    }
}

/// Returns whether the entry is one of the keyless duplicates that FreeIPA can publish below
/// `cn=compat` for legacy clients.
fn is_copy(entry: &Entry, options: &Options, known: &Keys) -> bool {
    let dn = entry.dn.to_lowercase();
    dn.contains(",cn=compat,") && codec::key(entry, options, known).is_none()
}

/// Returns the entry's first photo that is within the size limit.
fn photo(entry: &Entry, names: &[&str]) -> Option<Vec<u8>> {
    let fits = |photo: &&[u8]| !photo.is_empty() && photo.len() <= Person::MAX_PHOTO;
    let found = names.iter().find_map(|name| entry.bytes(&name.to_ascii_lowercase()).filter(fits));
    found.map(<[u8]>::to_vec)
}

/// Returns the spellings in which a directory may store a key.
fn key_texts(key: &[u8]) -> Vec<String> {
    let text = key_text(SourceKind::Ldap, key);
    // Open Directory stores keys in upper case and compares them case-sensitively.
    vec![text.to_uppercase(), text]
}

fn too_many_members(entry: &Entry, options: &Options) -> Option<String> {
    let fields = [Field::MembersByKey, Field::MembersByLogin, Field::MembersByName];
    let count = |name: &str| entry.attributes.get(&name.to_ascii_lowercase()).map_or(0, Vec::len);
    let many =
        |field: &Field| options.attributes(*field).into_iter().any(|n| count(n) > MAX_MEMBERS);
    fields.iter().any(many).then(|| format!("{MAX_MEMBERS} members of {}", entry.dn))
}

fn any(filters: impl Iterator<Item = String>) -> String {
    format!("(|{})", filters.collect::<String>())
}

fn changed_since(filter: &str, since: u64) -> String {
    let since = to_generalized_time(since.saturating_sub(OVERLAP));
    format!("(&(modifyTimestamp>={since}){filter})")
}

/// Returns the default naming context, else the first one that names a domain, else the first one.
fn default_base(root: &Entry) -> Option<String> {
    let default = root.text("defaultnamingcontext");
    if !default.is_empty() {
        return Some(default.to_owned());
    }
    let contexts: Vec<_> =
        root.texts("namingcontexts").map(str::trim).filter(|name| !name.is_empty()).collect();
    let domain =
        |name: &&&str| name.get(..3).is_some_and(|start| start.eq_ignore_ascii_case("dc="));
    contexts.iter().find(domain).or(contexts.first()).map(|name| (*name).to_owned())
}

fn requested(options: &Options) -> Vec<String> {
    std::iter::once("modifyTimestamp".to_owned()).chain(options.requested()).collect()
}
