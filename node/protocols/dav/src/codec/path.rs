//! Paths below `/dav/`. A path is decoded once on input, compared as a value, and encoded once on
//! output.

use std::fmt;

use uuid::Uuid;

/// The maximum length of a path segment, in bytes of UTF-8.
const MAX_NAME: usize = 255;
/// The slug of the scheduling inbox in a calendar home. No calendar can use it.
pub const INBOX: &str = "inbox";
/// The slug of the scheduling outbox, which receives free/busy requests. No calendar can use it.
pub const OUTBOX: &str = "outbox";

/// The resource that a path identifies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Path {
    /// `/dav/`
    Root,
    /// `/dav/principals/`
    Principals,
    /// `/dav/principals/<account>/`
    Principal(Uuid),
    /// `/dav/cal/<account>/`, `/dav/card/<account>/`
    Home(Home),
    /// `/dav/cal/<account>/inbox/`
    Inbox(Uuid),
    /// `/dav/cal/<account>/inbox/<name>`
    Invitation(Uuid, String),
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
    pub shelf: Shelf,
    pub owner: Uuid,
}

/// The kind of collections that a home contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Shelf {
    /// `/dav/cal/`
    Calendars,
    /// `/dav/card/`
    Cards,
}

/// The reason why a path identifies no resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadPath {
    /// The path is outside the URL layout (404).
    Elsewhere,
    /// A segment is not a valid name, such as `..`, or has control characters or more than 255
    /// bytes (400).
    Name,
}

impl Path {
    /// Returns the owner of the home that contains the resource.
    pub fn owner(&self) -> Option<Uuid> {
        match self {
            Self::Root | Self::Principals | Self::Principal(_) => None,
            Self::Inbox(owner) | Self::Invitation(owner, _) | Self::Outbox(owner) => Some(*owner),
            Self::Home(home) | Self::Collection(home, _) | Self::Object(home, ..) => {
                Some(home.owner)
            }
        }
    }

    /// Parses a request path, or an href from a body or from `Destination`, which may be an
    /// absolute URL.
    pub fn parse(href: &str) -> Result<Self, BadPath> {
        let path = split(href).map_or(href, |(_, path)| path);
        let path = path.split(['?', '#']).next().unwrap_or_default();
        let path = path.strip_prefix('/').ok_or(BadPath::Elsewhere)?;
        let mut parts = path.strip_suffix('/').unwrap_or(path).split('/').map(decode);
        let mut next = || parts.next().transpose();
        if next()?.as_deref() != Some("dav") {
            return Err(BadPath::Elsewhere);
        }
        let Some(area) = next()? else { return Ok(Self::Root) };
        let owner = match next()? {
            // Only the hyphenated form is accepted, because clients would treat other forms of the
            // same UUID as different URLs.
            Some(owner) if owner.len() == 36 => {
                Some(Uuid::try_parse(&owner).map_err(|_| BadPath::Elsewhere)?)
            }
            Some(_) => return Err(BadPath::Elsewhere),
            None => None,
        };
        let (slug, name) = (next()?, next()?);
        if next()?.is_some() {
            return Err(BadPath::Elsewhere);
        }
        let shelf = match (area.as_str(), owner, &slug) {
            ("principals", None, _) => return Ok(Self::Principals),
            ("principals", Some(owner), None) => return Ok(Self::Principal(owner)),
            ("cal", ..) => Shelf::Calendars,
            ("card", ..) => Shelf::Cards,
            _ => return Err(BadPath::Elsewhere),
        };
        let owner = owner.ok_or(BadPath::Elsewhere)?;
        let home = Home { shelf, owner };
        Ok(match (shelf, slug, name) {
            (_, None, _) => Self::Home(home),
            (Shelf::Calendars, Some(slug), None) if slug == INBOX => Self::Inbox(owner),
            (Shelf::Calendars, Some(slug), Some(name)) if slug == INBOX => {
                Self::Invitation(owner, name)
            }
            (Shelf::Calendars, Some(slug), None) if slug == OUTBOX => Self::Outbox(owner),
            (Shelf::Calendars, Some(slug), Some(_)) if slug == OUTBOX => {
                return Err(BadPath::Elsewhere);
            }
            (_, Some(slug), None) => Self::Collection(home, slug),
            (_, Some(slug), Some(name)) => Self::Object(home, slug, name),
        })
    }

