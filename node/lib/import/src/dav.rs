//! An import source for calendars and address books on a CalDAV (RFC 4791) or CardDAV (RFC 6352)
//! server, with discovery according to RFC 6764.

mod client;
mod invite;
pub(crate) mod multistatus;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use posthouse_net::percent::{AsciiSet, COMPONENT, utf8_percent_encode};
use posthouse_remote_storage::net::OlderCiphers;
use quick_xml::escape::escape;
use zeroize::Zeroizing;

use self::{
    client::DavClient,
    multistatus::{DavResource, last_segment},
};
use crate::{
    FetchResult, FolderRole, ImportProblem, ImportSource, Listing, SourceError, SourceFolder,
    SourceItem, acl::AclEntry, text::object_to_crlf,
};

/// The characters to encode in a user name or address that becomes part of a path.
const PLACEHOLDER_VALUE: &AsciiSet = &COMPONENT.remove(b'@');

/// The size that is assumed for an object if the server reports none.
const DEFAULT_OBJECT_SIZE: u64 = 16 << 10;
/// Maximum number of home collections per principal.
const MAX_HOMES: usize = 16;

const NAMESPACES: &str = r#"xmlns="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav" xmlns:r="urn:ietf:params:xml:ns:carddav" xmlns:a="http://apple.com/ns/ical/" xmlns:cs="http://calendarserver.org/ns/" xmlns:oc="http://owncloud.org/ns""#;
const COLLECTION_PROPERTIES: &str = "<resourcetype/><displayname/><current-user-principal/><c:calendar-home-set/>\
     <r:addressbook-home-set/><c:supported-calendar-component-set/><a:calendar-color/>\
     <c:calendar-description/><r:addressbook-description/><oc:owner-principal/>";
const SHARING_PROPERTIES: &str = "<invite/><cs:invite/><oc:invite/>";
const OBJECT_PROPERTIES: &str = "<resourcetype/><getetag/><getlastmodified/><getcontentlength/>";

/// The location of a user's calendars and address books, with the credentials to read them. It
/// deliberately does not implement `Debug`.
#[derive(Clone)]
pub struct DavAccount {
    /// The URL of the server, a principal, a home or a single collection. There are several if
    /// calendars and contacts are served separately. In a path, `{name}` stands for `owner`, and
    /// `{local}` and `{domain}` for the parts before and after its `@`.
    pub urls: Vec<String>,
    /// The SHA-256 fingerprint of a trusted certificate.
    pub fingerprint: Option<String>,
    /// Whether the server may use older protocol versions and cipher suites.
    pub older_ciphers: OlderCiphers,
    /// The name of the collections' owner on the source server.
    pub owner: String,
    /// The user name for authentication.
    pub user: String,
    pub password: Zeroizing<String>,
    /// Whether `user` is the owner of the collections. Otherwise `user` is an administrator, and
    /// only `urls` determines whose collections are read.
    pub is_owner_login: bool,
}

impl DavAccount {
    /// Validates the account settings that do not depend on the owner.
    pub fn validate(
        urls: &[String],
        fingerprint: Option<&str>,
        is_owner_login: bool,
    ) -> Result<(), String> {
        if !(1..=4).contains(&urls.len()) || urls.iter().any(|url| url.len() > 1000) {
            return Err(
                "a CalDAV or CardDAV source needs 1 to 4 URLs of at most 1000 bytes each".into()
            );
        }
        let (owner, user, password) = Default::default();
        let (urls, fingerprint) = (urls.to_vec(), fingerprint.map(str::to_owned));
        let older_ciphers = OlderCiphers::Never;
        let account =
            Self { urls, fingerprint, older_ciphers, owner, user, password, is_owner_login };
        DavSource::new(account).prepare().map_err(|error| error.to_string())
    }

    fn server(&self, url: &str) -> Result<(DavClient, String), SourceError> {
        let bad =
            || SourceError::Permanent("The CalDAV or CardDAV URL must begin with https://".into());
        let (origin, path) = multistatus::split_url(url.trim()).ok_or_else(bad)?;
        // Without a placeholder, every user would receive the administrator's own calendars.
        if !self.is_owner_login && !path.contains("{name}") && !path.contains("{local}") {
            return Err(SourceError::Permanent(format!(
                "With an administrator account, the URL must contain a placeholder for the user, \
                 as in {origin}/dav/{{name}}/"
            )));
        }
        let (local, domain) = self.owner.rsplit_once('@').unwrap_or((&self.owner, ""));
        let mut path = path.to_owned();
        for (placeholder, value) in
            [("{name}", &*self.owner), ("{local}", local), ("{domain}", domain)]
        {
            path = path
                .replace(placeholder, &utf8_percent_encode(value, PLACEHOLDER_VALUE).to_string());
        }
        Ok((DavClient::new(origin, self)?, path))
    }
}

