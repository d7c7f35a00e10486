//! Calendars and address books on a server of CalDAV (RFC 4791) and CardDAV (RFC 6352), found as RFC 6764 says.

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

/// What an object is taken to have where the server does not say.
const USUAL_SIZE: u64 = 16 << 10;
/// Most homes of one principal.
const MAX_HOMES: usize = 16;

const SPACES: &str = r#"xmlns="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav" xmlns:r="urn:ietf:params:xml:ns:carddav" xmlns:a="http://apple.com/ns/ical/""#;
const OF_FOLDERS: &str = "<resourcetype/><displayname/><current-user-principal/><c:calendar-home-set/>\
     <r:addressbook-home-set/><c:supported-calendar-component-set/><a:calendar-color/>";
const OF_OBJECTS: &str = "<resourcetype/><getetag/><getlastmodified/><getcontentlength/>";

/// Where somebody's calendars and address books are, and who asks for them. Deliberately without Debug.
#[derive(Clone)]
pub struct DavAccount {
    /// The server, a principal, a home or one collection; several where calendars and contacts are apart. `{name}` in a path stands
    /// for `person`, `{local}` and `{domain}` for what is before and behind its `@`.
    pub urls: Vec<String>,
    /// SHA-256 of a certificate that is trusted.
    pub fingerprint: Option<String>,
    /// Whose they are, as that server calls the person.
    pub person: String,
    /// Who signs on.
    pub user: String,
    /// With what.
    pub password: Zeroizing<String>,
    /// Whether that is the person. If not, it is an administrator, and only the URLs can say whose folders are meant.
    pub is_own: bool,
}

impl DavAccount {
    /// What is wrong with these fields of an account, whoever the person is.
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
        // or else everybody would get the administrator's own calendars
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

/// The calendars and address books of one person.
pub struct Dav {
    account: DavAccount,
    /// One for each URL, with its path; from the first question on.
    servers: Vec<(Server, String)>,
}

fn propfind(properties: &str) -> String {
    format!(r#"<?xml version="1.0"?><propfind {SPACES}><prop>{properties}</prop></propfind>"#)
}

/// What is at a path; `None` if the server has nothing there that speaks WebDAV.
async fn look(server: &Server, path: &str) -> Result<Option<Resource>, Trouble> {
    match server.ask("PROPFIND", path, "0", propfind(OF_FOLDERS)).await {
        Ok(found) => Ok(found.into_iter().next()),
        Err(Trouble::Folder(_)) => Ok(None),
        Err(other) => Err(other),
    }
}

/// The paths whose listings have the person's collections.
async fn homes(server: &Server, path: &str, is_own: bool) -> Result<Vec<String>, Trouble> {
    if !is_own {
        let found = server.ask("PROPFIND", path, "0", propfind(OF_FOLDERS)).await?;
        // elsewhere, some servers name the homes of who asks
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
    /// Asks nothing yet.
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

    /// The server of a folder, and its path there.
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
            // left out, it would be taken for deleted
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
        // one broken object fails the whole report on some servers: what does not come is asked for by itself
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
