//! Request headers that affect DAV semantics (RFC 9110 §13, RFC 4918 §10, RFC 6638 §8, RFC 7240).

use super::error::RequestError;

/// The names of the headers that [`DavHeaders`] represents.
const KNOWN_HEADERS: &[&str] = &[
    "if",
    "if-match",
    "if-none-match",
    "if-schedule-tag-match",
    "depth",
    "prefer",
    "brief",
    "overwrite",
    "destination",
    "schedule-reply",
    "timeout",
];

/// The parsed DAV headers of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DavHeaders {
    pub preconditions: Preconditions,
    /// `Depth`. The default depends on the method.
    pub depth: Option<Depth>,
    /// `Prefer: return=minimal` or `Brief: t`: missing properties are omitted from the response.
    pub minimal: bool,
    /// `Prefer: return=representation`: the response to a PUT should contain the stored object.
    pub representation: bool,
    /// `Overwrite`: COPY and MOVE may replace the destination.
    pub overwrite: bool,
    /// `Destination`, unparsed.
    pub destination: Option<String>,
    /// `Schedule-Reply`: the organizer is notified when an invitation is deleted.
    pub schedule_reply: bool,
    /// `Timeout` in seconds, or `None` if the client gives no finite value.
    pub timeout: Option<u32>,
}

/// The value of the `Depth` header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// The resource alone.
    Zero,
    /// The resource and its direct members.
    One,
    /// The resource and all of its descendants.
    Infinity,
}

/// The conditional headers of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preconditions {
    if_match: Option<EntityTags>,
    if_none_match: Option<EntityTags>,
    schedule_tag: Option<String>,
    /// The lists of the `If` header. All conditions of at least one list must be true.
    if_lists: Option<Vec<Vec<IfCondition>>>,
}

/// Entity tags, without quotes.
///
/// The weak marker is ignored. All of this server's tags are strong, but a compressing proxy marks
/// them as weak, and a client behind such a proxy must still be able to save.
#[derive(Clone, Debug, PartialEq, Eq)]
enum EntityTags {
    Any,
    List(Vec<String>),
}

/// A condition in an `If` header.
#[derive(Clone, Debug, PartialEq, Eq)]
struct IfCondition {
    negated: bool,
    /// The entity tag, or `None` for a lock token. This server has no locks.
    tag: Option<String>,
}

impl DavHeaders {
    /// Parses the headers of a request, ignoring those that are unrelated to DAV.
    pub fn parse<'a>(
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    ) -> Result<Self, RequestError> {
        let mut found = Self {
            preconditions: Preconditions::default(),
            depth: None,
            minimal: false,
            representation: false,
            overwrite: true,
            destination: None,
            schedule_reply: true,
            timeout: None,
        };
        for (name, value) in headers {
            let name = name.to_ascii_lowercase();
            if KNOWN_HEADERS.contains(&name.as_str()) {
                found.add(&name, value)?;
            }
        }
        Ok(found)
    }

    /// Adds one of the [`KNOWN_HEADERS`].
    fn add(&mut self, name: &str, value: &[u8]) -> Result<(), RequestError> {
        let bad = RequestError::Malformed("A request header is invalid.");
        let value = std::str::from_utf8(value).map_err(|_| bad.clone())?.trim();
        let is = |word: &str| value.eq_ignore_ascii_case(word);
        match name {
            "if" => {
                let lists = parse_if_header(value).ok_or(bad)?;
                self.preconditions.if_lists.get_or_insert_default().extend(lists);
            }
            "if-match" => {
                merge_tags(&mut self.preconditions.if_match, parse_tags(value).ok_or(bad)?)
            }
            "if-none-match" => {
                merge_tags(&mut self.preconditions.if_none_match, parse_tags(value).ok_or(bad)?)
            }
            "if-schedule-tag-match" => {
                self.preconditions.schedule_tag = Some(value.trim_matches('"').to_owned());
            }
            "depth" => {
                self.depth = Some(match value {
                    "0" => Depth::Zero,
                    "1" => Depth::One,
                    _ if is("infinity") => Depth::Infinity,
                    _ => return Err(bad),
                });
            }
            "prefer" => {
                for preference in value.split([',', ';']) {
                    let preference = preference.replace([' ', '"'], "").to_ascii_lowercase();
                    self.minimal |= preference == "return=minimal";
                    self.representation |= preference == "return=representation";
                }
            }
            "brief" => self.minimal |= is("t"),
            "overwrite" => self.overwrite = !is("f"),
            "destination" => self.destination = Some(value.to_owned()),
            "schedule-reply" => self.schedule_reply = !is("f"),
            _ => {
                let seconds =
                    |preference: &str| preference.trim().strip_prefix("Second-")?.parse().ok();
                self.timeout = value.split(',').find_map(seconds);
            }
        }
        Ok(())
    }
}

