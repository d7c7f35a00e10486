//! Computes the spam score of inbound mail. Each rule has a name, a weight and a description, and
//! the score is the sum of the weights of the rules that match.

use std::{borrow::Cow, net::IpAddr};

use posthouse_mime::{Header, MailAddress, Structure, decode_words};

use crate::sender::{self, Connection, Outcome, Policy, Sender, Signature};

/// A score or weight, in tenths of a point.
pub type Points = i32;

/// The score at or above which a message is filed as junk.
pub const JUNK: Points = 60;

/// A rule that matched a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The short name that appears in the header field.
    pub name: Cow<'static, str>,
    /// The rule's contribution to the score.
    pub points: Points,
    /// A human-readable description.
    pub text: Cow<'static, str>,
}

impl Reason {
    /// Creates a hit for a rule that is not in the built-in table.
    pub fn own(name: impl Into<String>, points: Points, text: impl Into<String>) -> Self {
        Self { name: Cow::Owned(name.into()), points, text: Cow::Owned(text.into()) }
    }
}

/// The inputs to scoring other than the message and its sender authentication.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// A local user has sent mail to this sender, or has the address in an address book.
    pub is_known: bool,
    /// The display name is that of a local user, but the address is not.
    pub is_named_like_colleague: bool,
    /// A `From` field has an address in a local domain.
    pub is_ours: bool,
    /// The number of DNSBLs that list the client.
    pub listed: usize,
    /// The number of link hosts that a DNSBL lists.
    pub links_listed: usize,
    /// The spam probability from the Bayes classifier, between 0 and 1.
    pub words: Option<f64>,
}

/// The data against which the rules are evaluated.
pub struct Facts<'a> {
    connection: &'a Connection<'a>,
    sender: &'a Sender,
    known: &'a Known,
    from: Vec<MailAddress>,
    reply_to: Vec<MailAddress>,
    subject: String,
    has_date: bool,
    has_id: bool,
    is_list: bool,
    page: Page,
}

struct Rule {
    name: &'static str,
    points: Points,
    text: &'static str,
    holds: fn(&Facts<'_>) -> bool,
}

macro_rules! rules {
    ($($name:literal $points:literal $text:literal $holds:expr;)*) => {
        const RULES: &[Rule] = &[$(Rule { name: $name, points: $points, text: $text, holds: $holds }),*];
    };
}

rules! {
    "known-sender" -50 "Somebody here has written to this sender, and the sender is proven."
        |f| f.known.is_known && f.sender.proven().is_some();
    "policy-reject" 60 "It does not come from the domain that it shows, which wants such mail refused."
        |f| f.unproven(Policy::Reject);
    "policy-quarantine" 40 "It does not come from the domain that it shows, which wants such mail set aside."
        |f| f.unproven(Policy::Quarantine);
    "forged-colleague" 60 "It shows an address of ours, and nobody who signed on has sent it."
        |f| f.is_forged() && !f.by_list();
    "colleague-by-list" 30 "It shows an address of ours, and comes by a mailing list that has signed it."
        |f| f.is_forged() && f.by_list();
    "spf-fail" 20 "The domain of the sender says that this host may not send for it."
        |f| f.sender.spf.outcome == Outcome::Fail && !f.has_signature();
    "spf-softfail" 8 "The domain of the sender doubts that this host may send for it."
        |f| f.sender.spf.outcome == Outcome::SoftFail && !f.has_signature();
    "unproven" 15 "Nothing proves who has sent it."
        |f| matches!(f.sender.spf.outcome, Outcome::None | Outcome::Neutral | Outcome::PermError) && !f.has_signature();
    "named-like-colleague" 30 "It has the name of a colleague and an address outside."
        |f| f.known.is_named_like_colleague;
    "other-address-in-name" 25 "The name shown is another address than that of the sender."
        |f| f.from.iter().any(has_other_address);
    "several-authors" 20 "It names several senders of different domains."
        |f| f.from.iter().filter_map(|one| one.host.as_deref()).any(|host| Some(host) != f.author_host());
    "reply-elsewhere" 10 "Answers go to another domain than that of the sender."
        |f| !f.is_list && f.reply_to.iter().any(|to| to.host.as_deref().is_some_and(|host| !is_related(host, f.author_host())));
    "no-sender" 20 "It names no sender."
        |f| f.from.iter().all(|one| one.host.is_none());
    "helo-address" 15 "The sending host gives an address or nothing for its name."
        |f| !f.connection.helo.contains('.') || f.connection.helo.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    "helo-ours" 40 "The sending host pretends to be this one."
        |f| f.connection.helo.eq_ignore_ascii_case(f.connection.host);
    "no-date" 8 "It has no date."
        |f| !f.has_date;
    "no-id" 5 "It has no Message-ID."
        |f| !f.has_id;
    "loud-subject" 8 "Its subject is in capitals."
        |f| f.subject.chars().filter(|c| c.is_alphabetic()).count() > 10 && !f.subject.chars().any(char::is_lowercase)
            && f.subject.chars().any(char::is_uppercase);
    "false-link" 30 "The text of a link names another host than the one that it leads to."
        |f| f.page.false_link;
    "link-to-address" 15 "A link leads to a bare address."
        |f| f.page.bare_link;
    "hidden-text" 15 "It has text that is not shown."
        |f| f.page.hidden;
    "only-image" 10 "It has pictures and hardly any text."
        |f| f.page.images > 0 && f.page.letters < 100;
    "listed" 30 "A list of addresses that send spam has this one."
        |f| f.known.listed == 1;
    "listed-twice" 60 "Several lists of addresses that send spam have this one."
        |f| f.known.listed > 1;
    "link-listed" 40 "A list of hosts in spam has one that a link leads to."
        |f| f.known.links_listed > 0;
    "words-sure" 60 "Its words are those of mail that people here have called spam."
        |f| f.known.words.is_some_and(|words| words >= 0.99);
    "words-likely" 45 "Many of its words are those of mail that people here have called spam."
        |f| f.known.words.is_some_and(|words| (0.9..0.99).contains(&words));
    "words-good" -30 "Its words are those of mail that people here want."
        |f| f.known.words.is_some_and(|words| words <= 0.05);
}

/// Returns all rules as a Markdown table for the guide.
pub fn rules_markdown() -> String {
    let mut out = String::from("| rule | points | it holds if |\n| --- | ---: | --- |\n");
    for Rule { name, points, text, .. } in RULES {
        out += &format!("| `{name}` | {} | {text} |\n", shown(*points));
    }
    out
}

/// Returns the description of the built-in rule with this name.
pub(crate) fn sentence(name: &str) -> Option<&'static str> {
    RULES.iter().find(|rule| rule.name == name).map(|rule| rule.text)
}

