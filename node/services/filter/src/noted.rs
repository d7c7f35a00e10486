//! Reads the filter's header fields back from a delivered message, for display to the recipient.

use posthouse_mime::Header;

use crate::{
    rating::{self, Points, Reason},
    results,
    verdict::{self, By},
};

/// Whether the message really comes from the sender that it shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The message is authenticated as coming from this domain.
    Proven(String),
    /// The domain in `From` did not send the message.
    Failed,
    /// The sender could be neither confirmed nor refuted.
    Unproven,
    /// The message was not filtered.
    Unchecked,
}

impl Trust {
    pub fn of(header: &Header<'_>) -> Self {
        let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
        if let Some(domain) = first(results::PROVEN) {
            return Self::Proven(domain);
        }
        let Some(rating) = Rating::of(header) else { return Self::Unchecked };
        // In a filtered message, the first `Authentication-Results` field is the one that this
        // server added.
        let results = first(results::RESULTS).unwrap_or_default();
        let has_failed = results.split(';').any(|one| one.trim_start().starts_with("dmarc=fail"));
        if has_failed || rating.holds("forged-colleague") { Self::Failed } else { Self::Unproven }
    }
}

/// The part of a [`verdict::Verdict`] that its header field records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rating {
    /// The message was classified as junk.
    pub is_junk: bool,
    /// The total spam score.
    pub points: Points,
    /// The rules that matched.
    pub reasons: Vec<Reason>,
    pub by: By,
}

impl Rating {
    /// Parses the verdict field. Returns `None` if the message was not filtered.
    pub fn of(header: &Header<'_>) -> Option<Self> {
        let text = header.text(&header.all(verdict::FIELD).next()?);
        let mut pieces = text.split(';').take(200).filter_map(|piece| piece.trim().split_once(' '));
        let tenths = |shown: &str| shown.replace('.', "").parse().ok();
        let (action, points) = pieces.next()?;
        let mut found = Self {
            is_junk: action == "junk,",
            points: tenths(points)?,
            reasons: Vec::new(),
            by: By::Rating,
        };
        for (name, value) in pieces {
            match tenths(value) {
                Some(points) => {
                    let text =
                        rating::sentence(name).unwrap_or("A rule or a filter of the company.");
                    found.reasons.push(Reason::own(name, points, text));
                }
                None if name == "by" => found.by = by(value),
                None => {}
            }
        }
        Some(found)
    }

    /// Returns whether the rule with this name matched.
    pub fn holds(&self, rule: &str) -> bool {
        self.reasons.iter().any(|reason| reason.name == rule)
    }

    /// Returns the name of the domain, rule, file or virus that determined the verdict.
    pub fn name(&self) -> Option<&str> {
        match &self.by {
            By::Domain(name) | By::Rule(name) | By::File(name) | By::Virus(name) => Some(name),
            By::Rating | By::List | By::Trap => None,
        }
    }

    /// Explains the verdict to a recipient, who does not own the lists and rules.
    pub fn sentence(&self) -> String {
        match &self.by {
            By::List => "The sender is on a list of the company.".to_owned(),
            By::Rule(name) => format!("The company's rule {name:?} has decided."),
            other => other.sentence(),
        }
    }
}

fn by(word: &str) -> By {
    match word.split_once(':').unwrap_or((word, "")) {
        ("policy", name) => By::Domain(name.into()),
        ("rule", name) => By::Rule(name.into()),
        ("file", name) => By::File(name.into()),
        ("virus", name) => By::Virus(name.into()),
        ("list", _) => By::List,
        ("trap", _) => By::Trap,
        _ => By::Rating,
    }
}
