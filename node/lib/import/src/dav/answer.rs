//! Parses WebDAV multistatus responses (RFC 4918 §13) and the URLs in them.

use crate::{Role, xml::Element};

/// One resource in a multistatus response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Resource {
    pub(super) href: String,
    pub(super) is_collection: bool,
    pub(super) is_principal: bool,
    /// This is set for calendars and address books.
    pub(super) role: Option<Role>,
    /// The collection belongs to another user and is only shared with this one.
    pub(super) is_shared: bool,
    pub(super) name: String,
    pub(super) colour: Option<String>,
    pub(super) version: String,
    pub(super) size: Option<u64>,
    /// The principal of the authenticated user.
    pub(super) asker: Option<String>,
    /// The calendar and address book homes of a principal.
    pub(super) homes: Vec<String>,
    pub(super) content: Option<String>,
}

pub(crate) fn resources(body: &[u8]) -> Result<Vec<Resource>, String> {
    let root = Element::read(&String::from_utf8_lossy(body))?;
    if root.tag != "multistatus" {
        return Err("the answer is not that of a WebDAV server".into());
    }
    Ok(root.all("response").filter_map(resource).collect())
}

fn resource(response: &Element) -> Option<Resource> {
    let is_good = |one: &&Element| one.child("status").is_none_or(|s| s.text.contains(" 200"));
    let lists: Vec<_> =
        response.all("propstat").filter(is_good).filter_map(|one| one.child("prop")).collect();
    let property = |tag: &str| lists.iter().find_map(|list| list.child(tag));
    let text = |tag: &str| Some(property(tag)?.text.trim()).filter(|text| !text.is_empty());
    let is = |tag: &str| property("resourcetype").is_some_and(|kinds| kinds.child(tag).is_some());
    let hrefs = |tag: &str| -> Vec<String> {
        let all = property(tag).into_iter().flat_map(|one| one.all("href"));
        all.map(|href| href.text.trim().to_owned()).collect()
    };
    let components = property("supported-calendar-component-set");
    let takes = |name: &str| components.is_some_and(|set| set.all("comp").any(|c| c.name == name));
    let role = match (is("addressbook"), is("calendar")) {
        (true, _) => Some(Role::Contacts),
        (_, true) if !takes("VEVENT") && takes("VTODO") => Some(Role::Tasks),
        (_, true) if !takes("VEVENT") && takes("VJOURNAL") => Some(Role::Notes),
        (_, true) => Some(Role::Calendar),
        _ => None,
    };
    Some(Resource {
        href: response.child("href")?.text.trim().to_owned(),
        is_collection: is("collection") || role.is_some(),
        is_principal: is("principal"),
        role,
        is_shared: is("shared"),
        name: text("displayname").unwrap_or_default().to_owned(),
        colour: text("calendar-color").and_then(colour),
        version: text("getetag").or_else(|| text("getlastmodified")).unwrap_or_default().to_owned(),
        size: text("getcontentlength").and_then(|size| size.parse().ok()),
        asker: hrefs("current-user-principal").pop(),
        homes: [hrefs("calendar-home-set"), hrefs("addressbook-home-set")].concat(),
        content: text("calendar-data").or_else(|| text("address-data")).map(|t| format!("{t}\n")),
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
pub(super) fn split(url: &str) -> Option<(String, &str)> {
    let (scheme, rest) = url.split_once("://").filter(|(scheme, _)| !scheme.contains('/'))?;
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let scheme = scheme.to_lowercase();
    let host = host.strip_suffix(if scheme == "https" { ":443" } else { ":80" }).unwrap_or(host);
    Some((format!("{scheme}://{}", host.to_lowercase()), if path.is_empty() { "/" } else { path }))
}

/// Percent-encodes all bytes except letters, digits and those in `unreserved`.
pub(super) fn encoded(text: &str, signs: &[u8]) -> String {
    let byte = |byte: u8| match byte.is_ascii_alphanumeric() || signs.contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(byte).collect()
}

/// Returns the last path segment, percent-decoded. A server may spell the same name with `%40` in
/// one response and `@` in another.
pub(super) fn last_name(path: &str) -> String {
    crate::text::percent_decoded(path.trim_end_matches('/').rsplit('/').next().unwrap_or_default())
}