/// Formats tenths of a point as a decimal number.
pub(crate) fn shown(points: Points) -> String {
    let sign = if points < 0 { "-" } else { "" };
    format!("{sign}{}.{}", points.abs() / 10, points.abs() % 10)
}

/// Returns all rules that match the message.
pub fn rate(
    message: &[u8],
    connection: &Connection<'_>,
    sender: &Sender,
    known: &Known,
) -> Vec<Reason> {
    let header = Header::of(message);
    let envelope = Structure::parse(header.bytes()).envelope;
    let text = |value: &Option<String>| decode_words(value.as_deref().unwrap_or_default());
    let facts = Facts {
        connection,
        sender,
        known,
        subject: text(&envelope.subject),
        has_date: envelope.date.is_some(),
        has_id: envelope.message_id.is_some(),
        is_list: header.all("List-Id").next().is_some(),
        from: envelope.from,
        reply_to: header.all("Reply-To").next().map(|_| envelope.reply_to).unwrap_or_default(),
        page: Page::of(message),
    };
    let holds = |rule: &&Rule| (rule.holds)(&facts);
    let reason = |rule: &Rule| Reason {
        name: Cow::Borrowed(rule.name),
        points: rule.points,
        text: Cow::Borrowed(rule.text),
    };
    RULES.iter().filter(holds).map(reason).collect()
}

impl Facts<'_> {
    /// Returns whether the message has a DKIM signature that is valid, or that could not be
    /// verified because of a temporary error.
    fn has_signature(&self) -> bool {
        let may_be = |one: &Signature| matches!(one.outcome, Outcome::Pass | Outcome::TempError);
        self.sender.signatures.iter().any(may_be)
    }

    fn by_list(&self) -> bool {
        self.is_list && self.sender.signatures.iter().any(|one| one.outcome == Outcome::Pass)
    }

    /// Returns whether the message spoofs a local domain. A temporary DNS failure does not count as
    /// spoofing.
    fn is_forged(&self) -> bool {
        let unknown = self.sender.dmarc.outcome == Outcome::TempError;
        // DMARC authenticates one domain, so it says nothing about authors in several.
        let first = self.author_host().unwrap_or_default();
        let mut hosts = self.from.iter().filter_map(|one| one.host.as_deref());
        let has_several = hosts.any(|host| !host.eq_ignore_ascii_case(first));
        self.known.is_ours && (has_several || self.sender.proven().is_none() && !unknown)
    }

    fn unproven(&self, policy: Policy) -> bool {
        self.sender.dmarc.outcome == Outcome::Fail && self.sender.dmarc.policy == policy
    }

    fn author_host(&self) -> Option<&str> {
        self.from.iter().find_map(|one| one.host.as_deref())
    }
}