    /// Returns the host and port of an absolute URL. `Destination` can name another server.
    pub fn host(href: &str) -> Option<&str> {
        split(href).map(|(host, _)| host)
    }
}

/// Formats the percent-encoded path, with a trailing slash for collections.
impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let home = |owner: &Uuid| Home { shelf: Shelf::Calendars, owner: *owner };
        match self {
            Self::Root => f.write_str("/dav/"),
            Self::Principals => f.write_str("/dav/principals/"),
            Self::Principal(owner) => write!(f, "/dav/principals/{owner}/"),
            Self::Home(home) => home.fmt(f),
            Self::Inbox(owner) => write!(f, "{}{INBOX}/", home(owner)),
            Self::Invitation(owner, name) => write!(f, "{}{INBOX}/{}", home(owner), Encoded(name)),
            Self::Outbox(owner) => write!(f, "{}{OUTBOX}/", home(owner)),
            Self::Collection(home, slug) => write!(f, "{home}{}/", Encoded(slug)),
            Self::Object(home, slug, name) => {
                write!(f, "{home}{}/{}", Encoded(slug), Encoded(name))
            }
        }
    }
}

impl fmt::Display for Home {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shelf = match self.shelf {
            Shelf::Calendars => "cal",
            Shelf::Cards => "card",
        };
        write!(f, "/dav/{shelf}/{}/", self.owner)
    }
}

/// Splits an absolute URL into host and path.
fn split(href: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = href.split_once("://")?;
    // A path can contain `://` too.
    if scheme.contains('/') {
        return None;
    }
    Some(rest.split_at(rest.find('/').unwrap_or(rest.len())))
}

/// Percent-decodes a path segment once. As in browsers, a `%` that starts no escape is taken
/// literally.
fn decode(part: &str) -> Result<String, BadPath> {
    let digit = |byte: Option<&u8>| byte.and_then(|byte| (*byte as char).to_digit(16));
    let (bytes, mut at) = (part.as_bytes(), 0);
    let mut decoded = Vec::with_capacity(bytes.len());
    while let Some(byte) = bytes.get(at) {
        match (byte, digit(bytes.get(at + 1)), digit(bytes.get(at + 2))) {
            (b'%', Some(high), Some(low)) => {
                decoded.push((high * 16 + low) as u8);
                at += 3;
            }
            _ => {
                decoded.push(*byte);
                at += 1;
            }
        }
    }
    let name = String::from_utf8(decoded).map_err(|_| BadPath::Name)?;
    match name.as_str() {
        "" => Err(BadPath::Elsewhere),
        "." | ".." => Err(BadPath::Name),
        _ if name.len() > MAX_NAME || name.contains(char::is_control) => Err(BadPath::Name),
        _ => Ok(name),
    }
}

/// Formats a path segment, percent-encoding all but the unreserved characters, which no client
/// alters.
struct Encoded<'a>(&'a str);

