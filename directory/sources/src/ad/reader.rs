//! Reads Active Directory with paged searches, ranged retrieval of members and tombstones. Every
//! method returns either a complete result or an error.

use ldap3::Scope;
use posthouse_directory::{Person, SourceSpec};

use super::{
    self as ad, LdapEntry, UnreadableStates, account_state,
    dirsync::{self, DirSyncDelta},
    members::Memberships,
    purpose,
    query::GROUPS,
};
use crate::{
    SourceError, Watermark,
    connection::{LdapConnection, SearchParams},
    entries::{
        ListedEntry, MAX_ENTRIES, MAX_MEMBERS, MappedEntries, PhotoCursor, Photos, SyncStart,
    },
    entry_access::{EntryAccess, FoundEntries},
    mail_attributes::EXCHANGE_ATTRIBUTES,
    mapped::{MappedEntry, MappingError},
    options::{EffectiveOptions, Field},
    watermark::config_hash,
    x500,
};

pub(super) const PAGE_SIZE: i32 = 500;
/// The page size when only keys are requested, which is the server's limit (MaxPageSize).
const KEYS_PAGE_SIZE: i32 = 1_000;
const PHOTO_PAGE_SIZE: i32 = 50;
/// The maximum number of accounts named in one filter. If more accounts are new, all groups are
/// read again instead of searching by member.
pub(super) const MAX_FILTER_TERMS: usize = 50;

/// A bound connection to a domain controller, with the state of the current sync.
pub(crate) struct AdReader {
    pub(crate) connection: LdapConnection,
    server: ServerInfo,
    pub(super) options: EffectiveOptions,
    filter: String,
    pub(super) bind_name: String,
    pub(super) memberships: Memberships,
    config_hash: u64,
    /// The changes that DirSync reported for this sync, or `None` if update sequence numbers are
    /// used.
    delta: Option<DirSyncDelta>,
    /// Whether the previous sync read this domain controller's database, and the database has not
    /// been rolled back since.
    pub(crate) same_database: bool,
    /// Whether the previous sync ended on another domain controller.
    pub(crate) server_changed: bool,
    /// The users in the key listing whose changes an incremental query may miss, because the bind
    /// account may not read all their attributes.
    pub(crate) restricted_users: Vec<ListedEntry>,
    /// The users in the key listing whose account state is unreadable.
    pub(crate) unreadable_states: UnreadableStates,
}

/// Information that a domain controller reports about itself.
#[derive(Clone, Debug, Default)]
struct ServerInfo {
    /// The search base.
    base: String,
    /// The NetBIOS name of the domain.
    netbios: String,
    /// The server's position at the start of this sync.
    watermark: Option<Watermark>,
    naming_context: String,
}

impl AdReader {
    /// Creates a reader and queries the domain controller's identity.
    pub(crate) async fn open(
        connection: LdapConnection,
        spec: &SourceSpec,
        options: &EffectiveOptions,
    ) -> Result<Self, SourceError> {
        let filter = ad::accounts_filter(&spec.user_filter)?;
        let config_hash = config_hash(spec, options);
        let options = options.clone();
        let mut reader = Self {
            connection,
            server: ServerInfo::default(),
            options,
            filter,
            bind_name: spec.bind_name.clone(),
            memberships: Memberships::default(),
            config_hash,
            delta: None,
            same_database: false,
            server_changed: false,
            restricted_users: Vec::new(),
            unreadable_states: UnreadableStates::default(),
        };
        reader.server = reader.read_server_info(spec).await?;
        Ok(reader)
    }

    pub(crate) fn base(&self) -> &str {
        &self.server.base
    }

    pub(crate) fn netbios(&self) -> &str {
        &self.server.netbios
    }

    /// Returns the watermark to store once the whole sync has been written.
    pub(crate) fn watermark(&self) -> Option<Vec<u8>> {
        self.server.watermark.as_ref().map(Watermark::encode)
    }