fn has_other_address(from: &MailAddress) -> bool {
    let name = decode_words(from.name.as_deref().unwrap_or_default());
    let mut words = name.split(|c: char| c.is_whitespace() || "<>()\"',;:".contains(c));
    words.any(|word| match word.rsplit_once('@') {
        Some((local, host)) if !local.is_empty() && host.contains('.') => {
            !is_related(host, from.host.as_deref())
        }
        _ => false,
    })
}

/// Returns whether two hosts have the same organisational domain.
fn is_related(host: &str, other: Option<&str>) -> bool {
    other.is_some_and(|other| sender::is_related(host, other))
}

/// Returns up to `limit` distinct registrable domains that the message links to, in the form that
/// domain DNSBLs use.
pub fn linked(message: &[u8], limit: usize) -> Vec<String> {
    let parsed = mail_parser::MessageParser::new().parse(message);
    let mut found: Vec<String> = Vec::new();
    for part in parsed.iter().flat_map(|parsed| &parsed.parts) {
        let (mail_parser::PartType::Text(text) | mail_parser::PartType::Html(text)) = &part.body
        else {
            continue;
        };
        for host in hosts(text.get(..Page::MOST).unwrap_or(text)) {
            let host = host.trim_end_matches('.').to_ascii_lowercase();
            let owner = psl::domain_str(&host).unwrap_or(&host).to_owned();
            if found.len() < limit && owner.contains('.') && !found.contains(&owner) {
                found.push(owner);
            }
        }
    }
    found
}

/// Returns the host of each URL in the text.
pub(crate) fn hosts(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices("://").filter_map(|(at, _)| {
        let rest = text.get(at + 3..)?;
        let end = rest
            .find(|c: char| !(c.is_alphanumeric() || ".-@:_[]".contains(c)))
            .unwrap_or(rest.len());
        let host = rest.get(..end)?.rsplit('@').next()?;
        let host = if host.starts_with('[') { host } else { host.split(':').next()? };
        (!host.is_empty()).then_some(host)
    })
}

/// The features of a message's HTML parts that the rules test.
#[derive(Debug, Default)]
struct Page {
    images: usize,
    letters: usize,
    hidden: bool,
    false_link: bool,
    bare_link: bool,
}

impl Page {
    /// Maximum number of bytes that are examined in one part.
    const MOST: usize = 256 << 10;

    fn of(message: &[u8]) -> Self {
        let mut page = Self::default();
        let parsed = mail_parser::MessageParser::new().parse(message);
        for part in parsed.iter().flat_map(|parsed| &parsed.parts) {
            match &part.body {
                mail_parser::PartType::Html(html) => {
                    page.read(html.get(..Self::MOST).unwrap_or(html))
                }
                mail_parser::PartType::Text(text) => page.letters += text.len(),
                _ => {}
            }
        }
        page
    }

    fn read(&mut self, html: &str) {
        let mut link: Option<(String, String)> = None;
        for piece in html.split('<').skip(1) {
            let (tag, text) = piece.split_once('>').unwrap_or((piece, ""));
            let lower = tag.to_ascii_lowercase();
            let name = lower.split([' ', '\t', '\r', '\n', '/']).next().unwrap_or_default();
            match name {
                "img" => self.images += 1,
                "a" => link = href(tag, &lower).map(|host| (host, String::new())),
                _ => {}
            }
            let style: String = lower.chars().filter(|c| !c.is_whitespace()).collect();
            if ["display:none", "font-size:0", "visibility:hidden"]
                .iter()
                .any(|way| style.contains(way))
            {
                self.hidden |= text.trim().len() > 20;
            }
            self.letters += text.trim().len();
            if let Some((_, shown)) = &mut link {
                shown.push_str(text);
            }
            if lower.starts_with("/a")
                && let Some((host, shown)) = link.take()
            {
                self.link(&host, &shown);
            }
        }
    }

    fn link(&mut self, host: &str, shown: &str) {
        self.bare_link |= host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        let shown = shown.trim();
        let named = hosts(shown).next().or_else(|| {
            let is_host = |text: &str| {
                text.contains('.')
                    && psl::suffix_str(text).is_some()
                    && !text.contains(char::is_whitespace)
            };
            shown.split('/').next().filter(|text| text.starts_with("www.") && is_host(text))
        });
        self.false_link |= named.is_some_and(|named| !is_related(named, Some(host)));
    }
}