impl Preconditions {
    /// Returns whether the request is unconditional.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether the request has `If-None-Match: *`.
    pub fn is_create_only(&self) -> bool {
        self.if_none_match == Some(EntityTags::Any)
    }

    /// Evaluates the preconditions against the current `ETag` and `Schedule-Tag` of the resource,
    /// which are `None` if it does not exist.
    ///
    /// The error is the response status: 412, or 304 if `is_read` is set and the client already has
    /// the current version.
    pub fn check(
        &self,
        tag: Option<&str>,
        schedule_tag: Option<&str>,
        is_read: bool,
    ) -> Result<(), u16> {
        let bare = |tag: &str| tag.trim_matches('"').to_owned();
        let (tag, schedule_tag) = (tag.map(bare), schedule_tag.map(bare));
        let contains_tag = |tags: &EntityTags| match (tags, &tag) {
            (_, None) => false,
            (EntityTags::Any, Some(_)) => true,
            (EntityTags::List(tags), Some(tag)) => tags.contains(tag),
        };
        let is_satisfied =
            |state: &IfCondition| (state.tag.is_some() && state.tag == tag) != state.negated;
        let is_expected_version = self.if_match.as_ref().is_none_or(contains_tag)
            && self.schedule_tag.as_ref().is_none_or(|one| Some(one) == schedule_tag.as_ref())
            && self
                .if_lists
                .as_ref()
                .is_none_or(|all| all.iter().any(|one| one.iter().all(is_satisfied)));
        match self.if_none_match.as_ref().is_some_and(contains_tag) {
            _ if !is_expected_version => Err(412),
            true if is_read => Err(304),
            true => Err(412),
            false => Ok(()),
        }
    }
}

fn merge_tags(to: &mut Option<EntityTags>, more: EntityTags) {
    *to = Some(match (to.take(), more) {
        (Some(EntityTags::List(mut tags)), EntityTags::List(more)) => {
            tags.extend(more);
            EntityTags::List(tags)
        }
        (None, more) => more,
        _ => EntityTags::Any,
    });
}

/// Parses `"a", W/"b"` or `*`.
fn parse_tags(mut text: &str) -> Option<EntityTags> {
    if text == "*" {
        return Some(EntityTags::Any);
    }
    let mut tags = Vec::new();
    while !text.is_empty() {
        let (tag, rest) = parse_tag(text, ',')?;
        tags.push(tag);
        text = match rest.trim_start() {
            "" => "",
            rest => rest.strip_prefix(',')?.trim_start(),
        };
    }
    Some(EntityTags::List(tags))
}

/// Parses one entity tag, and returns it with the remaining text. Some clients omit the quotes.
fn parse_tag(text: &str, end: char) -> Option<(String, &str)> {
    let text = text.strip_prefix("W/").unwrap_or(text);
    let (tag, rest) = match text.strip_prefix('"') {
        Some(text) => text.split_once('"')?,
        None => text.split_at(text.find(end).unwrap_or(text.len())),
    };
    Some((tag.trim_end().to_owned(), rest))
}

