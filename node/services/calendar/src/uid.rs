//! The rule that a resource keeps its UID (RFC 4791 §5.3.2.1, RFC 6352 §6.3.2.1).

use posthouse_store::{Object, ObjectKind, ObjectMetadata, Refusal};

use crate::CalendarError;

/// Checks that an object with the metadata `new` may replace `existing`.
///
/// Some clients add or remove the prefix `urn:uuid:` when they convert a card between vCard 3 and
/// vCard 4, so that prefix is ignored for cards.
pub(crate) fn check_same_uid(
    existing: Option<&Object>,
    new: &ObjectMetadata,
) -> Result<(), CalendarError> {
    match existing {
        Some(existing) if comparable_uid(&existing.row.facts) != comparable_uid(new) => {
            Err(Refusal::UidConflict(existing.row.name.clone()).into())
        }
        _ => Ok(()),
    }
}

fn comparable_uid(facts: &ObjectMetadata) -> &str {
    let is_card = matches!(facts.kind, ObjectKind::Contact | ObjectKind::Group);
    facts.ident.strip_prefix("urn:uuid:").filter(|_| is_card).unwrap_or(&facts.ident)
}
