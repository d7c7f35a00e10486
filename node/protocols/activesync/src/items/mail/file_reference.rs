//! The `FileReference` of an attachment, which consists of the id of its message and a [`PartRef`].

use posthouse_exchange::message::{Attachment, Message};
use posthouse_store::{Item, Uid};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PartRef {
    /// The position in the first version of the message.
    Number(usize),
    /// One of [`Message::attachment_keys`], which survive the editing of a draft.
    Key(u64),
}

impl PartRef {
    /// Returns whether an edit of the message with this id may have renumbered the part.
    pub(crate) fn is_outdated(self, id: Uid, latest: &Item) -> bool {
        matches!(self, Self::Number(_)) && latest.uid != id
    }

    /// Returns the attachments to which `parts` refer.
    pub(crate) fn select<'m>(parts: &[Self], message: &'m Message<'_>) -> Vec<Attachment<'m>> {
        // Computing the keys decodes all attachments.
        let needs_keys = parts.iter().any(|part| matches!(part, Self::Key(_)));
        let keys = if needs_keys { message.attachment_keys() } else { Vec::new() };
        let mut keys = keys.into_iter();
        let mut attachments = message.attachments();
        attachments.retain(|one| {
            keys.next().is_some_and(|key| parts.contains(&Self::Key(key)))
                || parts.contains(&Self::Number(one.number))
        });
        attachments
    }

    pub(super) fn file_reference(self, server_id: &str) -> String {
        match self {
            Self::Number(number) => format!("{server_id}:{number}"),
            Self::Key(key) => format!("{server_id}:k{key:x}"),
        }
    }
}

pub(crate) fn parse_file_reference(reference: &str) -> Option<(&str, PartRef)> {
    let (server_id, part) = reference.rsplit_once(':')?;
    let part = match part.strip_prefix('k') {
        Some(key) => PartRef::Key(u64::from_str_radix(key, 16).ok()?),
        None => PartRef::Number(part.parse().ok()?),
    };
    Some((server_id, part))
}
