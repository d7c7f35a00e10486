//! Reads a directory with standard LDAP operations only.

use std::collections::{BTreeSet, HashSet};

use ldap3::Scope;
use posthouse_directory::{Person, SourceKind, SourceSpec};

use super::{
    disabled_group::{self, DisabledGroup},
    mapping,
};
use crate::{
    SourceError, Watermark,
    ad::LdapEntry,
    connect::code,
    connection::{LdapConnection, SearchParams},
    dn,
    entries::{
        KeySet, ListedEntry, MAX_ENTRIES, MAX_MEMBERS, MappedEntries, MemberName, PhotoCursor,
        Photos, SyncStart,
    },
    entry_access::{EntryAccess, FoundEntries},
    mapped::MappedEntry,
    options::{
        CLASSES, EffectiveOptions, EntryClass, Field, format_generalized_time, format_key,
        parse_generalized_time,
    },
    watermark::config_hash,
};

const PAGE_SIZE: i32 = 500;
const PHOTO_PAGE_SIZE: i32 = 50;
/// The maximum number of accounts named in one filter. If more accounts are new, all groups are
/// read again instead of searching by member.
const MAX_FILTER_TERMS: usize = 50;
/// How far an incremental query reaches back before the watermark. Timestamps have a resolution of
/// one second, and a replica may receive a change late.
const OVERLAP_MS: u64 = 300_000;
/// Simple paged results (RFC 2696).
const PAGED_RESULTS: &str = "1.2.840.113556.1.4.319";

/// A bound connection to an LDAP server, with the state of the current sync.
pub(crate) struct LdapReader {
    pub(crate) connection: LdapConnection,
    options: EffectiveOptions,
    user_filter: String,
    bases: Vec<String>,
    naming_context: Option<String>,
    attributes: Vec<String>,
    paged: bool,
    config_hash: u64,
    disabled_group: DisabledGroup,
    /// The newest modifyTimestamp seen, in milliseconds since the Unix epoch.
    newest: Option<u64>,
    /// Whether an entry without modifyTimestamp was seen.
    missing_timestamp: bool,
    /// The keys of the accounts that are already mapped.
    pub(crate) known_keys: KeySet,
    /// Whether the previous sync ended on another server.
    pub(crate) server_changed: bool,
}

impl LdapReader {
    /// Creates a reader, taking the default base and the supported controls from the root DSE.
    pub(crate) async fn open(
        connection: LdapConnection,
        spec: &SourceSpec,
        options: &EffectiveOptions,
    ) -> Result<Self, SourceError> {
        let mut reader = Self {
            connection,
            options: options.clone(),
            user_filter: spec.user_filter.trim().to_owned(),
            bases: options.bases().to_vec(),
            naming_context: None,
            attributes: requested_attributes(options),
            paged: false,
            config_hash: config_hash(spec, options),
            disabled_group: DisabledGroup::default(),
            newest: None,
            missing_timestamp: false,
            known_keys: KeySet::new(),
            server_changed: false,
        };
        let wanted = ["namingContexts", "defaultNamingContext", "supportedControl"];
        let root = reader.connection.read_entry("", &wanted).await?.unwrap_or_default();
        reader.paged = root.texts("supportedcontrol").any(|oid| oid.trim() == PAGED_RESULTS);
        reader.naming_context = default_base(&root);
        if reader.bases.is_empty() {
            reader.bases = match spec.base.trim() {
                "" => vec![reader.naming_context.clone().ok_or_else(|| {
                    reader.connection.invalid_response(
                        "its rootDSE lists no naming context; specify the search base",
                    )
                })?],
                base => vec![base.to_owned()],
            };
        }
        if spec.kind == SourceKind::OpenDirectory {
            reader.read_disabled_group(&root).await?;
        }
        Ok(reader)
    }

    /// Reads the group from the naming context of the search bases, which need not include it.
    async fn read_disabled_group(&mut self, root: &LdapEntry) -> Result<(), SourceError> {
        let has_base =
            |suffix: &&str| self.bases.iter().any(|base| dn::is_in_subtree(base, suffix));
        let suffix = root.texts("namingcontexts").find(has_base);
        let Some(suffix) = suffix.or(self.bases.first().map(String::as_str)) else { return Ok(()) };
        self.disabled_group = DisabledGroup::read(&mut self.connection, suffix).await?;
        self.config_hash = self.disabled_group.extend_hash(self.config_hash);
        self.attributes.push(disabled_group::GUID.to_owned());
        Ok(())
    }

