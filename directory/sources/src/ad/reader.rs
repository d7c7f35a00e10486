//! Reads Active Directory with paged searches, ranged retrieval of members and tombstones. Every
//! method returns either a complete result or an error.

use std::collections::HashSet;

use ldap3::Scope;
use posthouse_directory::{Person, SourceSpec};

use super::{
    self as ad, Entry,
    dirsync::{self, Delta},
};
use crate::{
    SourceError, Watermark,
    link::{Link, Search},
    mail_facts::EXCHANGE,
    mapped::{MappedEntry, Skipped},
    options::Options,
    reader::{Cursor, Entries, Listed, MAX_ENTRIES, MAX_MEMBERS, Photos, Start},
    watermark::scope_of,
};

const PAGE: i32 = 500;
/// The page size when only keys are requested, which is the server's limit (MaxPageSize).
const KEYS_PAGE: i32 = 1_000;
const PHOTO_PAGE: i32 = 50;
/// The maximum number of accounts named in one filter. If more accounts are new, all groups are
/// read again instead of searching by member.
const MAX_LOOKED_FOR: usize = 50;

/// A bound connection to a domain controller, with the state of the current sync.
pub(crate) struct Reader {
    pub(crate) link: Link,
    facts: Facts,
    options: Options,
    filter: String,
    scope: u64,
    /// The changes that DirSync reported for this sync, or `None` if update sequence numbers are
    /// used.
    delta: Option<Delta>,
    /// Whether the previous sync ended on this database and the database has not been rolled back
    /// since.
    pub(crate) goes_on: bool,
    /// Whether the previous sync ended on another domain controller.
    pub(crate) has_changed: bool,
}

/// Information that a domain controller reports about itself.
#[derive(Clone, Debug, Default)]
struct Facts {
    /// The search base.
    base: String,
    /// The NetBIOS name of the domain.
    netbios: String,
    /// The server's position at the start of this sync.
    watermark: Option<Watermark>,
    naming_context: String,
}

impl Reader {
    /// Creates a reader and queries the domain controller's identity.
    pub(crate) async fn open(
        link: Link,
        spec: &SourceSpec,
        options: &Options,
    ) -> Result<Self, SourceError> {
        let filter = ad::accounts_filter(&spec.user_filter)?;
        let scope = scope_of(spec, options);
        let options = options.clone();
        let mut reader = Self {
            link,
            facts: Facts::default(),
            options,
            filter,
            scope,
            delta: None,
            goes_on: false,
            has_changed: false,
        };
        reader.facts = reader.ask_facts(spec).await?;
        Ok(reader)
    }

    pub(crate) fn base(&self) -> &str {
        &self.facts.base
    }

    pub(crate) fn netbios(&self) -> &str {
        &self.facts.netbios
    }

    /// Returns the watermark to store once the whole sync has been written.
    pub(crate) fn watermark(&self) -> Option<Vec<u8>> {
        self.facts.watermark.as_ref().map(Watermark::encode)
    }

    pub(super) fn naming_context(&self) -> &str {
        &self.facts.naming_context
    }

    pub(super) fn filter(&self) -> &str {
        &self.filter
    }

