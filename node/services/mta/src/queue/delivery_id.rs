//! Derives delivery ids, by which the stores recognise a repeated delivery.

use posthouse_cluster::GroupId;
use posthouse_mime::Header;
use posthouse_store::{DeliveryId, Message, SpoolEntry};

use crate::message::Instruction;

/// Returns the delivery id of an entry.
pub(crate) fn delivery(store: GroupId, entry: &SpoolEntry) -> DeliveryId {
    entry.delivery.unwrap_or_else(|| derive_id(&format!("{} {}", store.0, entry.id.0)))
}

/// Returns the id of the original of a message that mail rules have forwarded, or else that of the
/// entry.
pub(super) fn original_delivery(
    store: GroupId,
    entry: &SpoolEntry,
    message: &Message,
) -> DeliveryId {
    let original =
        Instruction::all(&Header::parse(&message.0)).into_iter().find_map(|one| match one {
            Instruction::Original(id) => Some(id),
            _ => None,
        });
    original.unwrap_or_else(|| delivery(store, entry))
}

/// Derives a delivery id from `text` with 128-bit FNV-1a, which is stable across restarts.
pub(super) fn derive_id(text: &str) -> DeliveryId {
    const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;
    const BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    DeliveryId(text.bytes().fold(BASIS, |hash, byte| (hash ^ u128::from(byte)).wrapping_mul(PRIME)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_ids_are_deterministic() {
        assert_eq!(derive_id("1 7"), derive_id("1 7"));
        for other in ["1 8", "2 7", "17", ""] {
            assert_ne!(derive_id("1 7"), derive_id(other));
        }
    }
}
