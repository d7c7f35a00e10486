//! Paths below `/dav/`. A path is decoded once on input, compared as a value, and encoded once on
//! output.

use std::fmt;

use posthouse_net::percent;
use uuid::Uuid;

/// The maximum length of a path segment, in bytes of UTF-8. The store takes names of 255 bytes, and
/// Outlook's add-in asks for an extension in addition.
const MAX_SEGMENT_LEN: usize = 259;
/// The slug of the scheduling inbox in a calendar home. No calendar can use it.
pub const INBOX: &str = "inbox";
/// The slug of the scheduling outbox, which receives free/busy requests. No calendar can use it.
pub const OUTBOX: &str = "outbox";

/// The resource that a path identifies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum DavPath {
    /// `/dav/`
    Root,
    /// `/dav/principals/`
    Principals,
    /// `/dav/principals/<account>/`
    Principal(Uuid),
    /// `/dav/principals/<account>/calendar-proxy-read/`, and `calendar-proxy-write`
    ProxyGroup(Uuid, ProxyAccess),
    /// `/dav/cal/<account>/`, `/dav/card/<account>/`
    Home(Home),
    /// `/dav/cal/<account>/inbox/`
    Inbox(Uuid),
    /// `/dav/cal/<account>/inbox/<name>`
    InboxItem(Uuid, String),
    /// `/dav/cal/<account>/outbox/`
    Outbox(Uuid),
    /// `/dav/cal/<account>/<slug>/`: a calendar or an address book.
    Collection(Home, String),
    /// `/dav/cal/<account>/<slug>/<name>`: an event, a task or a card.
    Object(Home, String, String),
}

/// A user's calendar home or address book home.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Home {
    pub kind: HomeKind,
    pub owner: Uuid,
}

/// The kind of collections that a home contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HomeKind {
    /// `/dav/cal/`
    Calendars,
    /// `/dav/card/`
    AddressBooks,
}

/// The access that the members of a proxy group have to its owner's calendars.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProxyAccess {
    Read,
    Write,
}

impl ProxyAccess {
    pub const ALL: [Self; 2] = [Self::Read, Self::Write];

    /// Returns the last segment of the group's path.
    pub fn slug(self) -> &'static str {
        match self {
            Self::Read => "calendar-proxy-read",
            Self::Write => "calendar-proxy-write",
        }
    }
}

/// The reason why a path identifies no resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathError {
    /// The path is outside the URL layout (404).
    NotFound,
    /// A segment is not a valid name, such as `..`, or has control characters or more than 259
    /// bytes (400).
    InvalidName,
}

impl DavPath {
    /// Returns the owner of the home that contains the resource.
    pub fn owner(&self) -> Option<Uuid> {
        match self {
            Self::Root | Self::Principals | Self::Principal(_) | Self::ProxyGroup(..) => None,
            Self::Inbox(owner) | Self::InboxItem(owner, _) | Self::Outbox(owner) => Some(*owner),
            Self::Home(home) | Self::Collection(home, _) | Self::Object(home, ..) => {
                Some(home.owner)
            }
        }
    }

