//! Changes to the result of an email query (RFC 8620 §5.6).

use serde::{Deserialize, Serialize};

use super::{EmailFilter, EmailId, EmailQuery, EmailSortProperty};

/// The edits that turn an earlier query result into the current one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailQueryChanges {
    /// The emails to remove first. Some of them may not have been in the earlier result.
    pub removed: Vec<EmailId>,
    /// The emails to insert afterwards, with their positions in ascending order.
    pub added: Vec<(EmailId, u64)>,
    /// The size of the current result, if requested.
    pub total: Option<u64>,
}

/// The mutable data that decides whether and where an email appears in a result. Each variant
/// includes the preceding ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mutability {
    Immutable,
    /// The email's folder.
    Folder,
    /// The email's keywords.
    Keywords,
    /// The keywords of the other emails in its thread.
    Thread,
    /// Data that the change log does not cover. Text conditions are evaluated outside the snapshot
    /// that determines the state, with an index that each replica builds separately.
    Untracked,
}

impl EmailQuery {
    pub(crate) fn mutability(&self) -> Mutability {
        let sort = self.sort.iter().map(|comparator| sort_mutability(&comparator.by));
        sort.fold(filter_mutability(&self.filter), Ord::max)
    }
}

fn filter_mutability(filter: &EmailFilter) -> Mutability {
    match filter {
        EmailFilter::And(all) | EmailFilter::Or(all) | EmailFilter::Not(all) => {
            all.iter().map(filter_mutability).max().unwrap_or(Mutability::Immutable)
        }
        EmailFilter::Before(_)
        | EmailFilter::After(_)
        | EmailFilter::MinSize(_)
        | EmailFilter::MaxSize(_)
        | EmailFilter::HasAttachment => Mutability::Immutable,
        EmailFilter::In(_) | EmailFilter::NotIn(_) => Mutability::Folder,
        EmailFilter::HasKeyword(_) => Mutability::Keywords,
        EmailFilter::AllInThread(_) | EmailFilter::SomeInThread(_) => Mutability::Thread,
        _ => Mutability::Untracked,
    }
}

fn sort_mutability(property: &EmailSortProperty) -> Mutability {
    match property {
        EmailSortProperty::Received
        | EmailSortProperty::Sent
        | EmailSortProperty::Size
        | EmailSortProperty::From
        | EmailSortProperty::To
        | EmailSortProperty::Subject => Mutability::Immutable,
        EmailSortProperty::HasKeyword(_) => Mutability::Keywords,
        EmailSortProperty::AllInThread(_) | EmailSortProperty::SomeInThread(_) => {
            Mutability::Thread
        }
    }
}