    /// Determines where the sync resumes from the stored watermark. It uses DirSync if the bind
    /// account may, and update sequence numbers otherwise.
    pub(crate) async fn start(&mut self, stored: Option<&[u8]>) -> Result<Start, SourceError> {
        let stored = stored.and_then(Watermark::decode);
        let (by_number, put_back) = self.by_number(stored.as_ref());
        self.goes_on = by_number != Start::Anew;
        let now = self.facts.watermark.as_ref();
        self.has_changed =
            stored.as_ref().zip(now).is_some_and(|(last, now)| last.invocation != now.invocation);
        let Some(now) = self.facts.watermark.as_ref() else { return Ok(by_number) };
        let fits = |stored: &&Watermark| stored.scope == now.scope && stored.family == now.family;
        let known = stored.as_ref().filter(fits).map(|stored| stored.cookie.clone());
        let cookie = known.unwrap_or_default();
        if matches!(by_number, Start::Unchanged(_)) && !cookie.is_empty() {
            self.go_on(cookie);
            return Ok(by_number);
        }
        if !cookie.is_empty() && !put_back {
            match self.delta(&cookie).await {
                Ok(delta) => {
                    self.go_on(delta.cookie.clone());
                    if delta.is_too_much() {
                        return Ok(by_number);
                    }
                    self.delta = Some(delta);
                    return Ok(Start::After(0));
                }
                Err(SourceError::Refused { text, .. }) => {
                    tracing::info!(target: "operation", text, "a controller refuses the cookie of DirSync");
                }
                Err(error) => return Err(error),
            }
        }
        match self.delta(&[]).await {
            Ok(begin) => {
                self.go_on(begin.cookie);
                // If the cookie was rejected although the account may use DirSync, the missed
                // changes are unknown, so a full sync is needed.
                Ok(if cookie.is_empty() { by_number } else { Start::Anew })
            }
            Err(SourceError::Refused { .. } | SourceError::Garbled { .. }) => Ok(by_number),
            Err(error) => Err(error),
        }
    }

    fn go_on(&mut self, cookie: Vec<u8>) {
        if let Some(now) = &mut self.facts.watermark {
            now.cookie = cookie;
        }
    }

    /// Returns the resume point by update sequence number, and whether the domain controller was
    /// rolled back.
    fn by_number(&mut self, stored: Option<&Watermark>) -> (Start, bool) {
        let (Some(stored), Some(now)) = (stored, self.facts.watermark.as_mut()) else {
            return (Start::Anew, false);
        };
        now.remember(stored);
        let usn = stored.at(&now.invocation);
        // A stored USN above the server's current one indicates a USN rollback.
        let put_back = usn.is_some_and(|usn| usn > now.usn);
        let start = match usn.filter(|_| !put_back && stored.scope == now.scope) {
            None => Start::Anew,
            Some(usn) if usn == now.usn && stored.invocation == now.invocation => {
                Start::Unchanged(usn)
            }
            Some(usn) => Start::After(usn),
        };
        (start, put_back)
    }

    async fn ask_facts(&mut self, spec: &SourceSpec) -> Result<Facts, SourceError> {
        let wanted = [
            "defaultNamingContext",
            "configurationNamingContext",
            "dsServiceName",
            "highestCommittedUSN",
        ];
        let root = self.link.one("", &wanted).await?.unwrap_or_default();
        let context = root.text("defaultnamingcontext").to_owned();
        let usn = root.number("highestcommittedusn").and_then(|n| u64::try_from(n).ok());
        let (false, Some(usn)) = (context.is_empty(), usn) else {
            return Err(self
                .link
                .garbled("its rootDSE has no defaultNamingContext or highestCommittedUSN"));
        };
        // If the invocationId is not readable, the service name identifies the database instead. A
        // restore from backup then goes unnoticed.
        let service = root.text("dsservicename").to_owned();
        let invocation = match self.link.one(&service, &["invocationId"]).await {
            Ok(Some(entry)) => entry.bytes("invocationid").map(<[u8]>::to_vec),
            _ => None,
        };
        let invocation = invocation.unwrap_or_else(|| service.into_bytes());
        let partitions = format!("CN=Partitions,{}", root.text("configurationnamingcontext"));
        let netbios = self.ask_netbios(&partitions, &context).await.unwrap_or_else(|| {
            spec.directory_domain.split('.').next().unwrap_or_default().to_uppercase()
        });
        let base = match spec.base.trim() {
            "" => context.clone(),
            base => base.to_owned(),
        };
        let domain = self.link.one(&context, &["objectGUID"]).await?.unwrap_or_default();
        let mut watermark = Watermark::new(invocation, usn, self.scope);
        watermark.family = domain.guid().map(|key| key.to_vec()).unwrap_or_default();
        Ok(Facts { base, netbios, watermark: Some(watermark), naming_context: context })
    }