    /// Parses a request path, or an href from a body or from `Destination`, which may be an
    /// absolute URL.
    pub fn parse(href: &str) -> Result<Self, PathError> {
        let path = split_url(href).map_or(href, |(_, path)| path);
        let path = path.split(['?', '#']).next().unwrap_or_default();
        let path = path.strip_prefix('/').ok_or(PathError::NotFound)?;
        let mut parts = path.strip_suffix('/').unwrap_or(path).split('/').map(decode_segment);
        let mut next = || parts.next().transpose();
        if next()?.as_deref() != Some("dav") {
            return Err(PathError::NotFound);
        }
        let Some(area) = next()? else { return Ok(Self::Root) };
        let owner = match next()? {
            // Only the hyphenated form is accepted, because clients would treat other forms of the
            // same UUID as different URLs.
            Some(owner) if owner.len() == 36 => {
                Some(Uuid::try_parse(&owner).map_err(|_| PathError::NotFound)?)
            }
            Some(_) => return Err(PathError::NotFound),
            None => None,
        };
        let (slug, name) = (next()?, next()?);
        if next()?.is_some() {
            return Err(PathError::NotFound);
        }
        let kind = match (area.as_str(), owner, &slug) {
            ("principals", None, _) => return Ok(Self::Principals),
            ("principals", Some(owner), None) => return Ok(Self::Principal(owner)),
            ("principals", Some(owner), Some(slug)) if name.is_none() => {
                let access = ProxyAccess::ALL.into_iter().find(|one| one.slug() == slug.as_str());
                return access.map(|one| Self::ProxyGroup(owner, one)).ok_or(PathError::NotFound);
            }
            ("cal", ..) => HomeKind::Calendars,
            ("card", ..) => HomeKind::AddressBooks,
            _ => return Err(PathError::NotFound),
        };
        let owner = owner.ok_or(PathError::NotFound)?;
        let home = Home { kind, owner };
        Ok(match (kind, slug, name) {
            (_, None, _) => Self::Home(home),
            (HomeKind::Calendars, Some(slug), None) if slug == INBOX => Self::Inbox(owner),
            (HomeKind::Calendars, Some(slug), Some(name)) if slug == INBOX => {
                Self::InboxItem(owner, name)
            }
            (HomeKind::Calendars, Some(slug), None) if slug == OUTBOX => Self::Outbox(owner),
            (HomeKind::Calendars, Some(slug), Some(_)) if slug == OUTBOX => {
                return Err(PathError::NotFound);
            }
            (_, Some(slug), None) => Self::Collection(home, slug),
            (_, Some(slug), Some(name)) => Self::Object(home, slug, name),
        })
    }

    /// Returns the host and port of an absolute URL. `Destination` can name another server.
    pub fn host(href: &str) -> Option<&str> {
        split_url(href).map(|(host, _)| host)
    }
}

/// Formats the percent-encoded path, with a trailing slash for collections.
impl fmt::Display for DavPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let home = |owner: &Uuid| Home { kind: HomeKind::Calendars, owner: *owner };
        match self {
            Self::Root => f.write_str("/dav/"),
            Self::Principals => f.write_str("/dav/principals/"),
            Self::Principal(owner) => write!(f, "/dav/principals/{owner}/"),
            Self::ProxyGroup(owner, access) => {
                write!(f, "{}{}/", Self::Principal(*owner), access.slug())
            }
            Self::Home(home) => home.fmt(f),
            Self::Inbox(owner) => write!(f, "{}{INBOX}/", home(owner)),
            Self::InboxItem(owner, name) => {
                write!(f, "{}{INBOX}/{}", home(owner), percent::encode(name))
            }
            Self::Outbox(owner) => write!(f, "{}{OUTBOX}/", home(owner)),
            Self::Collection(home, slug) => write!(f, "{home}{}/", percent::encode(slug)),
            Self::Object(home, slug, name) => {
                write!(f, "{home}{}/{}", percent::encode(slug), percent::encode(name))
            }
        }
    }
}

impl fmt::Display for Home {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            HomeKind::Calendars => "cal",
            HomeKind::AddressBooks => "card",
        };
        write!(f, "/dav/{kind}/{}/", self.owner)
    }
}

/// Splits an absolute URL into host and path.
fn split_url(href: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = href.split_once("://")?;
    // A path can contain `://` too.
    if scheme.contains('/') {
        return None;
    }
    Some(rest.split_at(rest.find('/').unwrap_or(rest.len())))
}

