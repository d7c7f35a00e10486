//! Prepares the cards of an imported file for storage.

use crate::{
    duplicates::{canonical_content, distinct},
    file::{FileWarning, SplitFile, group_by, trimmed_text},
    vcard::Card,
    vcard_version::VCardVersion,
};

/// Returns each contact once and with its own UID, and converts vCard 2.1 to vCard 3. A card whose
/// UID is missing or shared gets the one that `derive_uid` computes from its content.
pub fn split_cards(
    mut cards: Vec<Card<'_>>,
    mut derive_uid: impl FnMut(&[u8]) -> String,
) -> SplitFile {
    for card in cards.iter_mut().filter(|card| card.root().text("UID").is_none()) {
        // Stored cards have UIDs that were derived from these bytes. Another seed would duplicate
        // them at the next import.
        let uid = derive_uid(&card.to_bytes());
        card.set_uid(&uid);
    }
    let mut file = SplitFile::default();
    for group in group_by(cards, |card| trimmed_text(card.root(), "UID")) {
        let group = distinct(group, |card| card.root(), &mut file.warnings);
        let is_shared = group.len() > 1;
        for mut card in group {
            if is_shared {
                let uid = derive_uid(&canonical_content(card.root()));
                card.set_uid(&uid);
            }
            card.trim_lines();
            file.warnings.extend(address_members(&card));
            file.objects.push(card.to_version(card.version().unwrap_or(VCardVersion::V3)));
        }
    }
    file
}

/// Returns a warning if a vCard 4 group names members by address instead of by UID.
fn address_members(card: &Card<'_>) -> Option<FileWarning> {
    let mut members = card.root().properties_named("MEMBER");
    let reason = "members that are only email addresses are kept, but some clients omit them";
    let has_any = members.any(|line| line.value().to_ascii_lowercase().starts_with("mailto:"));
    has_any.then(|| FileWarning::about(card.root(), reason))
}
