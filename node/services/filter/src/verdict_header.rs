//! Reads the filter's header fields back from a delivered message, for display to the recipient.

use posthouse_mime::Header;

use crate::{
    auth_results,
    spam_score::{self, Points, RuleHit},
    verdict::{self, DecidedBy},
};

/// The number of results in `Authentication-Results` that are searched for DKIM signatures.
const MAX_RESULTS: usize = 20;

/// Whether the message really comes from the sender that it shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SenderTrust {
    /// The message is authenticated as coming from this domain.
    Authenticated(String),
    /// The domain in `From` did not send the message.
    Failed,
    /// The sender could be neither confirmed nor refuted.
    Unauthenticated,
    /// The message was not filtered.
    Unchecked,
}

impl SenderTrust {
    pub fn from_header(header: &Header<'_>) -> Self {
        let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
        if let Some(domain) = first(auth_results::AUTHENTICATED_DOMAIN_FIELD) {
            return Self::Authenticated(domain);
        }
        let Some(stored) = StoredVerdict::from_header(header) else { return Self::Unchecked };
        // In a filtered message, the first `Authentication-Results` field is the one that this
        // server added.
        let results = first(auth_results::AUTH_RESULTS_FIELD).unwrap_or_default();
        let has_failed = results.split(';').any(|one| one.trim_start().starts_with("dmarc=fail"));
        if has_failed || stored.has_hit("forged-colleague") {
            Self::Failed
        } else {
            Self::Unauthenticated
        }
    }
}

/// Returns whether the sender is authenticated and a DKIM signature that passed on delivery covers
/// all of these fields. Each field must occur exactly once, because a second one can be added
/// without breaking the signature.
pub fn is_dkim_signed(header: &Header<'_>, names: &[&str]) -> bool {
    let is_authenticated =
        matches!(SenderTrust::from_header(header), SenderTrust::Authenticated(_));
    if !is_authenticated || names.iter().any(|name| header.all(name).count() != 1) {
        return false;
    }
    let Some(results) = header.all(auth_results::AUTH_RESULTS_FIELD).next() else { return false };
    let results = header.text(&results).to_ascii_lowercase();
    let signatures: Vec<String> = header
        .all("DKIM-Signature")
        .map(|field| header.text(&field).to_ascii_lowercase().replace(char::is_whitespace, ""))
        .collect();
    let covers = |signature: &str| {
        let signed = dkim_tag(signature, "h=").unwrap_or_default();
        names.iter().all(|name| signed.split(':').any(|one| one.eq_ignore_ascii_case(name)))
    };
    let mut passed = results.split(';').take(MAX_RESULTS).filter_map(|result| {
        result.trim().strip_prefix("dkim=pass header.d=")?.split_once(" header.s=")
    });
    // A result names only a domain and a selector, so all signatures that have them must qualify.
    passed.any(|(domain, selector)| {
        let mut same = signatures
            .iter()
            .map(String::as_str)
            .filter(|one| dkim_tag(one, "d=") == Some(domain))
            .filter(|one| dkim_tag(one, "s=") == Some(selector))
            .peekable();
        same.peek().is_some() && same.all(covers)
    })
}

fn dkim_tag<'a>(signature: &'a str, prefix: &str) -> Option<&'a str> {
    signature.split(';').find_map(|tag| tag.strip_prefix(prefix))
}

/// The part of a [`verdict::Verdict`] that its header field records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredVerdict {
    /// The message was classified as junk.
    pub is_junk: bool,
    /// The total spam score.
    pub points: Points,
    /// The rules that matched.
    pub reasons: Vec<RuleHit>,
    pub decided_by: DecidedBy,
}

impl StoredVerdict {
    /// Parses the verdict field. Returns `None` if the message was not filtered.
    pub fn from_header(header: &Header<'_>) -> Option<Self> {
        let text = header.text(&header.all(verdict::VERDICT_FIELD).next()?);
        let mut pieces = text.split(';').take(200).filter_map(|piece| piece.trim().split_once(' '));
        let tenths = |shown: &str| shown.replace('.', "").parse().ok();
        let (action, points) = pieces.next()?;
        let mut found = Self {
            is_junk: action == "junk,",
            points: tenths(points)?,
            reasons: Vec::new(),
            decided_by: DecidedBy::SpamScore,
        };
        for (name, value) in pieces {
            match tenths(value) {
                Some(points) => {
                    let text = spam_score::rule_description(name)
                        .unwrap_or("A rule or filter of your organisation matched.");
                    found.reasons.push(RuleHit::custom(name, points, text));
                }
                None if name == "by" => found.decided_by = parse_decided_by(value),
                None => {}
            }
        }
        Some(found)
    }

    /// Returns whether the rule with this name matched.
    pub fn has_hit(&self, rule: &str) -> bool {
        self.reasons.iter().any(|reason| reason.name == rule)
    }

    /// Returns the name of the domain, rule, file or virus that determined the verdict.
    pub fn name(&self) -> Option<&str> {
        match &self.decided_by {
            DecidedBy::DmarcPolicy(name)
            | DecidedBy::Spf(name)
            | DecidedBy::Rule(name)
            | DecidedBy::Attachment(name)
            | DecidedBy::Virus(name) => Some(name),
            DecidedBy::SpamScore
            | DecidedBy::SenderList
            | DecidedBy::SpamTrap
            | DecidedBy::NotScanned => None,
        }
    }

    /// Returns an explanation of the verdict for the recipient. It attributes lists and rules to
    /// the organisation, so that the recipient does not mistake them for personal ones.
    pub fn explanation(&self) -> String {
        match &self.decided_by {
            DecidedBy::SenderList => {
                "The sender is on an allow or block list of your organisation.".to_owned()
            }
            DecidedBy::Rule(name) => {
                format!("Your organisation's rule {name:?} determined the result.")
            }
            other => other.explanation(),
        }
    }
}

fn parse_decided_by(word: &str) -> DecidedBy {
    match word.split_once(':').unwrap_or((word, "")) {
        ("policy", name) => DecidedBy::DmarcPolicy(name.into()),
        ("spf", name) => DecidedBy::Spf(name.into()),
        ("rule", name) => DecidedBy::Rule(name.into()),
        ("file", name) => DecidedBy::Attachment(name.into()),
        ("virus", name) => DecidedBy::Virus(name.into()),
        ("list", _) => DecidedBy::SenderList,
        ("trap", _) => DecidedBy::SpamTrap,
        _ => DecidedBy::SpamScore,
    }
}
