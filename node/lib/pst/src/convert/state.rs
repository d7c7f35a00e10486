//! The flags and the arrival time of mail.

use posthouse_exchange::{
    mapi::ItemField,
    message::{MessageState, StatePatch},
};

use super::categories;
use crate::{ItemKind, item::Item};

const READ: i32 = 0x01;
const UNSENT: i32 = 0x08;
const FOLLOW_UP_COMPLETE: i32 = 1;
const FOLLOW_UP: i32 = 2;
/// The verbs for "reply", "reply to all" and "forward" (MS-OXOMSG §2.2.1.14).
const REPLY_VERBS: [i32; 2] = [102, 103];
const FORWARD_VERB: i32 = 104;
const REPLIED_ICON: i32 = 0x105;
const FORWARDED_ICON: i32 = 0x106;

/// What is stored beside a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MailState {
    pub flags: MessageState,
    pub is_draft: bool,
    /// The arrival time, or for an item that never arrived the time at which it was sent or saved.
    pub received: Option<i64>,
}

impl MailState {
    pub(crate) fn of(item: &Item) -> Self {
        let properties = &item.properties;
        let verb = properties.integer(ItemField::LastVerb).unwrap_or(0);
        let icon = properties.integer(ItemField::IconIndex).unwrap_or(0);
        let follow_up = properties.integer(ItemField::FlagStatus);
        let patch = StatePatch {
            is_read: Some(properties.has_bits(ItemField::MessageFlags, READ)),
            is_flagged: Some(follow_up == Some(FOLLOW_UP)),
            is_completed: Some(follow_up == Some(FOLLOW_UP_COMPLETE)),
            categories: Some(categories(properties)),
        };
        let mut flags = patch.change(&[]).set;
        flags.is_answered = REPLY_VERBS.contains(&verb) || icon == REPLIED_ICON;
        if verb == FORWARD_VERB || icon == FORWARDED_ICON {
            flags.keywords.push(MessageState::FORWARDED.into());
        }
        let is_mail = ItemKind::of(properties) == ItemKind::Mail;
        Self {
            flags,
            is_draft: is_mail && properties.has_bits(ItemField::MessageFlags, UNSENT),
            received: arrival_time(item),
        }
    }
}

pub(super) fn arrival_time(item: &Item) -> Option<i64> {
    let fields = [ItemField::Received, ItemField::Sent, ItemField::Modified, ItemField::Created];
    fields.into_iter().find_map(|field| item.properties.time(field))
}