    async fn ask_netbios(&mut self, partitions: &str, context: &str) -> Option<String> {
        let filter = format!("(&(objectClass=crossRef)(nCName={}))", ldap3::ldap_escape(context));
        let attributes = &["nETBIOSName"];
        let mut name = None;
        let search = Search {
            base: partitions,
            scope: Scope::OneLevel,
            filter: &filter,
            attributes,
            controls: &[],
        };
        let found = self
            .link
            .search(search, PAGE, |entry| name = Some(entry.text("netbiosname").to_owned()))
            .await;
        found.ok()?;
        name.filter(|name| !name.is_empty())
    }

    pub(crate) async fn all(&mut self) -> Result<Entries, SourceError> {
        let filter = self.filter.clone();
        self.accounts(&filter).await
    }

    /// Reads the accounts that changed after `usn`.
    pub(crate) async fn changed(&mut self, usn: u64) -> Result<Entries, SourceError> {
        if let Some(delta) = self.delta.take() {
            let entries = self.touched(&delta).await;
            self.delta = Some(delta);
            return entries;
        }
        let filter = ad::changed_since(&self.filter, usn);
        self.accounts(&filter).await
    }

    /// Reads the groups that contain these new accounts. A group does not change when one of its
    /// members starts to be mapped.
    pub(crate) async fn groups_of(&mut self, members: &[&str]) -> Result<Entries, SourceError> {
        let filter = if members.len() > MAX_LOOKED_FOR {
            "(&(objectCategory=group)(!(isCriticalSystemObject=TRUE)))".to_owned()
        } else {
            ad::groups_of_filter(members.iter().copied())
        };
        self.accounts(&filter).await
    }

    async fn accounts(&mut self, filter: &str) -> Result<Entries, SourceError> {
        let mut entries = Entries::default();
        self.accounts_into(filter, &mut entries).await?;
        Ok(entries)
    }

    pub(super) async fn accounts_into(
        &mut self,
        filter: &str,
        entries: &mut Entries,
    ) -> Result<(), SourceError> {
        let base = self.facts.base.clone();
        // Groups whose members do not fit in one response are completed after the search.
        let mut unfinished = Vec::new();
        let mut too_many = false;
        let options = self.options.clone();
        let (controls, attributes) = ([ad::extended_dn()], self.attributes());
        let attributes: Vec<_> = attributes.iter().map(String::as_str).collect();
        let search = Search {
            base: &base,
            scope: Scope::Subtree,
            filter,
            attributes: &attributes,
            controls: &controls,
        };
        self.link
            .search(search, PAGE, |entry| {
                too_many |= entries.mapped.len() + unfinished.len() >= MAX_ENTRIES;
                match entry.more_members {
                    _ if too_many => {}
                    Some(_) => unfinished.push(entry),
                    None => entries.take(ad::map(&entry, &options)),
                }
            })
            .await?;
        if too_many {
            return Err(SourceError::TooLarge(format!("{MAX_ENTRIES} entries")));
        }
        for mut entry in unfinished {
            self.complete(&mut entry).await?;
            entries.take(ad::map(&entry, &self.options));
        }
        Ok(())
    }

    /// Reads the remaining members of a large group by ranged retrieval.
    async fn complete(&mut self, entry: &mut Entry) -> Result<(), SourceError> {
        while let Some(start) = entry.more_members.take() {
            let have = entry.attributes.get("member").map_or(0, Vec::len);
            if have > MAX_MEMBERS {
                return Err(SourceError::TooLarge(format!(
                    "{MAX_MEMBERS} members of {}",
                    entry.dn
                )));
            }
            let last = start.saturating_add(ad::MEMBER_STEP - 1);
            let attribute = format!("member;range={start}-{last}");
            let Some(key) = entry.guid() else { return Ok(()) };
            let (base, controls) = (ad::guid_dn(&key), [ad::extended_dn()]);
            let attributes = [attribute.as_str()];
            let search = Search {
                base: &base,
                scope: Scope::Base,
                filter: "(objectClass=*)",
                attributes: &attributes,
                controls: &controls,
            };
            let mut more = None;
            self.link.search(search, 0, |found| more = Some(found)).await?;
            let Some(mut more) = more else {
                return Err(self.link.interrupted("a group went away while its members were read"));
            };
            let values = more.attributes.remove("member").unwrap_or_default();
            if values.is_empty() && more.more_members.is_some() {
                return Err(self.link.garbled("a range of members is empty"));
            }
            entry.attributes.entry("member".into()).or_default().extend(values);
            entry.more_members = more.more_members;
        }
        Ok(())
    }