/// Parses an `If` header such as `(["etag"] Not <lock>) (<lock>)`. Each list may be preceded by a
/// resource tag, which is a URL in angle brackets.
///
/// A resource tag is assumed to name the request target. If it names another resource, the entity
/// tag fails to match, so no data is lost.
fn parse_if_header(mut text: &str) -> Option<Vec<Vec<IfCondition>>> {
    let mut lists = Vec::new();
    while !text.is_empty() {
        if let Some(resource) = text.strip_prefix('<') {
            text = resource.split_once('>')?.1.trim_start();
        }
        text = text.strip_prefix('(')?.trim_start();
        let mut list = Vec::new();
        loop {
            if let Some(rest) = text.strip_prefix(')') {
                text = rest.trim_start();
                break;
            }
            let negated = text.get(..3).is_some_and(|word| word.eq_ignore_ascii_case("not"));
            text = if negated { text.get(3..)?.trim_start() } else { text };
            let (state, rest) = match text.strip_prefix('[') {
                Some(inside) => {
                    let (tag, rest) = parse_tag(inside, ']')?;
                    (IfCondition { negated, tag: Some(tag) }, rest.trim_start().strip_prefix(']')?)
                }
                None => {
                    let rest = text.strip_prefix('<')?.split_once('>')?.1;
                    (IfCondition { negated, tag: None }, rest)
                }
            };
            list.push(state);
            text = rest.trim_start();
        }
        if list.is_empty() {
            return None;
        }
        lists.push(list);
    }
    (!lists.is_empty()).then_some(lists)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(headers: &[(&str, &str)]) -> Result<DavHeaders, RequestError> {
        DavHeaders::parse(headers.iter().map(|(name, value)| (*name, value.as_bytes())))
    }

    #[test]
    fn preconditions_compare_entity_tags() {
        for (name, value, unchanged, changed, gone) in [
            ("If-Match", "\"a\"", Ok(()), Err(412), Err(412)),
            ("If-Match", "\"x,y\" , W/\"a\"", Ok(()), Err(412), Err(412)),
            ("if-match", "a", Ok(()), Err(412), Err(412)),
            ("If-Match", "*", Ok(()), Ok(()), Err(412)),
            ("If-Match", "", Err(412), Err(412), Err(412)),
            ("If-None-Match", "*", Err(412), Err(412), Ok(())),
            ("If-None-Match", "\"x\",\"a\"", Err(412), Ok(()), Ok(())),
            // Thunderbird sends this form.
            ("If", "([\"a\"])", Ok(()), Err(412), Err(412)),
            ("If", "(<urn:uuid:1> [\"a\"])", Err(412), Err(412), Err(412)),
            ("If", "(<urn:uuid:1>) ([W/\"a\"])", Ok(()), Err(412), Err(412)),
            ("If", "(Not <DAV:no-lock>)", Ok(()), Ok(()), Ok(())),
            ("If", "</dav/x> (not [\"a\"] Not <DAV:no-lock>)", Err(412), Ok(()), Ok(())),
            ("If-Schedule-Tag-Match", "\"s\"", Ok(()), Ok(()), Err(412)),
            ("X-Other", "\"x\"", Ok(()), Ok(()), Ok(())),
        ] {
            let preconditions = read(&[(name, value)]).unwrap().preconditions;
            assert_eq!(
                preconditions.check(Some("\"a\""), Some("\"s\""), false),
                unchanged,
                "{name}: {value}"
            );
            assert_eq!(
                preconditions.check(Some("b"), Some("s"), false),
                changed,
                "{name}: {value}"
            );
            assert_eq!(preconditions.check(None, None, false), gone, "{name}: {value}");
        }
        let preconditions =
            read(&[("if-none-match", "\"x\""), ("if-none-match", "\"a\"")]).unwrap().preconditions;
        assert_eq!(preconditions.check(Some("\"a\""), None, true), Err(304));
        assert_eq!(preconditions.check(Some("\"b\""), None, true), Ok(()));
        let both =
            read(&[("if-none-match", "\"a\""), ("if-match", "\"x\"")]).unwrap().preconditions;
        assert_eq!(both.check(Some("\"a\""), None, true), Err(412));
    }

    #[test]
    fn other_headers_are_parsed() {
        let plain = read(&[]).unwrap();
        assert!(plain.overwrite && plain.schedule_reply && !plain.minimal && plain.depth.is_none());
        let apple = read(&[("brief", "t"), ("depth", "1"), ("schedule-reply", "F")]).unwrap();
        assert!(apple.minimal && !apple.schedule_reply && apple.depth == Some(Depth::One));
        let other = read(&[
            ("Prefer", "depth-noroot, return=\"minimal\""),
            ("Depth", "Infinity"),
            ("Overwrite", "F"),
            ("Destination", "/dav/x"),
            ("Timeout", "Infinite, Second-3600"),
        ])
        .unwrap();
        assert!(other.minimal && !other.representation && !other.overwrite);
        assert_eq!((other.depth, other.timeout), (Some(Depth::Infinity), Some(3600)));
        assert_eq!(other.destination.as_deref(), Some("/dav/x"));
        assert!(read(&[("prefer", "return=representation")]).unwrap().representation);
    }

    #[test]
    fn malformed_headers_are_rejected() {
        for (name, value) in [
            ("depth", "2"),
            ("if-match", "\"a"),
            ("if-match", "\"a\" \"b\""),
            ("if", ""),
            ("if", "()"),
            ("if", "([\"a\"]"),
            ("if", "</x>"),
            ("if", "(odd)"),
            ("if", "([\"a\" x])"),
        ] {
            assert!(read(&[(name, value)]).is_err(), "{name}: {value}");
        }
        assert!(DavHeaders::parse([("if-match", &b"\"\xfc\""[..])]).is_err());
        assert!(DavHeaders::parse([("x-other", &b"\xfc"[..])]).is_ok());
    }
}