    /// Makes the next sync a full one, as a change of the configuration does. The watermark still
    /// identifies the server, so that a failover is recognised.
    pub(crate) fn require_full_sync(&mut self) {
        if let Some(watermark) = &mut self.server.watermark {
            watermark.config_hash = !self.config_hash;
        }
    }

    pub(super) fn naming_context(&self) -> &str {
        &self.server.naming_context
    }

    pub(super) fn filter(&self) -> &str {
        &self.filter
    }

    /// Determines where the sync resumes from the stored watermark. It uses DirSync if the bind
    /// account may, and update sequence numbers otherwise.
    pub(crate) async fn sync_start(
        &mut self,
        stored: Option<&[u8]>,
    ) -> Result<SyncStart, SourceError> {
        let stored = stored.and_then(Watermark::decode);
        let (by_usn, rolled_back) = self.start_by_usn(stored.as_ref());
        self.same_database = by_usn != SyncStart::Full;
        let now = self.server.watermark.as_ref();
        self.server_changed =
            stored.as_ref().zip(now).is_some_and(|(last, now)| last.invocation != now.invocation);
        let Some(now) = self.server.watermark.as_ref() else { return Ok(by_usn) };
        let is_compatible = |stored: &&Watermark| {
            stored.config_hash == now.config_hash && stored.domain_guid == now.domain_guid
        };
        let stored_cookie =
            stored.as_ref().filter(is_compatible).map(|stored| stored.cookie.clone());
        let cookie = stored_cookie.unwrap_or_default();
        if matches!(by_usn, SyncStart::Unchanged(_)) && !cookie.is_empty() {
            self.set_cookie(cookie);
            return Ok(by_usn);
        }
        if !cookie.is_empty() && !rolled_back {
            match self.query_dirsync(&cookie).await {
                Ok(delta) => {
                    self.set_cookie(delta.cookie.clone());
                    if delta.is_too_large() {
                        return Ok(by_usn);
                    }
                    self.delta = Some(delta);
                    return Ok(SyncStart::After(0));
                }
                Err(SourceError::Refused { text, .. }) => {
                    tracing::info!(target: "operation", text, "domain controller rejected the DirSync cookie");
                }
                Err(error) => return Err(error),
            }
        }
        match self.query_dirsync(&[]).await {
            Ok(begin) => {
                self.set_cookie(begin.cookie);
                // If the cookie was rejected although the account may use DirSync, the missed
                // changes are unknown, so a full sync is needed.
                Ok(if cookie.is_empty() { by_usn } else { SyncStart::Full })
            }
            Err(SourceError::Refused { .. } | SourceError::InvalidResponse { .. }) => Ok(by_usn),
            Err(error) => Err(error),
        }
    }

    fn set_cookie(&mut self, cookie: Vec<u8>) {
        if let Some(now) = &mut self.server.watermark {
            now.cookie = cookie;
        }
    }

    /// Returns the resume point by update sequence number, and whether the domain controller was
    /// rolled back.
    fn start_by_usn(&mut self, stored: Option<&Watermark>) -> (SyncStart, bool) {
        let (Some(stored), Some(now)) = (stored, self.server.watermark.as_mut()) else {
            return (SyncStart::Full, false);
        };
        now.inherit_positions(stored);
        let usn = stored.usn_for(&now.invocation);
        // If the stored USN exceeds the server's current one, the server's database was rolled
        // back, and a full sync is needed.
        let rolled_back = usn.is_some_and(|usn| usn > now.usn);
        let start = match usn.filter(|_| !rolled_back && stored.config_hash == now.config_hash) {
            None => SyncStart::Full,
            Some(usn) if usn == now.usn && stored.invocation == now.invocation => {
                SyncStart::Unchanged(usn)
            }
            Some(usn) => SyncStart::After(usn),
        };
        (start, rolled_back)
    }