/// The calendars and address books of one user.
pub struct DavSource {
    account: DavAccount,
    /// The server and path for each URL. This is filled on the first request.
    servers: Vec<(DavClient, String)>,
    /// The collections of other users in the most recent listing.
    shared: Vec<SourceFolder>,
}

fn propfind(properties: &str) -> String {
    format!(r#"<?xml version="1.0"?><propfind {NAMESPACES}><prop>{properties}</prop></propfind>"#)
}

/// Returns the resource at a path, or `None` if the server has no WebDAV resource there.
async fn probe(server: &DavClient, path: &str) -> Result<Option<DavResource>, SourceError> {
    match server.multistatus("PROPFIND", path, "0", propfind(COLLECTION_PROPERTIES)).await {
        Ok(found) => Ok(found.into_iter().next()),
        Err(SourceError::FolderUnreadable(_)) => Ok(None),
        Err(other) => Err(other),
    }
}

/// Returns the paths whose listings contain the owner's collections.
async fn discover_homes(
    server: &DavClient,
    path: &str,
    is_owner_login: bool,
) -> Result<Vec<String>, SourceError> {
    if !is_owner_login {
        let found =
            server.multistatus("PROPFIND", path, "0", propfind(COLLECTION_PROPERTIES)).await?;
        // Homes are accepted only from a principal resource. For other resources, some servers
        // return the homes of the authenticated user, who here is the administrator.
        let homes = found.into_iter().next().filter(|one| one.is_principal).map(|one| one.homes);
        return Ok(homes
            .filter(|homes| !homes.is_empty())
            .unwrap_or_else(|| vec![path.to_owned()]));
    }
    let (mut homes, mut exists) = (Vec::new(), false);
    let well_known =
        ["/.well-known/caldav", "/.well-known/carddav"].into_iter().filter(|_| path == "/");
    for start in std::iter::once(path).chain(well_known) {
        let Some(found) = probe(server, start).await? else { continue };
        exists = true;
        if found.role.is_some() {
            return Ok(vec![found.href]);
        }
        match found.current_principal {
            Some(principal) if found.homes.is_empty() => {
                homes
                    .extend(probe(server, &principal).await?.into_iter().flat_map(|one| one.homes));
            }
            _ => homes.extend(found.homes),
        }
    }
    if !exists {
        let url = server.url(path);
        return Err(SourceError::Permanent(format!(
            "No CalDAV or CardDAV service was found at {url}: check the URL"
        )));
    }
    homes.sort();
    homes.dedup();
    homes.truncate(MAX_HOMES);
    Ok(if homes.is_empty() { vec![path.to_owned()] } else { homes })
}

fn folder(server: &DavClient, found: DavResource) -> Option<Result<SourceFolder, SourceError>> {
    let role = found.role?;
    let path = match server.resolve("/", &found.href) {
        Ok(path) => path,
        Err(error) => return Some(Err(error)),
    };
    let name = if found.name.is_empty() { last_segment(&path) } else { found.name };
    Some(Ok(SourceFolder {
        key: server.url(&path),
        path: vec![name],
        role,
        subscribed: true,
        colour: found.colour,
        description: found.description,
    }))
}

impl DavSource {
    /// Creates the source without sending any request.
    pub fn new(account: DavAccount) -> Self {
        Self { account, servers: Vec::new(), shared: Vec::new() }
    }

    fn prepare(&mut self) -> Result<(), SourceError> {
        if self.servers.is_empty() {
            let servers = self.account.urls.iter().map(|url| self.account.server(url));
            self.servers = servers.collect::<Result<_, _>>()?;
        }
        Ok(())
    }

    /// Returns the server of a folder and the folder's path on it.
    fn locate(&mut self, folder: &SourceFolder) -> Result<(&DavClient, String), SourceError> {
        self.prepare()?;
        let mut all = self.servers.iter();
        all.find_map(|(server, _)| Some((server, server.resolve("/", &folder.key).ok()?)))
            .ok_or_else(|| {
                SourceError::FolderUnreadable("The collection is on a different server".into())
            })
    }

    async fn list_collections(&mut self) -> Result<Listing<SourceFolder>, SourceError> {
        self.prepare()?;
        self.shared.clear();
        let mut listing = Listing::<SourceFolder>::from(Vec::new());
        for (server, path) in &self.servers {
            let mut report = |path: &str, reason| {
                listing.problems.push(ImportProblem { subject: server.url(path), reason })
            };
            let homes = match discover_homes(server, path, self.account.is_owner_login).await {
                Ok(homes) => homes,
                Err(SourceError::FolderUnreadable(reason)) => {
                    report(path, reason);
                    continue;
                }
                Err(other) => return Err(other),
            };
            for home in homes {
                match server
                    .multistatus("PROPFIND", &home, "1", propfind(COLLECTION_PROPERTIES))
                    .await
                {
                    Ok(all) => {
                        for found in all {
                            match (found.is_shared, folder(server, found)) {
                                (true, Some(Ok(folder))) => self.shared.push(folder),
                                (false, Some(Ok(folder))) => listing.items.push(folder),
                                (false, Some(Err(error))) => report(path, error.to_string()),
                                _ => {}
                            }
                        }
                    }
                    Err(SourceError::FolderUnreadable(reason)) => report(path, reason),
                    Err(other) => return Err(other),
                }
            }
        }
        listing.items.sort_by(|a, b| a.key.cmp(&b.key));
        listing.items.dedup_by(|a, b| a.key == b.key);
        Ok(listing)
    }

    async fn list_objects(
        &mut self,
        folder: &SourceFolder,
    ) -> Result<Listing<SourceItem>, SourceError> {
        let (server, path) = self.locate(folder)?;
        let found = server.multistatus("PROPFIND", &path, "1", propfind(OBJECT_PROPERTIES)).await?;
        let mut entries = Vec::new();
        for one in found.into_iter().filter(|one| !one.is_collection) {
            // An href that cannot be resolved fails the whole folder, because a skipped object
            // would appear to have been deleted.
            let key = server
                .resolve(&path, &one.href)
                .map_err(|reason| SourceError::FolderUnreadable(reason.to_string()))?;
            if !key.ends_with('/') {
                let size = one.size.unwrap_or(DEFAULT_OBJECT_SIZE);
                entries.push(SourceItem {
                    key,
                    version: one.version,
                    size,
                    ..SourceItem::default()
                });
            }
        }
        Ok(entries.into())
    }

    async fn fetch_objects(
        &mut self,
        folder: &SourceFolder,
        entries: &[SourceItem],
    ) -> Result<Vec<FetchResult>, SourceError> {
        let (server, path) = self.locate(folder)?;
        let (report, data) = match folder.role {
            FolderRole::Contacts => ("r:addressbook-multiget", "r:address-data"),
            _ => ("c:calendar-multiget", "c:calendar-data"),
        };
        let hrefs: String =
            entries.iter().map(|one| format!("<href>{}</href>", escape(&*one.key))).collect();
        let body = format!(
            r#"<?xml version="1.0"?><{report} {NAMESPACES}><prop><getetag/><{data}/></prop>{hrefs}</{report}>"#
        );
        // On some servers, one damaged object fails the whole REPORT. Objects that are not returned
        // are fetched individually.
        let found = match server.multistatus("REPORT", &path, "0", body).await {
            Err(SourceError::FolderUnreadable(_)) => Vec::new(),
            other => other?,
        };
        let named =
            found.into_iter().filter_map(|one| Some((last_segment(&one.href), one.content?)));
        let mut texts: HashMap<String, String> = named.collect();
        let mut fetched = Vec::with_capacity(entries.len());
        for entry in entries {
            fetched.push(match texts.remove(&last_segment(&entry.key)) {
                Some(text) => FetchResult::Bytes(object_to_crlf(Bytes::from(text))),
                None => server.get(&entry.key).await?,
            });
        }
        Ok(fetched)
    }
}

impl ImportSource for DavSource {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<SourceFolder>, SourceError>> {
        Box::pin(self.list_collections())
    }

    fn list<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Listing<SourceItem>, SourceError>> {
        Box::pin(self.list_objects(folder))
    }

    fn fetch<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
        entries: &'a [SourceItem],
        _next: &'a [SourceItem],
    ) -> BoxFuture<'a, Result<Vec<FetchResult>, SourceError>> {
        Box::pin(self.fetch_objects(folder, entries))
    }

    fn omissions(&self) -> Option<ImportProblem> {
        let subject = "any WebDAV ACLs, calendar delegates and public links";
        Some(ImportProblem::new(subject, "they are not read, so set them again if they are needed"))
    }

    fn notes(&self) -> Vec<ImportProblem> {
        let reason = "the shared collection is not copied into this mailbox: it is migrated with \
            its owner";
        self.shared.iter().map(|folder| ImportProblem::new(folder.path.join("/"), reason)).collect()
    }

    fn skipped_folders(&self) -> Vec<SourceFolder> {
        self.shared.clone()
    }

    /// A missing `invite` property counts as an empty list, because a server may remove the
    /// property together with the last sharee.
    fn acl<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Option<Vec<AclEntry>>, SourceError>> {
        Box::pin(async {
            let (server, path) = self.locate(folder)?;
            let body = propfind(SHARING_PROPERTIES);
            let found = server.multistatus("PROPFIND", &path, "0", body).await?;
            Ok(found.into_iter().next().map(|collection| collection.sharees))
        })
    }
}
