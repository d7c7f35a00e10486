//! What was written into a message when it was judged, read again for whoever got it.

use posthouse_mime::Header;

use crate::{
    rating::{self, Points, Reason},
    results,
    verdict::{self, By},
};

/// Whether the sender is who the message shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// It comes from this domain.
    Proven(String),
    /// The domain that it shows has not sent it.
    Failed,
    /// Nobody can tell.
    Unproven,
    /// It was not judged.
    Unchecked,
}

impl Trust {
    /// Of the message with this header.
    pub fn of(header: &Header<'_>) -> Self {
        let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
        if let Some(domain) = first(results::PROVEN) {
            return Self::Proven(domain);
        }
        let Some(rating) = Rating::of(header) else { return Self::Unchecked };
        // in a message that was judged the first one is ours
        let results = first(results::RESULTS).unwrap_or_default();
        let has_failed = results.split(';').any(|one| one.trim_start().starts_with("dmarc=fail"));
        if has_failed || rating.holds("forged-colleague") { Self::Failed } else { Self::Unproven }
    }
}

/// A [`verdict::Verdict`] as far as its field says it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rating {
    /// It was set aside.
    pub is_junk: bool,
    /// The sum of all rules.
    pub points: Points,
    /// Rules that held.
    pub reasons: Vec<Reason>,
    /// Who has decided.
    pub by: By,
}

impl Rating {
    /// `None`: the message was not judged.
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

    /// Whether the rule of this name held.
    pub fn holds(&self, rule: &str) -> bool {
        self.reasons.iter().any(|reason| reason.name == rule)
    }

    /// The domain, rule, file or virus that has decided.
    pub fn name(&self) -> Option<&str> {
        match &self.by {
            By::Domain(name) | By::Rule(name) | By::File(name) | By::Virus(name) => Some(name),
            By::Rating | By::List | By::Trap => None,
        }
    }

    /// Who has decided, for a recipient: lists and rules are not his.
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