    async fn read_server_info(&mut self, spec: &SourceSpec) -> Result<ServerInfo, SourceError> {
        let wanted = [
            "defaultNamingContext",
            "configurationNamingContext",
            "dsServiceName",
            "highestCommittedUSN",
        ];
        let root = self.connection.read_entry("", &wanted).await?.unwrap_or_default();
        let context = root.text("defaultnamingcontext").to_owned();
        let usn = root.number("highestcommittedusn").and_then(|n| u64::try_from(n).ok());
        let (false, Some(usn)) = (context.is_empty(), usn) else {
            return Err(self.connection.invalid_response(
                "its rootDSE has no defaultNamingContext or highestCommittedUSN",
            ));
        };
        // If the invocationId is not readable, the service name identifies the database instead. A
        // restore from backup then goes unnoticed.
        let service = root.text("dsservicename").to_owned();
        let invocation = match self.connection.read_entry(&service, &["invocationId"]).await {
            Ok(Some(entry)) => entry.bytes("invocationid").map(<[u8]>::to_vec),
            _ => None,
        };
        let invocation = invocation.unwrap_or_else(|| service.into_bytes());
        let partitions = format!("CN=Partitions,{}", root.text("configurationnamingcontext"));
        let netbios = self.read_netbios_name(&partitions, &context).await.unwrap_or_else(|| {
            spec.directory_domain.split('.').next().unwrap_or_default().to_uppercase()
        });
        let base = match spec.base.trim() {
            "" => context.clone(),
            base => base.to_owned(),
        };
        let domain =
            self.connection.read_entry(&context, &["objectGUID"]).await?.unwrap_or_default();
        let mut watermark = Watermark::new(invocation, usn, self.config_hash);
        watermark.domain_guid = domain.guid().map(|key| key.to_vec()).unwrap_or_default();
        Ok(ServerInfo { base, netbios, watermark: Some(watermark), naming_context: context })
    }

    async fn read_netbios_name(&mut self, partitions: &str, context: &str) -> Option<String> {
        let filter = format!("(&(objectClass=crossRef)(nCName={}))", ldap3::ldap_escape(context));
        let attributes = &["nETBIOSName"];
        let mut name = None;
        let search = SearchParams {
            base: partitions,
            scope: Scope::OneLevel,
            filter: &filter,
            attributes,
            controls: &[],
        };
        let found = self
            .connection
            .search(search, PAGE_SIZE, |entry| name = Some(entry.text("netbiosname").to_owned()))
            .await;
        found.ok()?;
        name.filter(|name| !name.is_empty())
    }

    pub(crate) async fn read_all(&mut self) -> Result<MappedEntries, SourceError> {
        let filter = self.filter.clone();
        let entries = self.search_accounts(&filter).await?;
        self.memberships.has_all_users = true;
        Ok(entries)
    }

    /// Reads the accounts that changed after `usn`.
    pub(crate) async fn read_changed(&mut self, usn: u64) -> Result<MappedEntries, SourceError> {
        if let Some(delta) = self.delta.take() {
            let entries = self.read_delta_accounts(&delta).await;
            self.delta = Some(delta);
            return entries;
        }
        let filter = ad::changed_since(&self.filter, usn);
        self.search_accounts(&filter).await
    }

    /// Reads the groups that contain these newly mapped accounts. An incremental query misses those
    /// groups, because a group's entry does not change when a member becomes mapped.
    pub(crate) async fn read_groups_of(
        &mut self,
        members: &[&str],
    ) -> Result<MappedEntries, SourceError> {
        let primary_groups = self.memberships.primary_group_terms();
        let filter = if members.len().max(primary_groups.len()) > MAX_FILTER_TERMS {
            GROUPS.to_owned()
        } else {
            let listing = ad::groups_of_filter(members.iter().copied());
            format!("(&{GROUPS}(|{listing}{}))", primary_groups.concat())
        };
        self.search_accounts(&filter).await
    }

    async fn search_accounts(&mut self, filter: &str) -> Result<MappedEntries, SourceError> {
        let mut entries = MappedEntries::default();
        self.search_accounts_into(filter, &mut entries).await?;
        Ok(entries)
    }

