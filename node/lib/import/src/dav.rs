//! An import source for calendars and address books on a CalDAV (RFC 4791) or CardDAV (RFC 6352)
//! server, with discovery according to RFC 6764.

pub(crate) mod answer;
mod server;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quick_xml::escape::escape;
use zeroize::Zeroizing;

use self::{
    answer::{Resource, encoded, last_name},
    server::Server,
};
use crate::{Entry, Fetched, Folder, Listing, Problem, Role, Source, Trouble, text::crlf};

/// The size that is assumed for an object if the server reports none.
const USUAL_SIZE: u64 = 16 << 10;
/// Maximum number of home collections per principal.
const MAX_HOMES: usize = 16;

const SPACES: &str = r#"xmlns="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav" xmlns:r="urn:ietf:params:xml:ns:carddav" xmlns:a="http://apple.com/ns/ical/""#;
const OF_FOLDERS: &str = "<resourcetype/><displayname/><current-user-principal/><c:calendar-home-set/>\
     <r:addressbook-home-set/><c:supported-calendar-component-set/><a:calendar-color/>";
const OF_OBJECTS: &str = "<resourcetype/><getetag/><getlastmodified/><getcontentlength/>";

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
    /// The name of the collections' owner on the source server.
    pub person: String,
    /// The user name for authentication.
    pub user: String,
    pub password: Zeroizing<String>,
    /// Whether `user` is the owner. If not, it is an administrator, and only the URLs identify
    /// whose collections to read.
    pub is_own: bool,
}

impl DavAccount {
    /// Validates the account settings that do not depend on the owner.
    pub fn check(urls: &[String], fingerprint: Option<&str>, is_own: bool) -> Result<(), String> {
        if !(1..=4).contains(&urls.len()) || urls.iter().any(|url| url.len() > 1000) {
            return Err("calendars and contacts have 1 to 4 URLs, of 1000 bytes at most".into());
        }
        let (person, user, password) = Default::default();
        let (urls, fingerprint) = (urls.to_vec(), fingerprint.map(str::to_owned));
        let account = Self { urls, fingerprint, person, user, password, is_own };
        Dav::new(account).prepare().map_err(|trouble| trouble.to_string())
    }

    fn server(&self, url: &str) -> Result<(Server, String), Trouble> {
        let bad = || {
            Trouble::Lasting("The URL of calendars and contacts must begin with https://".into())
        };
        let (origin, path) = answer::split(url.trim()).ok_or_else(bad)?;
        // Without a placeholder, every user would receive the administrator's own calendars.
        if !self.is_own && !path.contains("{name}") && !path.contains("{local}") {
            return Err(Trouble::Lasting(format!(
                "With an administrator's sign-on the URL must name the person, as {origin}/dav/{{name}}/ does"
            )));
        }
        let (local, domain) = self.person.rsplit_once('@').unwrap_or((&self.person, ""));
        let mut path = path.to_owned();
        for (mark, value) in [("{name}", &*self.person), ("{local}", local), ("{domain}", domain)] {
            path = path.replace(mark, &encoded(value, b"-._~@"));
        }
        Ok((Server::new(origin, self)?, path))
    }
}

/// The calendars and address books of one user.
pub struct Dav {
    account: DavAccount,
    /// The server and path for each URL. This is filled on the first request.
    servers: Vec<(Server, String)>,
}