    pub(crate) fn bases(&self) -> &[String] {
        &self.bases
    }

    /// Identifies the database by the server's name. Timestamps are compared only with those of the
    /// same server.
    fn database_id(&self) -> Vec<u8> {
        self.connection.controller.to_string().to_lowercase().into_bytes()
    }

    pub(crate) fn watermark(&self) -> Option<Vec<u8>> {
        let newest = self.newest.filter(|_| !self.missing_timestamp)?;
        Some(Watermark::new(self.database_id(), newest, self.config_hash).encode())
    }

    pub(crate) fn sync_start(&mut self, stored: Option<&[u8]>) -> SyncStart {
        let stored = stored.and_then(Watermark::decode);
        self.server_changed =
            stored.as_ref().is_some_and(|stored| stored.invocation != self.database_id());
        match stored {
            Some(stored)
                if stored.invocation == self.database_id()
                    && stored.config_hash == self.config_hash =>
            {
                self.newest = self.newest.max(Some(stored.usn));
                SyncStart::After(stored.usn)
            }
            _ => SyncStart::Full,
        }
    }

    pub(crate) async fn read_all(&mut self) -> Result<MappedEntries, SourceError> {
        self.search_accounts(|filter| filter.to_owned()).await
    }

    /// Reads the accounts that changed after `since`, including those in the overlap before it.
    pub(crate) async fn read_changed(&mut self, since: u64) -> Result<MappedEntries, SourceError> {
        self.search_accounts(|filter| changed_since(filter, since)).await
    }

    /// Reads the groups that list any of these members.
    pub(crate) async fn read_groups_of(
        &mut self,
        members: &[MemberName],
    ) -> Result<MappedEntries, SourceError> {
        let narrow = match members.len() > MAX_FILTER_TERMS {
            true => String::new(),
            false => self.membership_filter(members),
        };
        let mut entries = MappedEntries::default();
        let mut seen = HashSet::new();
        self.search_class(
            EntryClass::Groups,
            &|filter| format!("(&{filter}{narrow})"),
            &mut seen,
            &mut entries,
        )
        .await?;
        Ok(entries)
    }