/// Returns the host in the `href` attribute of a tag.
fn href(tag: &str, lower: &str) -> Option<String> {
    let value = tag.get(lower.find("href=")? + 5..)?.trim_start_matches(['"', '\'']);
    hosts(value).next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sender::{Dmarc, Signature, Spf};

    fn sender(dmarc: Outcome, policy: Policy) -> Sender {
        Sender {
            spf: Spf { outcome: Outcome::Pass, domain: "x.test".into(), by_helo: false },
            signatures: vec![Signature {
                outcome: Outcome::Pass,
                domain: "x.test".into(),
                selector: "s".into(),
            }],
            dmarc: Dmarc { outcome: dmarc, domain: "x.test".into(), policy },
        }
    }

    fn rated(message: &str, sender: &Sender, known: &Known) -> Vec<String> {
        let connection = Connection {
            client: [192, 0, 2, 1].into(),
            helo: "mx.x.test",
            host: "mail.example.test",
            sender: "a@x.test",
        };
        rate(message.as_bytes(), &connection, sender, known)
            .into_iter()
            .map(|reason| reason.name.into_owned())
            .collect()
    }

    const PLAIN: &str = "From: Anna <anna@x.test>\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <1@x.test>\r\n";

    #[test]
    fn ordinary_mail_breaks_no_rule_and_each_oddity_one() {
        let good = sender(Outcome::Pass, Policy::Reject);
        for (more, want) in [
            ("Subject: Lunch\r\n\r\nAt noon?\r\n", ""),
            ("Subject: LAST CHANCE TO WIN\r\n\r\nx\r\n", "loud-subject"),
            ("Reply-To: a@elsewhere.test\r\n\r\nx\r\n", "reply-elsewhere"),
            ("Reply-To: a@news.x.test\r\n\r\nx\r\n", ""),
            (
                "Content-Type: text/html\r\n\r\n<p>A letter that is long enough to be one, with a <a href=\"https://www.x.test/a\">www.x.test</a> link and more words than a picture has.\r\n",
                "",
            ),
            (
                "Content-Type: text/html\r\n\r\n<p>A letter that is long enough to be one, with a <a href='http://evil.example/'>https://bank.test</a> link and more words than a picture has.\r\n",
                "false-link",
            ),
            (
                "Content-Type: text/html\r\n\r\n<img src=x><a href=http://192.0.2.9/x>here</a>\r\n",
                "link-to-address only-image",
            ),
        ] {
            assert_eq!(
                rated(&format!("{PLAIN}{more}"), &good, &Known::default()).join(" "),
                want,
                "{more}"
            );
        }
        let other = PLAIN.replace("Anna <", "\"boss@example.test\" <");
        assert_eq!(rated(&other, &good, &Known::default()), ["other-address-in-name"]);
    }

    #[test]
    fn who_is_proven_and_known_is_forgiven_much() {
        let known = Known { is_known: true, listed: 1, words: Some(0.95), ..Known::default() };
        let all = rated(PLAIN, &sender(Outcome::Pass, Policy::None), &known);
        assert_eq!(all, ["known-sender", "listed", "words-likely"]);
        let forged = rated(PLAIN, &sender(Outcome::Fail, Policy::Reject), &known);
        assert_eq!(forged, ["policy-reject", "listed", "words-likely"]);
    }

    #[test]
    fn the_guide_has_all_rules() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/guide/junk.md");
        let guide = std::fs::read_to_string(path).unwrap();
        let (before, rest) = guide.split_once("<!-- rules: begin -->\n").unwrap();
        let (table, behind) = rest.split_once("<!-- rules: end -->").unwrap();
        if std::env::var_os("UPDATE_GUIDE").is_some() {
            let new = format!(
                "{before}<!-- rules: begin -->\n{}<!-- rules: end -->{behind}",
                rules_markdown()
            );
            return std::fs::write(path, new).unwrap();
        }
        assert_eq!(table, rules_markdown(), "UPDATE_GUIDE=1 writes it anew");
    }

    #[test]
    fn names_and_sentences_are_each_rule_s_own() {
        let mut names: Vec<_> = RULES.iter().flat_map(|rule| [rule.name, rule.text]).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), RULES.len() * 2);
        assert!(RULES.iter().all(|rule| rule.text.ends_with('.')));
    }
}