fn propfind(properties: &str) -> String {
    format!(r#"<?xml version="1.0"?><propfind {SPACES}><prop>{properties}</prop></propfind>"#)
}

/// Returns the resource at a path, or `None` if the server has no WebDAV resource there.
async fn look(server: &Server, path: &str) -> Result<Option<Resource>, Trouble> {
    match server.ask("PROPFIND", path, "0", propfind(OF_FOLDERS)).await {
        Ok(found) => Ok(found.into_iter().next()),
        Err(Trouble::Folder(_)) => Ok(None),
        Err(other) => Err(other),
    }
}

/// Returns the paths whose listings contain the owner's collections.
async fn homes(server: &Server, path: &str, is_own: bool) -> Result<Vec<String>, Trouble> {
    if !is_own {
        let found = server.ask("PROPFIND", path, "0", propfind(OF_FOLDERS)).await?;
        // On resources other than a principal, some servers return the homes of the authenticated
        // user.
        let homes = found.into_iter().next().filter(|one| one.is_principal).map(|one| one.homes);
        return Ok(homes
            .filter(|homes| !homes.is_empty())
            .unwrap_or_else(|| vec![path.to_owned()]));
    }
    let (mut homes, mut is_there) = (Vec::new(), false);
    let known = ["/.well-known/caldav", "/.well-known/carddav"].into_iter().filter(|_| path == "/");
    for start in std::iter::once(path).chain(known) {
        let Some(found) = look(server, start).await? else { continue };
        is_there = true;
        if found.role.is_some() {
            return Ok(vec![found.href]);
        }
        match found.asker {
            Some(asker) if found.homes.is_empty() => {
                homes.extend(look(server, &asker).await?.into_iter().flat_map(|one| one.homes));
            }
            _ => homes.extend(found.homes),
        }
    }
    if !is_there {
        let url = server.url(path);
        return Err(Trouble::Lasting(format!(
            "There is no CalDAV or CardDAV at {url}: check the URL"
        )));
    }
    homes.sort();
    homes.dedup();
    homes.truncate(MAX_HOMES);
    Ok(if homes.is_empty() { vec![path.to_owned()] } else { homes })
}

fn folder(server: &Server, found: Resource) -> Option<Result<Folder, Trouble>> {
    let role = found.role.filter(|_| !found.is_shared)?;
    let path = match server.path("/", &found.href) {
        Ok(path) => path,
        Err(elsewhere) => return Some(Err(elsewhere)),
    };
    let name = if found.name.is_empty() { last_name(&path) } else { found.name };
    Some(Ok(Folder {
        key: server.url(&path),
        path: vec![name],
        role,
        subscribed: true,
        colour: found.colour,
    }))
}

impl Dav {
    /// Creates the source without sending any request.
    pub fn new(account: DavAccount) -> Self {
        Self { account, servers: Vec::new() }
    }

    fn prepare(&mut self) -> Result<(), Trouble> {
        if self.servers.is_empty() {
            let servers = self.account.urls.iter().map(|url| self.account.server(url));
            self.servers = servers.collect::<Result<_, _>>()?;
        }
        Ok(())
    }

    /// Returns the server of a folder and the folder's path on it.
    fn place(&mut self, folder: &Folder) -> Result<(&Server, String), Trouble> {
        self.prepare()?;
        let mut all = self.servers.iter();
        all.find_map(|(server, _)| Some((server, server.path("/", &folder.key).ok()?)))
            .ok_or_else(|| Trouble::Folder("It is on another server".into()))
    }

    async fn collections(&mut self) -> Result<Listing<Folder>, Trouble> {
        self.prepare()?;
        let mut listing = Listing::<Folder>::from(Vec::new());
        for (server, path) in &self.servers {
            let mut note =
                |path: &str, why| listing.problems.push(Problem { what: server.url(path), why });
            let homes = match homes(server, path, self.account.is_own).await {
                Ok(homes) => homes,
                Err(Trouble::Folder(why)) => {
                    note(path, why);
                    continue;
                }
                Err(other) => return Err(other),
            };
            for home in homes {
                match server.ask("PROPFIND", &home, "1", propfind(OF_FOLDERS)).await {
                    Ok(all) => {
                        for found in all.into_iter().filter_map(|one| folder(server, one)) {
                            match found {
                                Ok(folder) => listing.found.push(folder),
                                Err(elsewhere) => note(path, elsewhere.to_string()),
                            }
                        }
                    }
                    Err(Trouble::Folder(why)) => note(path, why),
                    Err(other) => return Err(other),
                }
            }
        }
        listing.found.sort_by(|a, b| a.key.cmp(&b.key));
        listing.found.dedup_by(|a, b| a.key == b.key);
        Ok(listing)
    }

    async fn objects(&mut self, folder: &Folder) -> Result<Listing<Entry>, Trouble> {
        let (server, path) = self.place(folder)?;
        let found = server.ask("PROPFIND", &path, "1", propfind(OF_OBJECTS)).await?;
        let mut entries = Vec::new();
        for one in found.into_iter().filter(|one| !one.is_collection) {
            // Skipping the object would make it appear deleted, so the whole folder fails.
            let key =
                server.path(&path, &one.href).map_err(|why| Trouble::Folder(why.to_string()))?;
            if !key.ends_with('/') {
                let size = one.size.unwrap_or(USUAL_SIZE);
                entries.push(Entry { key, version: one.version, size, ..Entry::default() });
            }
        }
        Ok(entries.into())
    }

    async fn contents(
        &mut self,
        folder: &Folder,
        entries: &[Entry],
    ) -> Result<Vec<Fetched>, Trouble> {
        let (server, path) = self.place(folder)?;
        let (report, data) = match folder.role {
            Role::Contacts => ("r:addressbook-multiget", "r:address-data"),
            _ => ("c:calendar-multiget", "c:calendar-data"),
        };
        let hrefs: String =
            entries.iter().map(|one| format!("<href>{}</href>", escape(&*one.key))).collect();
        let body = format!(
            r#"<?xml version="1.0"?><{report} {SPACES}><prop><getetag/><{data}/></prop>{hrefs}</{report}>"#
        );
        // On some servers, one damaged object fails the whole REPORT. Objects that are not returned
        // are fetched individually.
        let found = match server.ask("REPORT", &path, "0", body).await {
            Err(Trouble::Folder(_)) => Vec::new(),
            other => other?,
        };
        let named = found.into_iter().filter_map(|one| Some((last_name(&one.href), one.content?)));
        let mut texts: HashMap<String, String> = named.collect();
        let mut fetched = Vec::with_capacity(entries.len());
        for entry in entries {
            fetched.push(match texts.remove(&last_name(&entry.key)) {
                Some(text) => Fetched::Bytes(crlf(Bytes::from(text))),
                None => server.get(&entry.key).await?,
            });
        }
        Ok(fetched)
    }
}

impl Source for Dav {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<Folder>, Trouble>> {
        Box::pin(self.collections())
    }

    fn list<'a>(
        &'a mut self,
        folder: &'a Folder,
    ) -> BoxFuture<'a, Result<Listing<Entry>, Trouble>> {
        Box::pin(self.objects(folder))
    }

    fn fetch<'a>(
        &'a mut self,
        folder: &'a Folder,
        entries: &'a [Entry],
        _next: &'a [Entry],
    ) -> BoxFuture<'a, Result<Vec<Fetched>, Trouble>> {
        Box::pin(self.contents(folder, entries))
    }
}
