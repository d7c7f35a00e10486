//! The rules for which mail is archived, and for how long.

use posthouse_directory::{Change, Directory, Document, DocumentSpace, name};
use posthouse_store::{ArchiveEnvelope, Direction};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// All archiving rules. Without any, nothing is archived.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchivePolicy {
    /// The mail that is archived.
    pub scopes: Vec<DomainScope>,
    /// The retention periods.
    pub retention: Vec<ArchiveRetentionRule>,
}

impl Document for ArchivePolicy {
    const SPACE: DocumentSpace = DocumentSpace::Archive;
    type Key = Uuid;
}

/// The mail that is archived for a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainScope {
    /// The domain, or `None` for all domains without their own scope.
    pub domain: Option<Uuid>,
    /// The mail directions that are archived.
    pub directions: Vec<Direction>,
}

/// A retention rule. Unset criteria match all mail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveRetentionRule {
    /// Matches mail of this domain.
    pub domain: Option<Uuid>,
    /// Matches mail from or to this lower-case address.
    pub address: Option<String>,
    /// Matches mail in this direction.
    pub direction: Option<Direction>,
    /// The retention period, or `None` to keep the mail indefinitely.
    pub days: Option<u32>,
}

/// Returns whether any mail is archived.
pub fn is_enabled(directory: &Directory) -> bool {
    ArchivePolicy::load(directory).scopes.iter().any(|scope| !scope.directions.is_empty())
}

impl ArchivePolicy {
    /// Loads the current rules. If they cannot be parsed, all mail is archived indefinitely.
    pub fn load(directory: &Directory) -> Self {
        directory.get(Uuid::nil()).map_or_else(|_| Self::everything(), Option::unwrap_or_default)
    }

    /// Returns rules that archive all mail indefinitely.
    pub fn everything() -> Self {
        use Direction::{In, Internal, Out, Relayed};
        let scopes =
            vec![DomainScope { domain: None, directions: vec![In, Out, Internal, Relayed] }];
        Self { scopes, retention: Vec::new() }
    }

    /// Returns the change that stores these rules.
    pub fn set(&self) -> Change {
        Change::put(Uuid::nil(), self)
    }

    pub(crate) fn includes(&self, (domain, direction): (Option<Uuid>, Direction)) -> bool {
        let scope_for = |domain| self.scopes.iter().find(|scope| scope.domain == domain);
        scope_for(domain)
            .or_else(|| scope_for(None))
            .is_some_and(|scope| scope.directions.contains(&direction))
    }

    /// Returns a message's retention period in days, or `None` for indefinite retention. The
    /// longest matching rule applies. If any of the message's domains or directions has no rule,
    /// the message is kept, so one domain's short rule cannot erase another domain's mail.
    ///
    /// A rule for an address also protects the mail that its owners have under other addresses, and
    /// its mail under other names of the domain. It never erases that mail, because it may be meant for
    /// one address only.
    pub(crate) fn retention_days(
        &self,
        directory: &Directory,
        entry: &ArchiveEnvelope,
    ) -> Option<u32> {
        let concerns = |own: &String| entry.participants().any(|(one, _)| name::is_same(one, own));
        let concerns_owner = |address: &String| {
            let owners = directory.past_and_present_owners(address);
            entry.participants().any(|(one, account)| {
                owners.iter().any(|id| account == Some(id.0))
                    || directory.is_or_was_same_address(address, one)
            })
        };
        let mut longest = None;
        for (domain, direction) in &entry.matched_scopes {
            let in_scope = self.retention.iter().filter(|rule| {
                (rule.domain.is_none() || rule.domain == *domain)
                    && rule.direction.is_none_or(|own| own == *direction)
            });
            let mut matching =
                in_scope.clone().filter(|rule| rule.address.as_ref().is_none_or(concerns));
            let protecting =
                in_scope.filter(|rule| rule.address.as_ref().is_some_and(concerns_owner));
            let first = matching.next()?.days?;
            let days = matching
                .chain(protecting)
                .try_fold(first, |max, rule| Some(max.max(rule.days?)))?;
            longest = longest.max(Some(days));
        }
        longest
    }
}
