//! The keys by which clients refer to attachments. Clients store them, so their derivation must not
//! change.
//!
//! A key is a hash of the attachment plus its ordinal among identical ones. It therefore survives
//! the editing of a draft.

use std::collections::{HashMap, HashSet};

use super::{Attachment, Message};

/// Preserves the ordinal of an attachment after an identical one before it has been removed.
pub(super) const ORDINAL_FIELD: &str = "X-Attachment-Ordinal";

struct Key {
    hash: u64,
    ordinal: u64,
}

impl Message<'_> {
    /// Returns the key of each entry of [`Self::attachments`].
    pub fn attachment_keys(&self) -> Vec<u64> {
        self.keys().iter().map(|key| key.hash.wrapping_add(key.ordinal)).collect()
    }

    /// Returns the attachments whose numbers are not in `removed`, each with the header field, if
    /// any, that its copy needs to keep its key.
    pub(super) fn remaining_attachments(&self, removed: &[usize]) -> Vec<(Attachment<'_>, String)> {
        let mut next = HashMap::new();
        let mut remaining = Vec::new();
        for (attachment, Key { hash, ordinal }) in self.attachments().into_iter().zip(self.keys()) {
            if !removed.contains(&attachment.number) {
                let is_implied = next.insert(hash, ordinal + 1).unwrap_or(0) == ordinal;
                let field = if is_implied {
                    String::new()
                } else {
                    format!("{ORDINAL_FIELD}: {ordinal}\r\n")
                };
                remaining.push((attachment, field));
            }
        }
        remaining
    }

    /// Returns the message without the fields that preserve keys, or `None` if it has none. Signed
    /// content is left unchanged.
    pub fn without_ordinals(&self) -> Option<Vec<u8>> {
        let prefix = format!("{ORDINAL_FIELD}:");
        let mut result = Vec::new();
        let mut copied = 0;
        let mut pending = vec![&self.structure.root];
        while let Some(part) = pending.pop() {
            let mut at = part.header as usize;
            for line in
                self.bytes.get(at..part.body as usize)?.split_inclusive(|byte| *byte == b'\n')
            {
                if line.starts_with(prefix.as_bytes()) {
                    result.extend_from_slice(self.bytes.get(copied..at)?);
                    copied = at + line.len();
                }
                at += line.len();
            }
            if part.kind == "multipart" && part.subtype != "signed" {
                pending.extend(part.children.iter().rev());
            }
        }
        result.extend_from_slice(self.bytes.get(copied..).filter(|_| copied > 0)?);
        Some(result)
    }

    fn keys(&self) -> Vec<Key> {
        let mut next = HashMap::<u64, u64>::new();
        let mut unused = HashMap::<u64, u64>::new();
        let mut used = HashSet::new();
        let mut keys = Vec::new();
        for attachment in self.attachments() {
            let hash = self.hash_of(&attachment);
            let implied = next.entry(hash).or_default();
            let mut ordinal = self.stated_ordinal(&attachment).map_or(*implied, u64::from);
            let above_all = unused.entry(hash).or_default();
            if used.contains(&(hash, ordinal)) {
                ordinal = *above_all;
            }
            used.insert((hash, ordinal));
            *above_all = (ordinal + 1).max(*above_all);
            *implied = ordinal + 1;
            keys.push(Key { hash, ordinal });
        }
        keys
    }

    fn stated_ordinal(&self, attachment: &Attachment<'_>) -> Option<u32> {
        let header = self.header_of(attachment.part);
        header.text(&header.all(ORDINAL_FIELD).next()?).trim().parse().ok()
    }

    fn hash_of(&self, attachment: &Attachment<'_>) -> u64 {
        // The substitute for a missing name contains the position.
        let name = Some(attachment.name()).filter(|name| !name.starts_with("attachment-"));
        let mut hasher = blake3::Hasher::new();
        for text in
            [name.as_deref(), Some(attachment.media_type().as_str()), attachment.content_id()]
        {
            hasher.update(text.unwrap_or_default().as_bytes()).update(&[0]);
        }
        let hash = hasher.update(&self.content_of(attachment)).finalize();
        u64::from_be_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_ordinals_give_distinct_keys_and_are_removed_for_sending() {
        let field = "X-Attachment-Ordinal: 1\r\n";
        let parts = format!("--b\r\n{field}Content-Type: application/pdf\r\n\r\nPDF\r\n").repeat(3);
        let text = format!("Content-Type: multipart/mixed; boundary=b\r\n\r\n{parts}--b--\r\n");
        let message = Message::parse(text.as_bytes());
        assert_eq!(message.keys().iter().map(|key| key.ordinal).collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!(message.without_ordinals(), Some(text.replace(field, "").into_bytes()));
    }
}