    pub(super) async fn search_accounts_into(
        &mut self,
        filter: &str,
        entries: &mut MappedEntries,
    ) -> Result<(), SourceError> {
        let base = self.server.base.clone();
        // Groups whose members do not fit in one response are completed after the search.
        let mut unfinished = Vec::new();
        let mut too_many = false;
        let (controls, attributes) = ([ad::extended_dn_control()], self.requested_attributes());
        let attributes: Vec<_> = attributes.iter().map(String::as_str).collect();
        let search = SearchParams {
            base: &base,
            scope: Scope::Subtree,
            filter,
            attributes: &attributes,
            controls: &controls,
        };
        self.connection
            .search(search, PAGE_SIZE, |entry| {
                too_many |= entries.mapped.len() + unfinished.len() >= MAX_ENTRIES;
                match entry.next_member_range {
                    _ if too_many => {}
                    Some(_) => unfinished.push(entry),
                    None => {
                        self.memberships.record(&entry, &self.server.naming_context);
                        entries.push(purpose::map_with_purpose(
                            &entry,
                            &self.options,
                            &self.bind_name,
                        ));
                    }
                }
            })
            .await?;
        if too_many {
            return Err(SourceError::TooLarge(format!("{MAX_ENTRIES} entries")));
        }
        for mut entry in unfinished {
            self.read_remaining_members(&mut entry).await?;
            self.memberships.record(&entry, &self.server.naming_context);
            entries.push(ad::map_entry(&entry, &self.options));
        }
        Ok(())
    }

    /// Reads the remaining members of a large group by ranged retrieval.
    pub(super) async fn read_remaining_members(
        &mut self,
        entry: &mut LdapEntry,
    ) -> Result<(), SourceError> {
        while let Some(start) = entry.next_member_range.take() {
            let have = entry.attributes.get("member").map_or(0, Vec::len);
            if have > MAX_MEMBERS {
                return Err(SourceError::TooLarge(format!(
                    "{MAX_MEMBERS} members of {}",
                    entry.dn
                )));
            }
            let last = start.saturating_add(ad::MEMBER_RANGE_SIZE - 1);
            let attribute = format!("member;range={start}-{last}");
            let Some(key) = entry.guid() else { return Ok(()) };
            let (base, controls) = (ad::guid_dn(&key), [ad::extended_dn_control()]);
            let attributes = [attribute.as_str()];
            let search = SearchParams {
                base: &base,
                scope: Scope::Base,
                filter: "(objectClass=*)",
                attributes: &attributes,
                controls: &controls,
            };
            let mut more = None;
            self.connection.search(search, 0, |found| more = Some(found)).await?;
            let Some(mut more) = more else {
                return Err(self
                    .connection
                    .interrupted("a group disappeared while its members were being read"));
            };
            let values = more.attributes.remove("member").unwrap_or_default();
            if values.is_empty() && more.next_member_range.is_some() {
                return Err(self.connection.invalid_response("a range of members is empty"));
            }
            entry.attributes.entry("member".into()).or_default().extend(values);
            entry.next_member_range = more.next_member_range;
        }
        Ok(())
    }

    /// Visits the key and DN of every account.
    pub(crate) async fn list_keys(
        &mut self,
        visit: &mut (dyn FnMut(ListedEntry) + Send),
    ) -> Result<(), SourceError> {
        let search = SearchParams {
            base: &self.server.base,
            scope: Scope::Subtree,
            filter: &self.filter,
            attributes: &["objectGUID", "objectClass", "userAccountControl", "uSNChanged"],
            controls: &[],
        };
        let found = |entry: LdapEntry| {
            let Some(guid) = entry.guid() else { return };
            let listed = || ListedEntry { key: guid.to_vec(), dn: entry.dn.clone() };
            if entry.texts("objectclass").any(|class| class.eq_ignore_ascii_case("user")) {
                let is_unreadable = account_state::is_unreadable(&entry, &self.options);
                if is_unreadable {
                    self.unreadable_states.add(&entry.dn);
                }
                if is_unreadable || entry.number("usnchanged").is_none() {
                    self.restricted_users.push(listed());
                }
            }
            visit(listed());
        };
        self.connection.search(search, KEYS_PAGE_SIZE, found).await
    }