/// Percent-decodes a path segment once. As in browsers, a `%` that starts no escape is taken
/// literally.
fn decode_segment(part: &str) -> Result<String, PathError> {
    let name = percent::percent_decode_str(part)
        .decode_utf8()
        .map_err(|_| PathError::InvalidName)?
        .into_owned();
    match name.as_str() {
        "" => Err(PathError::NotFound),
        "." | ".." => Err(PathError::InvalidName),
        _ if name.len() > MAX_SEGMENT_LEN || name.contains(char::is_control) => {
            Err(PathError::InvalidName)
        }
        _ => Ok(name),
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    const OWNER: Uuid = Uuid::from_u128(0x018f_0000_0000_7000_8000_0000_0000_00ab);
    const CALENDARS: Home = Home { kind: HomeKind::Calendars, owner: OWNER };

    #[test]
    fn equivalent_hrefs_parse_to_the_same_path() {
        let home = format!("/dav/cal/{OWNER}");
        let object = |name: &str| Ok(DavPath::Object(CALENDARS, "work".into(), name.into()));
        for (href, expected) in [
            ("/dav".into(), Ok(DavPath::Root)),
            ("/dav/".into(), Ok(DavPath::Root)),
            ("https://example.com/dav/".into(), Ok(DavPath::Root)),
            ("/dav/principals".into(), Ok(DavPath::Principals)),
            (format!("/dav/principals/{OWNER}"), Ok(DavPath::Principal(OWNER))),
            (home.to_uppercase().replace("/DAV/CAL", "/dav/cal"), Ok(DavPath::Home(CALENDARS))),
            (format!("{home}/inbox"), Ok(DavPath::Inbox(OWNER))),
            (format!("{home}/inbox/a.ics"), Ok(DavPath::InboxItem(OWNER, "a.ics".into()))),
            (format!("{home}/outbox/"), Ok(DavPath::Outbox(OWNER))),
            (format!("{home}/work/"), Ok(DavPath::Collection(CALENDARS, "work".into()))),
            (format!("{home}/work/a%40b.ics"), object("a@b.ics")),
            (format!("{home}/w%6Frk/a@b.ics"), object("a@b.ics")),
            (format!("http://example.com:8080{home}/%77ork/a%2fb%2Fc%2520+"), object("a/b/c%20+")),
            (format!("{home}/work/100%"), object("100%")),
            (format!("{home}/work/%zz%4"), object("%zz%4")),
            (format!("{home}/work/%C3%BC?x=/#y"), object("ü")),
            (format!("{home}/work/http://x"), Err(PathError::NotFound)),
            (format!("/dav/card/{OWNER}/inbox/"), {
                Ok(DavPath::Collection(
                    Home { kind: HomeKind::AddressBooks, owner: OWNER },
                    "inbox".into(),
                ))
            }),
            (format!("{home}/../x/"), Err(PathError::InvalidName)),
            (format!("{home}/work/%2e%2E"), Err(PathError::InvalidName)),
            (format!("{home}/work/a%00"), Err(PathError::InvalidName)),
            (format!("{home}/work/%FC"), Err(PathError::InvalidName)),
            (format!("{home}/work/{}", "%C3%BC".repeat(130)), Err(PathError::InvalidName)),
            (format!("{home}/work/{}", "%C3%BC".repeat(127)), object(&"ü".repeat(127))),
            (format!("{home}//x"), Err(PathError::NotFound)),
            (format!("{home}/outbox/x"), Err(PathError::NotFound)),
            (format!("/dav/cal/{}/", OWNER.simple()), Err(PathError::NotFound)),
            (format!("/dav/principals/{OWNER}/x"), Err(PathError::NotFound)),
            ("/dav/cal/".into(), Err(PathError::NotFound)),
            ("/david/".into(), Err(PathError::NotFound)),
            ("dav/".into(), Err(PathError::NotFound)),
            ("https://example.com".into(), Err(PathError::NotFound)),
            ("".into(), Err(PathError::NotFound)),
        ] {
            assert_eq!(DavPath::parse(&href), expected, "{href}");
        }
        assert_eq!(DavPath::host("https://example.com:443/dav/"), Some("example.com:443"));
        assert_eq!(DavPath::host("/dav/a://b"), None);
    }

    #[test]
    fn arbitrary_names_round_trip() {
        let mut random = StdRng::seed_from_u64(7);
        let chars: Vec<char> = " %+/?#&<>\"'@:;=ü€😀a0.-_~\\{}[]|^`".chars().collect();
        for _ in 0..5_000 {
            let mut name = || -> String {
                let length = random.random_range(1..12);
                (0..length).map(|_| chars[random.random_range(0..chars.len())]).collect()
            };
            let (slug, name) = (name(), name());
            if [&slug, &name].iter().any(|name| matches!(name.as_str(), "." | "..")) {
                continue;
            }
            let collection = DavPath::Collection(CALENDARS, slug.clone());
            for path in [collection, DavPath::Object(CALENDARS, slug, name)] {
                let text = path.to_string();
                assert_eq!(DavPath::parse(&text), Ok(path.clone()), "{text}");
                assert_eq!(DavPath::parse(&format!("https://example.com{text}")), Ok(path));
                assert!(text.is_ascii() && !text.contains([' ', '"', '+', '@', '?', '#']));
            }
        }
    }
}
