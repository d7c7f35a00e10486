//! Parses WebDAV multistatus responses (RFC 4918 §13) and the URLs in them.

use posthouse_net::{percent, xml::Element};

use super::invite;
use crate::{FolderRole, acl::AclEntry, xml};

/// One resource in a multistatus response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DavResource {
    pub(super) href: String,
    pub(super) is_collection: bool,
    pub(super) is_principal: bool,
    /// The type of the collection, if the resource is a calendar or an address book.
    pub(super) role: Option<FolderRole>,
    /// The collection belongs to another user and is only shared with this one.
    pub(super) is_shared: bool,
    /// The users and groups with whom the owner has shared the collection.
    pub(super) sharees: Vec<AclEntry>,
    pub(super) name: String,
    pub(super) colour: Option<String>,
    pub(super) description: Option<String>,
    pub(super) version: String,
    pub(super) size: Option<u64>,
    /// The principal of the authenticated user.
    pub(super) current_principal: Option<String>,
    /// The calendar and address book homes of a principal.
    pub(super) homes: Vec<String>,
    pub(super) content: Option<String>,
}

pub(crate) fn parse_multistatus(body: &[u8]) -> Result<Vec<DavResource>, String> {
    let root = xml::parse(&String::from_utf8_lossy(body))?;
    if root.name.parts().1 != "multistatus" {
        return Err("the response is not a WebDAV multistatus document".into());
    }
    Ok(root.children_named("response").filter_map(parse_resource).collect())
}

fn parse_resource(response: &Element) -> Option<DavResource> {
    let is_ok =
        |one: &&Element| one.child_named("status").is_none_or(|s| s.text().contains(" 200"));
    let lists: Vec<_> = response
        .children_named("propstat")
        .filter(is_ok)
        .filter_map(|one| one.child_named("prop"))
        .collect();
    let property = |tag: &str| lists.iter().find_map(|list| list.child_named(tag));
    let text =
        |tag: &str| Some(property(tag)?.text().trim().to_owned()).filter(|text| !text.is_empty());
    let is =
        |tag: &str| property("resourcetype").is_some_and(|kinds| kinds.child_named(tag).is_some());
    let hrefs = |tag: &str| -> Vec<String> {
        let all = property(tag).into_iter().flat_map(|one| one.children_named("href"));
        all.map(|href| href.text().trim().to_owned()).collect()
    };
    let components = property("supported-calendar-component-set");
    let supports = |name: &str| {
        components.is_some_and(|set| {
            set.children_named("comp").any(|c| c.attribute("name") == Some(name))
        })
    };
    let role = match (is("addressbook"), is("calendar")) {
        (true, _) => Some(FolderRole::Contacts),
        (_, true) if !supports("VEVENT") && supports("VTODO") => Some(FolderRole::Tasks),
        (_, true) if !supports("VEVENT") && supports("VJOURNAL") => Some(FolderRole::Notes),
        (_, true) => Some(FolderRole::Calendar),
        _ => None,
    };
    let href = response.child_named("href")?.text().trim().to_owned();
    // Nextcloud has no resource type for a collection of another user, but marks its name.
    let is_nextcloud_share =
        property("owner-principal").is_some() && last_segment(&href).contains("_shared_by_");
    Some(DavResource {
        href,
        is_collection: is("collection") || role.is_some(),
        is_principal: is("principal"),
        role,
        is_shared: is("shared") || is_nextcloud_share,
        sharees: invite::parse(lists.iter().flat_map(|list| list.children_named("invite"))),
        name: text("displayname").unwrap_or_default(),
        colour: text("calendar-color").as_deref().and_then(colour),
        description: text("calendar-description").or_else(|| text("addressbook-description")),
        version: text("getetag").or_else(|| text("getlastmodified")).unwrap_or_default(),
        size: text("getcontentlength").and_then(|size| size.parse().ok()),
        current_principal: hrefs("current-user-principal").pop(),
        homes: [hrefs("calendar-home-set"), hrefs("addressbook-home-set")].concat(),
        content: text("calendar-data").or_else(|| text("address-data")).map(|t| t + "\n"),
    })
}

/// Normalises a colour to `#rrggbb`, dropping the two optional digits for opacity.
pub(crate) fn colour(text: &str) -> Option<String> {
    let digits = text.strip_prefix('#')?.get(..6)?;
    digits
        .bytes()
        .all(|byte| byte.is_ascii_hexdigit())
        .then(|| format!("#{}", digits.to_lowercase()))
}

/// Splits a URL into its normalised origin (`https://host:port`) and its path. Returns `None` if it
/// is not an absolute URL.
pub(super) fn split_url(url: &str) -> Option<(String, &str)> {
    let (scheme, rest) = url.split_once("://").filter(|(scheme, _)| !scheme.contains('/'))?;
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let scheme = scheme.to_lowercase();
    let host = host.strip_suffix(if scheme == "https" { ":443" } else { ":80" }).unwrap_or(host);
    Some((format!("{scheme}://{}", host.to_lowercase()), if path.is_empty() { "/" } else { path }))
}

/// Returns the last path segment, percent-decoded. A server may spell the same name with `%40` in
/// one response and `@` in another.
pub(super) fn last_segment(path: &str) -> String {
    percent::decode(path.trim_end_matches('/').rsplit('/').next().unwrap_or_default()).into_owned()
}