impl fmt::Display for Encoded<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for byte in self.0.bytes() {
            match byte {
                b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
                    fmt::Write::write_char(f, byte as char)?;
                }
                _ => write!(f, "%{byte:02X}")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng, rngs::StdRng};

    use super::*;

    const OWNER: Uuid = Uuid::from_u128(0x018f_0000_0000_7000_8000_0000_0000_00ab);
    const CALENDARS: Home = Home { shelf: Shelf::Calendars, owner: OWNER };

    #[test]
    fn spellings_of_one_address_are_equal() {
        let home = format!("/dav/cal/{OWNER}");
        let object = |name: &str| Ok(Path::Object(CALENDARS, "work".into(), name.into()));
        for (href, expected) in [
            ("/dav".into(), Ok(Path::Root)),
            ("/dav/".into(), Ok(Path::Root)),
            ("https://example.com/dav/".into(), Ok(Path::Root)),
            ("/dav/principals".into(), Ok(Path::Principals)),
            (format!("/dav/principals/{OWNER}"), Ok(Path::Principal(OWNER))),
            (home.to_uppercase().replace("/DAV/CAL", "/dav/cal"), Ok(Path::Home(CALENDARS))),
            (format!("{home}/inbox"), Ok(Path::Inbox(OWNER))),
            (format!("{home}/inbox/a.ics"), Ok(Path::Invitation(OWNER, "a.ics".into()))),
            (format!("{home}/outbox/"), Ok(Path::Outbox(OWNER))),
            (format!("{home}/work/"), Ok(Path::Collection(CALENDARS, "work".into()))),
            (format!("{home}/work/a%40b.ics"), object("a@b.ics")),
            (format!("{home}/w%6Frk/a@b.ics"), object("a@b.ics")),
            (format!("http://example.com:8080{home}/%77ork/a%2fb%2Fc%2520+"), object("a/b/c%20+")),
            (format!("{home}/work/100%"), object("100%")),
            (format!("{home}/work/%zz%4"), object("%zz%4")),
            (format!("{home}/work/%C3%BC?x=/#y"), object("ü")),
            (format!("{home}/work/http://x"), Err(BadPath::Elsewhere)),
            (format!("/dav/card/{OWNER}/inbox/"), {
                Ok(Path::Collection(Home { shelf: Shelf::Cards, owner: OWNER }, "inbox".into()))
            }),
            (format!("{home}/../x/"), Err(BadPath::Name)),
            (format!("{home}/work/%2e%2E"), Err(BadPath::Name)),
            (format!("{home}/work/a%00"), Err(BadPath::Name)),
            (format!("{home}/work/%FC"), Err(BadPath::Name)),
            (format!("{home}/work/{}", "%C3%BC".repeat(128)), Err(BadPath::Name)),
            (format!("{home}/work/{}", "%C3%BC".repeat(127)), object(&"ü".repeat(127))),
            (format!("{home}//x"), Err(BadPath::Elsewhere)),
            (format!("{home}/outbox/x"), Err(BadPath::Elsewhere)),
            (format!("/dav/cal/{}/", OWNER.simple()), Err(BadPath::Elsewhere)),
            (format!("/dav/principals/{OWNER}/x"), Err(BadPath::Elsewhere)),
            ("/dav/cal/".into(), Err(BadPath::Elsewhere)),
            ("/david/".into(), Err(BadPath::Elsewhere)),
            ("dav/".into(), Err(BadPath::Elsewhere)),
            ("https://example.com".into(), Err(BadPath::Elsewhere)),
            ("".into(), Err(BadPath::Elsewhere)),
        ] {
            assert_eq!(Path::parse(&href), expected, "{href}");
        }
        assert_eq!(Path::host("https://example.com:443/dav/"), Some("example.com:443"));
        assert_eq!(Path::host("/dav/a://b"), None);
    }

    #[test]
    fn any_name_comes_back() {
        let mut random = StdRng::seed_from_u64(7);
        let letters: Vec<char> = " %+/?#&<>\"'@:;=ü€😀a0.-_~\\{}[]|^`".chars().collect();
        for _ in 0..5_000 {
            let mut name = || -> String {
                let length = random.random_range(1..12);
                (0..length).map(|_| letters[random.random_range(0..letters.len())]).collect()
            };
            let (slug, name) = (name(), name());
            if [&slug, &name].iter().any(|name| matches!(name.as_str(), "." | "..")) {
                continue;
            }
            let collection = Path::Collection(CALENDARS, slug.clone());
            for path in [collection, Path::Object(CALENDARS, slug, name)] {
                let text = path.to_string();
                assert_eq!(Path::parse(&text), Ok(path.clone()), "{text}");
                assert_eq!(Path::parse(&format!("https://example.com{text}")), Ok(path));
                assert!(text.is_ascii() && !text.contains([' ', '"', '+', '@', '?', '#']));
            }
        }
    }
}