    fn membership_filter(&self, members: &[MemberName]) -> String {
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
                key_spellings(&member.key).iter().for_each(|text| add(Field::MembersByKey, text));
            }
        }
        format!("(|{any})")
    }

    async fn search_accounts(
        &mut self,
        narrow: impl Fn(&str) -> String + Sync,
    ) -> Result<MappedEntries, SourceError> {
        let mut entries = MappedEntries::default();
        let mut seen = HashSet::new();
        for row in CLASSES {
            self.search_class(row.class, &narrow, &mut seen, &mut entries).await?;
        }
        Ok(entries)
    }

    fn class_filter(&self, class: EntryClass) -> Option<String> {
        let filter = self.options.filter(class)?;
        Some(match class {
            EntryClass::Users if !self.user_filter.is_empty() => {
                format!("(&{filter}{})", self.user_filter)
            }
            _ => filter.to_owned(),
        })
    }

    async fn search_class(
        &mut self,
        class: EntryClass,
        narrow: &(dyn Fn(&str) -> String + Sync),
        seen: &mut HashSet<String>,
        entries: &mut MappedEntries,
    ) -> Result<(), SourceError> {
        self.search_class_in(Scope::Subtree, class, narrow, seen, entries).await
    }

    /// Reads the entries of one class. An entry belongs to the first class whose filter matches it.
    async fn search_class_in(
        &mut self,
        config_hash: Scope,
        class: EntryClass,
        narrow: &(dyn Fn(&str) -> String + Sync),
        seen: &mut HashSet<String>,
        entries: &mut MappedEntries,
    ) -> Result<(), SourceError> {
        let Some(filter) = self.class_filter(class) else { return Ok(()) };
        let filter = narrow(&filter);
        let attributes = self.attributes.clone();
        let attributes: Vec<_> = attributes.iter().map(String::as_str).collect();
        for base in self.bases.clone() {
            let search = SearchParams {
                base: &base,
                scope: config_hash,
                filter: &filter,
                attributes: &attributes,
                controls: &[],
            };
            let (mut too_large, options) = (None, self.options.clone());
            let (mut newest, mut missing_timestamp) = (self.newest, self.missing_timestamp);
            let (known, disabled) = (&self.known_keys, &self.disabled_group);
            let page = if self.paged { PAGE_SIZE } else { 0 };
            self.connection
                .search(search, page, |entry| {
                    if seen.len() >= MAX_ENTRIES {
                        too_large = Some(format!("{MAX_ENTRIES} entries"));
                        return;
                    }
                    if is_compat_entry(&entry, &options, known) {
                        return;
                    }
                    match parse_generalized_time(entry.text("modifytimestamp")) {
                        Some(time) => newest = newest.max(Some(time)),
                        None => missing_timestamp = true,
                    }
                    if !seen.insert(entry.dn.to_lowercase()) {
                        return;
                    }
                    too_large = too_large.take().or_else(|| too_many_members(&entry, &options));
                    let mapped = mapping::map_entry(&entry, class, &options, known);
                    entries.push(mapped.map(|mapped| disabled.complete(&entry, mapped)));
                })
                .await?;
            (self.newest, self.missing_timestamp) = (newest, missing_timestamp);
            if let Some(what) = too_large {
                return Err(SourceError::TooLarge(what));
            }
        }
        Ok(())
    }

    /// Visits the key and DN of every account.
    pub(crate) async fn list_keys(
        &mut self,
        visit: &mut (dyn FnMut(ListedEntry) + Send),
    ) -> Result<(), SourceError> {
        let filter = or_filter(CLASSES.iter().filter_map(|row| self.class_filter(row.class)));
        for base in self.bases.clone() {
            self.search_keys(&base, &filter, visit).await?;
        }
        Ok(())
    }

    async fn search_keys(
        &mut self,
        base: &str,
        filter: &str,
        visit: &mut (dyn FnMut(ListedEntry) + Send),
    ) -> Result<(), SourceError> {
        let (config_hash, attributes) = (Scope::Subtree, &self.options.attributes(Field::Key));
        let search = SearchParams { base, scope: config_hash, filter, attributes, controls: &[] };
        let page = if self.paged { PAGE_SIZE } else { 0 };
        let (options, known) = (&self.options, &self.known_keys);
        let mut found = |entry: LdapEntry| {
            if let Some(key) = mapping::entry_key(&entry, options, known) {
                visit(ListedEntry { key, dn: entry.dn });
            }
        };
        self.connection.search(search, page, &mut found).await
    }

    /// Reads the given accounts by DN, because few servers index the key attributes.
    pub(crate) async fn read_accounts(
        &mut self,
        wanted: &[ListedEntry],
    ) -> Result<MappedEntries, SourceError> {
        let bases = std::mem::take(&mut self.bases);
        let mut entries = MappedEntries::default();
        let mut read = Ok(());
        for one in wanted {
            read = self.read_by_dn(&one.dn, &mut entries).await;
            if read.is_err() {
                break;
            }
        }
        self.bases = bases;
        read.map(|()| entries)
    }

    async fn read_by_dn(
        &mut self,
        dn: &str,
        entries: &mut MappedEntries,
    ) -> Result<(), SourceError> {
        let mut seen = HashSet::new();
        for row in CLASSES {
            self.bases = vec![dn.to_owned()];
            let narrow = |filter: &str| filter.to_owned();
            match self.search_class_in(Scope::Base, row.class, &narrow, &mut seen, entries).await {
                Ok(()) if seen.is_empty() => {}
                // The entry may have just been renamed or deleted. The next key listing detects
                // that.
                Ok(()) | Err(SourceError::NoSuchBase(_)) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    pub(crate) async fn read_photos_of(
        &mut self,
        wanted: &[ListedEntry],
    ) -> Result<Photos, SourceError> {
        let options = self.options.clone();
        let names = options.attributes(Field::Photo);
        let mut photos = Photos::new();
        for one in wanted.iter().filter(|_| !names.is_empty()) {
            match self.connection.read_entry(&one.dn, &names).await {
                Ok(entry) => {
                    let photo = entry.as_ref().and_then(|entry| first_photo(entry, &names));
                    photos.extend(photo.map(|photo| (one.key.clone(), photo)));
                }
                Err(SourceError::NoSuchBase(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(photos)
    }

    /// Returns those of `keys` that exist in the directory.
    pub(crate) async fn look_up(&mut self, keys: &[&[u8]]) -> Result<FoundEntries, SourceError> {
        let options = self.options.clone();
        let attributes = options.attributes(Field::Key);
        let mut bases: Vec<String> = self.naming_context.iter().cloned().collect();
        let outside = |base: &&String| {
            !bases.iter().any(|naming_context| dn::is_in_subtree(base, naming_context))
        };
        let others: Vec<String> = self.bases.iter().filter(outside).cloned().collect();
        bases.extend(others);
        let requested = self.attributes.clone();
        let requested: Vec<&str> = requested.iter().map(String::as_str).collect();
        let mut existing = FoundEntries::new();
        self.known_keys.extend(keys.iter().map(|key| key.to_vec()));
        for chunk in keys.chunks(MAX_FILTER_TERMS) {
            let texts = chunk.iter().flat_map(|key| key_spellings(key));
            let named = |text: String| {
                let one = |name: &&str| format!("({name}={})", ldap3::ldap_escape(text.as_str()));
                attributes.iter().map(one).collect::<String>()
            };
            let filter = or_filter(texts.map(named));
            for base in &bases {
                let (scope, filter, attributes) = (Scope::Subtree, &*filter, &*requested);
                let search = SearchParams { base, scope, filter, attributes, controls: &[] };
                let add = |entry: LdapEntry| {
                    let key = mapping::entry_key(&entry, &options, &self.known_keys);
                    let mut access = EntryAccess::new(&entry, &options);
                    self.disabled_group.apply(&entry, &mut access.is_disabled, &mut access.changed);
                    existing.extend(key.map(|key| (key, access)));
                };
                let page = if self.paged { PAGE_SIZE } else { 0 };
                self.connection.search(search, page, add).await?;
            }
        }
        Ok(existing)
    }

    /// Reads the next page of photos, one search base after another.
    pub(crate) async fn next_photo_page(
        &mut self,
        since: Option<u64>,
        cursor: &mut PhotoCursor,
    ) -> Result<Photos, SourceError> {
        let options = self.options.clone();
        let names = options.attributes(Field::Photo);
        let Some(base) = self.bases.get(cursor.search_index).cloned().filter(|_| !names.is_empty())
        else {
            cursor.finished = true;
            return Ok(Photos::new());
        };
        let people = or_filter(
            [EntryClass::Users, EntryClass::Contacts]
                .into_iter()
                .filter_map(|c| self.class_filter(c)),
        );
        let have = or_filter(names.iter().map(|name| format!("({name}=*)")));
        let mut filter = format!("(&{have}{people})");
        if let Some(since) = since {
            filter = changed_since(&filter, since);
        }
        let mut attributes = options.attributes(Field::Key);
        attributes.extend(&names);
        let search = SearchParams {
            base: &base,
            scope: Scope::Subtree,
            filter: &filter,
            attributes: &attributes,
            controls: &[],
        };
        let mut photos = Photos::new();
        let page = if self.paged { PHOTO_PAGE_SIZE } else { 0 };
        let cookie = std::mem::take(&mut cursor.cookie);
        let known = &self.known_keys;
        cursor.cookie = self
            .connection
            .search_page(&search, page, cookie, &mut |entry: LdapEntry| {
                if let (Some(key), Some(photo)) =
                    (mapping::entry_key(&entry, &options, known), first_photo(&entry, &names))
                {
                    photos.push((key, photo));
                }
            })
            .await?;
        if cursor.cookie.is_empty() {
            cursor.search_index += 1;
            cursor.finished = cursor.search_index >= self.bases.len();
        }
        Ok(photos)
    }

    /// Finds the first entry with this login name, address, name or DN, and its class. Previews use
    /// this method.
    pub(crate) async fn find(
        &mut self,
        name: &str,
    ) -> Result<Option<(LdapEntry, EntryClass)>, SourceError> {
        let attributes = self.attributes.clone();
        let attributes: Vec<_> = attributes.iter().map(String::as_str).collect();
        let is_dn = self.bases.iter().any(|base| crate::dn::is_in_subtree(name, base));
        let named = {
            let fields = [Field::Login, Field::GroupName, Field::Addresses, Field::Key];
            let names: BTreeSet<_> =
                fields.iter().flat_map(|f| self.options.attributes(*f)).collect();
            or_filter(names.iter().map(|field| format!("({field}={})", ldap3::ldap_escape(name))))
        };
        for row in CLASSES {
            let Some(filter) = self.class_filter(row.class) else { continue };
            let (bases, config_hash, filter) = match is_dn {
                true => (vec![name.to_owned()], Scope::Base, filter),
                false => (self.bases.clone(), Scope::Subtree, format!("(&{named}{filter})")),
            };
            for base in bases {
                let search = SearchParams {
                    base: &base,
                    scope: config_hash,
                    filter: &filter,
                    attributes: &attributes,
                    controls: &[],
                };
                let mut found = None;
                let page = if self.paged { PAGE_SIZE } else { 0 };
                match self
                    .connection
                    .search(search, page, |entry| _ = found.get_or_insert(entry))
                    .await
                {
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

    pub(crate) fn map_entry(
        &self,
        entry: &LdapEntry,
        class: EntryClass,
    ) -> Result<MappedEntry, crate::mapped::MappingError> {
        let mapped = mapping::map_entry(entry, class, &self.options, &self.known_keys)?;
        Ok(self.disabled_group.complete(entry, mapped))
    }
}

/// Returns whether the entry is one of the keyless duplicates that FreeIPA can publish below
/// `cn=compat` for legacy clients.
fn is_compat_entry(entry: &LdapEntry, options: &EffectiveOptions, known: &KeySet) -> bool {
    let dn = entry.dn.to_lowercase();
    dn.contains(",cn=compat,") && mapping::entry_key(entry, options, known).is_none()
}

/// Returns the entry's first photo that is within the size limit.
fn first_photo(entry: &LdapEntry, names: &[&str]) -> Option<Vec<u8>> {
    let fits = |photo: &&[u8]| !photo.is_empty() && photo.len() <= Person::MAX_PHOTO;
    let found = names.iter().find_map(|name| entry.bytes(&name.to_ascii_lowercase()).filter(fits));
    found.map(<[u8]>::to_vec)
}

/// Returns the spellings in which a directory may store a key.
fn key_spellings(key: &[u8]) -> Vec<String> {
    let text = format_key(SourceKind::Ldap, key);
    // Open Directory stores keys in upper case and compares them case-sensitively.
    vec![text.to_uppercase(), text]
}

fn too_many_members(entry: &LdapEntry, options: &EffectiveOptions) -> Option<String> {
    let fields = [Field::MembersByKey, Field::MembersByLogin, Field::MembersByName];
    let count = |name: &str| entry.attributes.get(&name.to_ascii_lowercase()).map_or(0, Vec::len);
    let many =
        |field: &Field| options.attributes(*field).into_iter().any(|n| count(n) > MAX_MEMBERS);
    fields.iter().any(many).then(|| format!("{MAX_MEMBERS} members of {}", entry.dn))
}

fn or_filter(filters: impl Iterator<Item = String>) -> String {
    format!("(|{})", filters.collect::<String>())
}

fn changed_since(filter: &str, since: u64) -> String {
    let since = format_generalized_time(since.saturating_sub(OVERLAP_MS));
    format!("(&(modifyTimestamp>={since}){filter})")
}

/// Returns the default naming context, else the first one that names a domain, else the first one.
fn default_base(root: &LdapEntry) -> Option<String> {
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

fn requested_attributes(options: &EffectiveOptions) -> Vec<String> {
    let operational = ["modifyTimestamp", "pwdChangedTime"].map(str::to_owned);
    operational.into_iter().chain(options.requested_attributes()).collect()
}
