//! Request headers that affect DAV semantics (RFC 9110 §13, RFC 4918 §10, RFC 6638 §8, RFC 7240).

use super::error::Refused;

/// The parsed DAV headers of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Headers {
    pub only: Conditions,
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
pub struct Conditions {
    matches: Option<Tags>,
    differs: Option<Tags>,
    schedule_tag: Option<String>,
    /// The lists of the `If` header. All conditions of at least one list must be true.
    lists: Option<Vec<Vec<State>>>,
}

/// Entity tags, without quotes.
///
/// The weak marker is ignored. All of this server's tags are strong, but a compressing proxy marks
/// them as weak, and a client behind such a proxy must still be able to save.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Tags {
    Any,
    These(Vec<String>),
}

/// A condition in an `If` header.
#[derive(Clone, Debug, PartialEq, Eq)]
struct State {
    not: bool,
    /// The entity tag, or `None` for a lock token. This server has no locks.
    tag: Option<String>,
}

impl Headers {
    /// Parses the headers of a request, ignoring those that are unrelated to DAV.
    pub fn read<'a>(
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    ) -> Result<Self, Refused> {
        let mut found = Self {
            only: Conditions::default(),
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
            let known = matches!(
                name.as_str(),
                "if" | "if-match"
                    | "if-none-match"
                    | "if-schedule-tag-match"
                    | "depth"
                    | "prefer"
                    | "brief"
                    | "overwrite"
                    | "destination"
                    | "schedule-reply"
                    | "timeout"
            );
            if !known {
                continue;
            }
            let bad = Refused::Malformed("A header is not right.");
            let value = std::str::from_utf8(value).map_err(|_| bad.clone())?.trim();
            let is = |word: &str| value.eq_ignore_ascii_case(word);
            match name.as_str() {
                "if" => {
                    let lists = lists(value).ok_or(bad)?;
                    found.only.lists.get_or_insert_default().extend(lists);
                }
                "if-match" => add(&mut found.only.matches, tags(value).ok_or(bad)?),
                "if-none-match" => add(&mut found.only.differs, tags(value).ok_or(bad)?),
                "if-schedule-tag-match" => {
                    found.only.schedule_tag = Some(value.trim_matches('"').to_owned());
                }
                "depth" => {
                    found.depth = Some(match value {
                        "0" => Depth::Zero,
                        "1" => Depth::One,
                        _ if is("infinity") => Depth::Infinity,
                        _ => return Err(bad),
                    });
                }
                "prefer" => {
                    for wish in value.split([',', ';']) {
                        let wish = wish.replace([' ', '"'], "").to_ascii_lowercase();
                        found.minimal |= wish == "return=minimal";
                        found.representation |= wish == "return=representation";
                    }
                }
                "brief" => found.minimal |= is("t"),
                "overwrite" => found.overwrite = !is("f"),
                "destination" => found.destination = Some(value.to_owned()),
                "schedule-reply" => found.schedule_reply = !is("f"),
                _ => {
                    let seconds = |wish: &str| wish.trim().strip_prefix("Second-")?.parse().ok();
                    found.timeout = value.split(',').find_map(seconds);
                }
            }
        }
        Ok(found)
    }
}

impl Conditions {
    /// Returns whether the request has `If-None-Match: *`.
    pub fn wants_new(&self) -> bool {
        self.differs == Some(Tags::Any)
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
        reads: bool,
    ) -> Result<(), u16> {
        let bare = |tag: &str| tag.trim_matches('"').to_owned();
        let (tag, schedule_tag) = (tag.map(bare), schedule_tag.map(bare));
        let among = |tags: &Tags| match (tags, &tag) {
            (_, None) => false,
            (Tags::Any, Some(_)) => true,
            (Tags::These(tags), Some(tag)) => tags.contains(tag),
        };
        let holds = |state: &State| (state.tag.is_some() && state.tag == tag) != state.not;
        let as_thought = self.matches.as_ref().is_none_or(among)
            && self.schedule_tag.as_ref().is_none_or(|one| Some(one) == schedule_tag.as_ref())
            && self.lists.as_ref().is_none_or(|all| all.iter().any(|one| one.iter().all(holds)));
        match self.differs.as_ref().is_some_and(among) {
            _ if !as_thought => Err(412),
            true if reads => Err(304),
            true => Err(412),
            false => Ok(()),
        }
    }
}

