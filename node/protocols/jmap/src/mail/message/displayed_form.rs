//! The displayed form of a message: a copy without its S/MIME signature and with `winmail.dat`
//! unpacked. It is computed on request and never stored.

use std::collections::HashSet;

use posthouse_filter::attachments::{Unpacker, without_repeated_text};
use posthouse_smime::SignedMessage;

use super::ParsedMessage;

/// The part number that selects the displayed form in a blob id. Real parts are numbered from 1.
pub(crate) const DISPLAYED_FORM: u64 = 0;

const TNEF_UNPACKER: Unpacker = Unpacker { tnef: true, uuencode: false };

impl ParsedMessage {
    /// Returns the displayed form, or `None` if the message is displayed as it is. This is
    /// CPU-intensive and must not run on the async runtime.
    pub(crate) fn displayed_form(&self) -> Option<Self> {
        let opened = SignedMessage::detect(&self.bytes, &self.structure)
            .and_then(|signed| signed.without_signature())
            .map(|bytes| Self::parse(bytes.into()));
        let unpacked = opened.as_ref().unwrap_or(self).with_tnef_unpacked();
        unpacked.or(opened)
    }

    fn with_tnef_unpacked(&self) -> Option<Self> {
        if !TNEF_UNPACKER.may_apply(&self.bytes) {
            return None;
        }
        let unpack = |bytes: &[u8]| Some(Self::parse(TNEF_UNPACKER.unpack(bytes)?.message.into()));
        let unpacked = unpack(&self.bytes);
        // Delivery or forwarding may have placed the files beside winmail.dat already.
        if unpacked.as_ref().is_some_and(|new| new.part_hashes().is_subset(&self.part_hashes())) {
            return None;
        }
        without_repeated_text(&self.bytes).and_then(|bytes| unpack(&bytes)).or(unpacked)
    }

    fn part_hashes(&self) -> HashSet<blake3::Hash> {
        self.part_lists().all.iter().map(|leaf| blake3::hash(&self.content(leaf.part))).collect()
    }
}