    /// Visits the key and DN of every account.
    pub(crate) async fn list(
        &mut self,
        visit: &mut (dyn FnMut(Listed) + Send),
    ) -> Result<(), SourceError> {
        let (base, filter) = (self.facts.base.clone(), self.filter.clone());
        self.find_keys(&base, &filter, visit).await
    }

    async fn find_keys(
        &mut self,
        base: &str,
        filter: &str,
        visit: &mut (dyn FnMut(Listed) + Send),
    ) -> Result<(), SourceError> {
        let (scope, attributes) = (Scope::Subtree, &["objectGUID"]);
        let search = Search { base, scope, filter, attributes, controls: &[] };
        let mut found = |entry: Entry| {
            if let Some(guid) = entry.guid() {
                visit(Listed { key: guid.to_vec(), dn: entry.dn });
            }
        };
        self.link.search(search, KEYS_PAGE, &mut found).await
    }

    /// Reads those of the given accounts that exist and match the filter.
    pub(crate) async fn some(&mut self, wanted: &[Listed]) -> Result<Entries, SourceError> {
        let mut entries = Entries::default();
        for some in wanted.chunks(MAX_LOOKED_FOR) {
            let keys = dirsync::one_of(some.iter().map(|one| one.key.as_slice()));
            let filter = format!("(&{}{keys})", self.filter);
            self.accounts_into(&filter, &mut entries).await?;
        }
        Ok(entries)
    }

    pub(crate) async fn photos_of(&mut self, wanted: &[Listed]) -> Result<Photos, SourceError> {
        let mut photos = Photos::new();
        for some in wanted.chunks(MAX_LOOKED_FOR) {
            let keys = dirsync::one_of(some.iter().map(|one| one.key.as_slice()));
            let filter = ad::photos_filter(&keys);
            let mut cookie = Vec::new();
            loop {
                cookie = self.page_of_photos(&filter, cookie, &mut photos).await?;
                if cookie.is_empty() {
                    break;
                }
            }
        }
        Ok(photos)
    }

    /// Returns those of `keys` that exist in the domain.
    pub(crate) async fn known(&mut self, keys: &[&[u8]]) -> Result<HashSet<Vec<u8>>, SourceError> {
        let base = self.facts.naming_context.clone();
        let mut known = HashSet::new();
        for some in keys.chunks(MAX_LOOKED_FOR) {
            let filter = dirsync::one_of(some.iter().copied());
            let mut add = |found: Listed| _ = known.insert(found.key);
            self.find_keys(&base, &filter, &mut add).await?;
        }
        Ok(known)
    }