fn add(to: &mut Option<Tags>, more: Tags) {
    *to = Some(match (to.take(), more) {
        (Some(Tags::These(mut tags)), Tags::These(more)) => {
            tags.extend(more);
            Tags::These(tags)
        }
        (None, more) => more,
        _ => Tags::Any,
    });
}

/// Parses `"a", W/"b"` or `*`.
fn tags(mut text: &str) -> Option<Tags> {
    if text == "*" {
        return Some(Tags::Any);
    }
    let mut tags = Vec::new();
    while !text.is_empty() {
        let (tag, rest) = tag(text, ',')?;
        tags.push(tag);
        text = match rest.trim_start() {
            "" => "",
            rest => rest.strip_prefix(',')?.trim_start(),
        };
    }
    Some(Tags::These(tags))
}

/// Parses one entity tag, and returns it with the remaining text. Some clients omit the quotes.
fn tag(text: &str, end: char) -> Option<(String, &str)> {
    let text = text.strip_prefix("W/").unwrap_or(text);
    let (tag, rest) = match text.strip_prefix('"') {
        Some(text) => text.split_once('"')?,
        None => text.split_at(text.find(end).unwrap_or(text.len())),
    };
    Some((tag.trim_end().to_owned(), rest))
}

/// Parses `(["etag"] Not <lock>) (<lock>)`, where each list may follow a resource tag.
///
/// A resource tag is assumed to name the request target. If it names another resource, the entity
/// tag does not match, so no data is lost.
fn lists(mut text: &str) -> Option<Vec<Vec<State>>> {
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
            let not = text.get(..3).is_some_and(|word| word.eq_ignore_ascii_case("not"));
            text = if not { text.get(3..)?.trim_start() } else { text };
            let (state, rest) = match text.strip_prefix('[') {
                Some(inside) => {
                    let (tag, rest) = tag(inside, ']')?;
                    (State { not, tag: Some(tag) }, rest.trim_start().strip_prefix(']')?)
                }
                None => {
                    let rest = text.strip_prefix('<')?.split_once('>')?.1;
                    (State { not, tag: None }, rest)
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

    fn read(headers: &[(&str, &str)]) -> Result<Headers, Refused> {
        Headers::read(headers.iter().map(|(name, value)| (*name, value.as_bytes())))
    }

    #[test]
    fn conditions_look_at_the_version() {
        for (name, value, there, changed, gone) in [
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
            let only = read(&[(name, value)]).unwrap().only;
            assert_eq!(only.check(Some("\"a\""), Some("\"s\""), false), there, "{name}: {value}");
            assert_eq!(only.check(Some("b"), Some("s"), false), changed, "{name}: {value}");
            assert_eq!(only.check(None, None, false), gone, "{name}: {value}");
        }
        let only = read(&[("if-none-match", "\"x\""), ("if-none-match", "\"a\"")]).unwrap().only;
        assert_eq!(only.check(Some("\"a\""), None, true), Err(304));
        assert_eq!(only.check(Some("\"b\""), None, true), Ok(()));
        let both = read(&[("if-none-match", "\"a\""), ("if-match", "\"x\"")]).unwrap().only;
        assert_eq!(both.check(Some("\"a\""), None, true), Err(412));
    }

    #[test]
    fn the_other_headers_have_their_meaning() {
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
    fn what_nobody_understands_is_refused() {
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
        assert!(Headers::read([("if-match", &b"\"\xfc\""[..])]).is_err());
        assert!(Headers::read([("x-other", &b"\xfc"[..])]).is_ok());
    }
}
