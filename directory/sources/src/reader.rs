//! A common interface for reading every kind of directory. Every method returns either a complete
//! result or an error.

use posthouse_directory::{SourceKind, SourceSpec};

use crate::{
    BindPassword, SourceError, UnboundConnection,
    ad::{self, LdapEntry},
    connection::LdapConnection,
    entries::{KeySet, ListedEntry, MappedEntries, MemberName, PhotoCursor, Photos, SyncStart},
    entry_access::FoundEntries,
    failover::first_available,
    ldap,
    locate::{self, Controller},
    mapped::{MappedEntry, MappingError},
    options::EffectiveOptions,
};

/// A bound connection to a server of a source.
pub(crate) enum SourceReader {
    ActiveDirectory(Box<ad::AdReader>),
    Ldap(Box<ldap::LdapReader>),
}

impl SourceReader {
    /// Connects to the first available server. `preferred`, the server of the previous sync, is
    /// tried first unless others are nearer.
    pub(crate) async fn open(
        spec: &SourceSpec,
        options: &EffectiveOptions,
        password: impl Into<BindPassword>,
        preferred: Option<&Controller>,
    ) -> Result<Self, SourceError> {
        options.validate_filter(&spec.user_filter)?;
        let controllers = locate::ordered_controllers(spec, preferred).await?;
        Self::open_first(spec, options, &password.into(), controllers).await
    }

    /// Connects to a server other than that of `current`. Servers are compared by address, so an
    /// alias does not count. Returns `None` if there is no other server.
    pub(crate) async fn open_another(
        spec: &SourceSpec,
        options: &EffectiveOptions,
        password: impl Into<BindPassword>,
        current: &Self,
    ) -> Result<Option<Self>, SourceError> {
        let current_addresses = locate::resolve(current.controller()).await?;
        let mut others = Vec::new();
        for controller in locate::controllers(spec).await? {
            let addresses = locate::resolve(&controller).await.unwrap_or_default();
            if !addresses.is_empty()
                && !addresses.iter().any(|address| current_addresses.contains(address))
            {
                others.push(controller);
            }
        }
        match others.is_empty() {
            true => Ok(None),
            false => Self::open_first(spec, options, &password.into(), others).await.map(Some),
        }
    }

    async fn open_first(
        spec: &SourceSpec,
        options: &EffectiveOptions,
        password: &BindPassword,
        controllers: Vec<Controller>,
    ) -> Result<Self, SourceError> {
        let open = |mut connection: UnboundConnection| async move {
            let bound = connection.bind(&spec.bind_name, password).await?;
            let connection = LdapConnection::new(bound.ldap, bound.controller);
            Self::from_connection(connection, spec, options).await
        };
        first_available(spec, controllers, open).await
    }

    async fn from_connection(
        connection: LdapConnection,
        spec: &SourceSpec,
        options: &EffectiveOptions,
    ) -> Result<Self, SourceError> {
        Ok(match spec.kind {
            SourceKind::ActiveDirectory => Self::ActiveDirectory(Box::new(
                ad::AdReader::open(connection, spec, options).await?,
            )),
            _ => Self::Ldap(Box::new(ldap::LdapReader::open(connection, spec, options).await?)),
        })
    }

    fn connection(&self) -> &LdapConnection {
        match self {
            Self::ActiveDirectory(reader) => &reader.connection,
            Self::Ldap(reader) => &reader.connection,
        }
    }

    pub(crate) fn connection_mut(&mut self) -> &mut LdapConnection {
        match self {
            Self::ActiveDirectory(reader) => &mut reader.connection,
            Self::Ldap(reader) => &mut reader.connection,
        }
    }

    pub(crate) fn controller(&self) -> &Controller {
        &self.connection().controller
    }

    /// Returns warnings about the referrals that were not followed.
    pub(crate) fn referral_warnings(&self) -> Vec<String> {
        self.connection().referrals.warnings()
    }

    /// Returns the search base for display.
    pub(crate) fn base(&self) -> String {
        match self {
            Self::ActiveDirectory(reader) => reader.base().to_owned(),
            Self::Ldap(reader) => reader.bases().join("; "),
        }
    }

    /// Returns the NetBIOS name of the domain, which is empty except for Active Directory.
    pub(crate) fn netbios(&self) -> &str {
        match self {
            Self::ActiveDirectory(reader) => reader.netbios(),
            Self::Ldap(_) => "",
        }
    }