    /// Returns the keys of the entries deleted after `usn` that the bind account may see.
    pub(crate) async fn deleted(&mut self, usn: u64) -> Result<Vec<Vec<u8>>, SourceError> {
        if let Some(delta) = &self.delta {
            return Ok(delta.deleted.clone());
        }
        let base = format!("CN=Deleted Objects,{}", self.facts.naming_context);
        let (filter, controls) = (ad::tombstones_filter(usn), [ad::show_deleted()]);
        let attributes = &["objectGUID"];
        let search = Search {
            base: &base,
            scope: Scope::OneLevel,
            filter: &filter,
            attributes,
            controls: &controls,
        };
        let mut keys = Vec::new();
        let found = self
            .link
            .search(search, PAGE, |entry| keys.extend(entry.guid().map(|guid| guid.to_vec())))
            .await;
        match found {
            Ok(()) => Ok(keys),
            // The bind account may not read tombstones. The key listing detects the deletions
            // instead.
            Err(SourceError::NoSuchBase(_) | SourceError::Refused { .. }) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// Finds the first account with this sAMAccountName, userPrincipalName, address, common name or
    /// DN. Returns the entry and its mapping.
    pub(crate) async fn find(
        &mut self,
        name: &str,
    ) -> Result<Option<(Entry, Result<MappedEntry, Skipped>)>, SourceError> {
        let escaped = ldap3::ldap_escape(name);
        let names = ["sAMAccountName", "userPrincipalName", "mail", "cn", "distinguishedName"];
        let any: String = names.iter().map(|field| format!("({field}={escaped})")).collect();
        let filter = format!("(&(|{any}){})", self.filter);
        let (base, controls, attributes) =
            (self.facts.base.clone(), [ad::extended_dn()], self.attributes());
        let attributes: Vec<_> = attributes.iter().map(String::as_str).collect();
        let search = Search {
            base: &base,
            scope: Scope::Subtree,
            filter: &filter,
            attributes: &attributes,
            controls: &controls,
        };
        let mut found = None;
        self.link.search(search, PAGE, |entry| _ = found.get_or_insert(entry)).await?;
        let Some(mut entry) = found else { return Ok(None) };
        self.complete(&mut entry).await?;
        let mapped = ad::map(&entry, &self.options);
        Ok(Some((entry, mapped)))
    }

    /// Returns the attributes to request for each account: the fixed ones and those in the mapping
    /// table.
    fn attributes(&self) -> Vec<String> {
        let mut names: Vec<String> = ad::ATTRIBUTES.iter().map(|name| (*name).to_owned()).collect();
        let exchange = EXCHANGE.iter().map(|name| (*name).to_owned());
        for name in self.options.requested().into_iter().chain(exchange) {
            if !names.iter().any(|known| known.eq_ignore_ascii_case(&name)) {
                names.push(name);
            }
        }
        names
    }

    /// Reads the next page of photos of the accounts that changed after `usn`, or of all accounts
    /// if `usn` is `None`.
    pub(crate) async fn photos(
        &mut self,
        usn: Option<u64>,
        cursor: &mut Cursor,
    ) -> Result<Photos, SourceError> {
        let filter = match (&self.delta, usn) {
            (_, None) => ad::photos_filter(&self.filter),
            (None, Some(usn)) => ad::changed_since(&ad::photos_filter(&self.filter), usn),
            (Some(delta), Some(_)) => match dirsync::photos_of(delta, cursor, &self.filter) {
                Some(filter) => filter,
                None => {
                    cursor.finished = true;
                    return Ok(Photos::new());
                }
            },
        };
        let mut photos = Photos::new();
        let cookie = std::mem::take(&mut cursor.cookie);
        let next = self.page_of_photos(&filter, cookie, &mut photos).await?;
        // With DirSync, another batch of keys may follow.
        cursor.finished = next.is_empty() && (self.delta.is_none() || usn.is_none());
        cursor.at += usize::from(next.is_empty());
        cursor.cookie = next;
        Ok(photos)
    }

    async fn page_of_photos(
        &mut self,
        filter: &str,
        cookie: Vec<u8>,
        photos: &mut Photos,
    ) -> Result<Vec<u8>, SourceError> {
        let base = self.facts.base.clone();
        let attributes = ad::PHOTO_ATTRIBUTES;
        let search =
            Search { base: &base, scope: Scope::Subtree, filter, attributes, controls: &[] };
        let mut visit = |entry: Entry| {
            let fits = |photo: &&[u8]| !photo.is_empty() && photo.len() <= Person::MAX_PHOTO;
            let photo = ["thumbnailphoto", "jpegphoto"]
                .into_iter()
                .find_map(|name| entry.bytes(name).filter(fits));
            if let (Some(key), Some(photo)) = (entry.guid(), photo) {
                photos.push((key.to_vec(), photo.to_vec()));
            }
        };
        self.link.page(&search, PHOTO_PAGE, cookie, &mut visit).await
    }
}