    /// Visits every entry that has an X.500 address, with the attributes that hold its addresses.
    pub(crate) async fn list_x500_entries(
        &mut self,
        visit: &mut (dyn FnMut(LdapEntry) + Send),
    ) -> Result<(), SourceError> {
        let mapped = self.options.attributes(Field::Addresses);
        let others = mapped
            .into_iter()
            .filter(|name| !x500::ATTRIBUTES.iter().any(|known| known.eq_ignore_ascii_case(name)));
        let attributes: Vec<&str> = others.chain(x500::ATTRIBUTES).collect();
        let search = SearchParams {
            base: &self.server.base,
            scope: Scope::Subtree,
            filter: x500::FILTER,
            attributes: &attributes,
            controls: &[],
        };
        self.connection.search(search, PAGE_SIZE, visit).await
    }

    /// Reads those of the given accounts that exist and match the filter.
    pub(crate) async fn read_accounts(
        &mut self,
        wanted: &[ListedEntry],
    ) -> Result<MappedEntries, SourceError> {
        let mut entries = MappedEntries::default();
        for chunk in wanted.chunks(MAX_FILTER_TERMS) {
            let keys = dirsync::guid_filter(chunk.iter().map(|one| one.key.as_slice()));
            let filter = format!("(&{}{keys})", self.filter);
            self.search_accounts_into(&filter, &mut entries).await?;
        }
        Ok(entries)
    }

    pub(crate) async fn read_photos_of(
        &mut self,
        wanted: &[ListedEntry],
    ) -> Result<Photos, SourceError> {
        let mut photos = Photos::new();
        for chunk in wanted.chunks(MAX_FILTER_TERMS) {
            let keys = dirsync::guid_filter(chunk.iter().map(|one| one.key.as_slice()));
            let filter = ad::photos_filter(&keys);
            let mut cookie = Vec::new();
            loop {
                cookie = self.search_photo_page(&filter, cookie, &mut photos).await?;
                if cookie.is_empty() {
                    break;
                }
            }
        }
        Ok(photos)
    }

    /// Finds those of `keys` that exist in the domain.
    pub(crate) async fn look_up(&mut self, keys: &[&[u8]]) -> Result<FoundEntries, SourceError> {
        let mut requested = self.requested_attributes();
        requested.retain(|name| !name.starts_with("member;"));
        let requested: Vec<&str> = requested.iter().map(String::as_str).collect();
        let (base, attributes) = (&*self.server.naming_context, &*requested);
        let mut existing = FoundEntries::new();
        for chunk in keys.chunks(MAX_FILTER_TERMS) {
            let filter = &*dirsync::guid_filter(chunk.iter().copied());
            let search =
                SearchParams { base, scope: Scope::Subtree, filter, attributes, controls: &[] };
            let add = |entry: LdapEntry| {
                let access = EntryAccess::new(&entry, &self.options);
                existing.extend(entry.guid().map(|key| (key.to_vec(), access)));
            };
            self.connection.search(search, PAGE_SIZE, add).await?;
        }
        Ok(existing)
    }

