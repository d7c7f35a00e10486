//! Which mail is archived, and for how long.

use posthouse_directory::{Change, Directory, Space};
use posthouse_store::{Direction, Entry};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

const KEY: [u8; 16] = [0; 16];

/// All rules. Without any, nothing is archived.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rules {
    /// What is archived.
    pub scopes: Vec<Scope>,
    /// For how long.
    pub retention: Vec<Retention>,
}

/// What is archived of a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    /// `None`: all that have no scope of their own.
    pub domain: Option<Uuid>,
    /// Mail of these directions.
    pub directions: Vec<Direction>,
}

/// How long some mail stays. What is not said does not matter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Mail of this domain.
    pub domain: Option<Uuid>,
    /// Mail from or to this address, in lower case.
    pub address: Option<String>,
    /// Mail of this direction.
    pub direction: Option<Direction>,
    /// `None`: for ever.
    pub days: Option<u32>,
}

/// Whether any mail is archived.
pub fn archives(directory: &Directory) -> bool {
    Rules::of(directory).scopes.iter().any(|scope| !scope.directions.is_empty())
}

impl Rules {
    /// The present ones. If they cannot be read, everything is archived for ever.
    pub fn of(directory: &Directory) -> Self {
        let Some(text) = directory.document(Space::Archive, &KEY) else { return Self::default() };
        serde_json::from_str(&text).unwrap_or_else(|_| Self::everything())
    }

    /// All mail, for ever.
    pub fn everything() -> Self {
        use Direction::{In, Internal, Out, Relayed};
        let scopes = vec![Scope { domain: None, directions: vec![In, Out, Internal, Relayed] }];
        Self { scopes, retention: Vec::new() }
    }

    /// Makes these the present ones.
    pub fn set(&self) -> Change {
        let value = serde_json::to_string(self).ok();
        Change::PutDocument { space: Space::Archive, key: KEY.to_vec(), value }
    }

    pub(crate) fn want(&self, (domain, direction): (Option<Uuid>, Direction)) -> bool {
        let of = |domain| self.scopes.iter().find(|scope| scope.domain == domain);
        of(domain).or_else(|| of(None)).is_some_and(|scope| scope.directions.contains(&direction))
    }

    /// Days that a message stays; `None`: for ever. The longest rule counts, and where a domain or direction for which the message is there has
    /// no rule, it stays: the short rule of one domain takes nothing from another.
    pub(crate) fn days(&self, entry: &Entry) -> Option<u32> {
        let concerns = |own: &String| entry.people().any(|(one, _)| one.to_lowercase() == *own);
        let mut longest = None;
        for (domain, direction) in &entry.ways {
            let mut matching = self.retention.iter().filter(|rule| {
                (rule.domain.is_none() || rule.domain == *domain)
                    && rule.direction.is_none_or(|own| own == *direction)
                    && rule.address.as_ref().is_none_or(concerns)
            });
            let first = matching.next()?.days?;
            let days = matching.try_fold(first, |most, rule| Some(most.max(rule.days?)))?;
            longest = longest.max(Some(days));
        }
        longest
    }
}