    /// Determines where the sync resumes, given the watermark of the last completed sync.
    pub(crate) async fn sync_start(
        &mut self,
        stored: Option<&[u8]>,
    ) -> Result<SyncStart, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.sync_start(stored).await,
            Self::Ldap(reader) => Ok(reader.sync_start(stored)),
        }
    }

    /// Returns the watermark to store once the whole sync has been written. `None` means that the
    /// next sync must be a full one.
    pub(crate) fn watermark(&self) -> Option<Vec<u8>> {
        match self {
            Self::ActiveDirectory(reader) => reader.watermark(),
            Self::Ldap(reader) => reader.watermark(),
        }
    }

    pub(crate) async fn read_all(&mut self) -> Result<MappedEntries, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.read_all().await,
            Self::Ldap(reader) => reader.read_all().await,
        }
    }

    pub(crate) async fn read_changed(&mut self, since: u64) -> Result<MappedEntries, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.read_changed(since).await,
            Self::Ldap(reader) => reader.read_changed(since).await,
        }
    }

    /// Reads the groups that contain these accounts. An incremental query misses those groups,
    /// because a group's entry does not change when a member becomes mapped.
    pub(crate) async fn read_groups_of(
        &mut self,
        members: &[MemberName],
    ) -> Result<MappedEntries, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => {
                let names: Vec<_> = members.iter().map(|member| member.dn.as_str()).collect();
                reader.read_groups_of(&names).await
            }
            Self::Ldap(reader) => reader.read_groups_of(members).await,
        }
    }

    /// Sets the keys of the accounts that are already mapped. A directory may have several keys for
    /// each entry.
    pub(crate) fn set_known_keys(&mut self, keys: KeySet) {
        match self {
            Self::ActiveDirectory(_) => {}
            Self::Ldap(reader) => reader.known_keys = keys,
        }
    }

    /// Visits the key and DN of every account.
    pub(crate) async fn list_keys(
        &mut self,
        visit: &mut (dyn FnMut(ListedEntry) + Send),
    ) -> Result<(), SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.list_keys(visit).await,
            Self::Ldap(reader) => reader.list_keys(visit).await,
        }
    }

    /// Visits every entry that has an X.500 address.
    pub(crate) async fn list_x500_entries(
        &mut self,
        visit: &mut (dyn FnMut(LdapEntry) + Send),
    ) -> Result<(), SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.list_x500_entries(visit).await,
            Self::Ldap(_) => Ok(()),
        }
    }

    /// Takes the users in the key listing whose changes an incremental query may miss.
    pub(crate) fn take_restricted_users(&mut self) -> Vec<ListedEntry> {
        match self {
            Self::ActiveDirectory(reader) => std::mem::take(&mut reader.restricted_users),
            Self::Ldap(_) => Vec::new(),
        }
    }

    /// Reads the given accounts, omitting those that no longer exist or no longer match the filter.
    pub(crate) async fn read_accounts(
        &mut self,
        wanted: &[ListedEntry],
    ) -> Result<MappedEntries, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.read_accounts(wanted).await,
            Self::Ldap(reader) => reader.read_accounts(wanted).await,
        }
    }

    pub(crate) async fn read_photos_of(
        &mut self,
        wanted: &[ListedEntry],
    ) -> Result<Photos, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.read_photos_of(wanted).await,
            Self::Ldap(reader) => reader.read_photos_of(wanted).await,
        }
    }

    /// Finds those of `keys` that exist in the directory, regardless of search base and filter.
    pub(crate) async fn look_up(&mut self, keys: &[&[u8]]) -> Result<FoundEntries, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.look_up(keys).await,
            Self::Ldap(reader) => reader.look_up(keys).await,
        }
    }

    /// Returns whether the previous sync used another server, which may have had newer data than
    /// this one.
    pub(crate) fn server_changed(&self) -> bool {
        match self {
            Self::ActiveDirectory(reader) => reader.server_changed,
            Self::Ldap(reader) => reader.server_changed,
        }
    }

    /// Returns whether the connected server is known to have the same copy of the external
    /// directory that the previous sync read.
    pub(crate) fn is_same_database(&self) -> bool {
        match self {
            Self::ActiveDirectory(reader) => reader.same_database,
            // Other LDAP servers are identified only by host name, which may refer to a different
            // database than before.
            Self::Ldap(_) => false,
        }
    }

    /// Returns the keys of the entries that the directory reports as deleted.
    pub(crate) async fn deleted_keys(&mut self, since: u64) -> Result<Vec<Vec<u8>>, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.deleted_keys(since).await,
            // Other LDAP directories do not report deletions. The key listing detects them instead.
            Self::Ldap(_) => Ok(Vec::new()),
        }
    }

    /// Finds the first entry with this login name, address, name or DN, and maps it. Previews use
    /// this method.
    pub(crate) async fn find(
        &mut self,
        name: &str,
    ) -> Result<Option<(LdapEntry, Result<MappedEntry, MappingError>)>, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.find(name).await,
            Self::Ldap(reader) => {
                let found = reader.find(name).await?;
                Ok(found.map(|(entry, class)| {
                    let mapped = reader.map_entry(&entry, class);
                    (entry, mapped)
                }))
            }
        }
    }

    /// Reads the next page of photos of the accounts that changed after `since`, or of all accounts
    /// if `since` is `None`.
    pub(crate) async fn next_photo_page(
        &mut self,
        since: Option<u64>,
        cursor: &mut PhotoCursor,
    ) -> Result<Photos, SourceError> {
        match self {
            Self::ActiveDirectory(reader) => reader.next_photo_page(since, cursor).await,
            Self::Ldap(reader) => reader.next_photo_page(since, cursor).await,
        }
    }
}