    /// Returns the keys of the entries deleted after `usn` that the bind account may see.
    pub(crate) async fn deleted_keys(&mut self, usn: u64) -> Result<Vec<Vec<u8>>, SourceError> {
        if let Some(delta) = &self.delta {
            return Ok(delta.deleted.clone());
        }
        let base = format!("CN=Deleted Objects,{}", self.server.naming_context);
        let (filter, controls) = (ad::tombstones_filter(usn), [ad::show_deleted_control()]);
        let attributes = &["objectGUID"];
        let search = SearchParams {
            base: &base,
            scope: Scope::OneLevel,
            filter: &filter,
            attributes,
            controls: &controls,
        };
        let mut keys = Vec::new();
        let found = self
            .connection
            .search(search, PAGE_SIZE, |entry| keys.extend(entry.guid().map(|guid| guid.to_vec())))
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
    ) -> Result<Option<(LdapEntry, Result<MappedEntry, MappingError>)>, SourceError> {
        let escaped = ldap3::ldap_escape(name);
        let names = ["sAMAccountName", "userPrincipalName", "mail", "cn", "distinguishedName"];
        let any: String = names.iter().map(|field| format!("({field}={escaped})")).collect();
        let filter = format!("(&(|{any}){})", self.filter);
        let (base, controls, attributes) =
            (self.server.base.clone(), [ad::extended_dn_control()], self.requested_attributes());
        let attributes: Vec<_> = attributes.iter().map(String::as_str).collect();
        let search = SearchParams {
            base: &base,
            scope: Scope::Subtree,
            filter: &filter,
            attributes: &attributes,
            controls: &controls,
        };
        let mut found = None;
        self.connection.search(search, PAGE_SIZE, |entry| _ = found.get_or_insert(entry)).await?;
        let Some(mut entry) = found else { return Ok(None) };
        self.read_remaining_members(&mut entry).await?;
        let mapped = purpose::map_with_purpose(&entry, &self.options, &self.bind_name);
        Ok(Some((entry, mapped)))
    }

    /// Returns the attributes to request for each account: the fixed ones and those in the mapping
    /// table.
    fn requested_attributes(&self) -> Vec<String> {
        let mut names: Vec<String> = ad::ATTRIBUTES.iter().map(|name| (*name).to_owned()).collect();
        let exchange = EXCHANGE_ATTRIBUTES.iter().map(|name| (*name).to_owned());
        for name in self.options.requested_attributes().into_iter().chain(exchange) {
            if !names.iter().any(|known| known.eq_ignore_ascii_case(&name)) {
                names.push(name);
            }
        }
        names
    }

    /// Reads the next page of photos of the accounts that changed after `usn`, or of all accounts
    /// if `usn` is `None`.
    pub(crate) async fn next_photo_page(
        &mut self,
        usn: Option<u64>,
        cursor: &mut PhotoCursor,
    ) -> Result<Photos, SourceError> {
        let filter = match (&self.delta, usn) {
            (_, None) => ad::photos_filter(&self.filter),
            (None, Some(usn)) => ad::changed_since(&ad::photos_filter(&self.filter), usn),
            (Some(delta), Some(_)) => {
                match dirsync::delta_photos_filter(delta, cursor, &self.filter) {
                    Some(filter) => filter,
                    None => {
                        cursor.finished = true;
                        return Ok(Photos::new());
                    }
                }
            }
        };
        let mut photos = Photos::new();
        let cookie = std::mem::take(&mut cursor.cookie);
        let next = self.search_photo_page(&filter, cookie, &mut photos).await?;
        // With DirSync, another batch of keys may follow.
        cursor.finished = next.is_empty() && (self.delta.is_none() || usn.is_none());
        cursor.search_index += usize::from(next.is_empty());
        cursor.cookie = next;
        Ok(photos)
    }

    async fn search_photo_page(
        &mut self,
        filter: &str,
        cookie: Vec<u8>,
        photos: &mut Photos,
    ) -> Result<Vec<u8>, SourceError> {
        let base = self.server.base.clone();
        let attributes = ad::PHOTO_ATTRIBUTES;
        let search =
            SearchParams { base: &base, scope: Scope::Subtree, filter, attributes, controls: &[] };
        let mut visit = |entry: LdapEntry| {
            let fits = |photo: &&[u8]| !photo.is_empty() && photo.len() <= Person::MAX_PHOTO;
            let photo = ["thumbnailphoto", "jpegphoto"]
                .into_iter()
                .find_map(|name| entry.bytes(name).filter(fits));
            if let (Some(key), Some(photo)) = (entry.guid(), photo) {
                photos.push((key.to_vec(), photo.to_vec()));
            }
        };
        self.connection.search_page(&search, PHOTO_PAGE_SIZE, cookie, &mut visit).await
    }
}
