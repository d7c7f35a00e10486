//! The document spaces that live in stores, and their rules.

use posthouse_directory::DocumentSpace;

const MIB: u64 = 1 << 20;

/// Who learns of a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
    /// Nobody, because clients write the state routinely.
    Silent,
    /// The subscribers of the store's events.
    Announced,
    /// Those subscribers and the audit log.
    Audited,
}

#[derive(Clone, Copy)]
pub(crate) struct SpaceRules {
    pub(crate) space: DocumentSpace,
    /// The size of the space in one mailbox, in bytes. It exceeds what the limits of the protocols
    /// allow, where they have any.
    pub(crate) capacity: u64,
    pub(crate) visibility: Visibility,
}

const fn rules(space: DocumentSpace, capacity: u64, visibility: Visibility) -> SpaceRules {
    SpaceRules { space, capacity, visibility }
}

pub(crate) const SPACES: &[SpaceRules] = &[
    rules(DocumentSpace::SieveScript, 9 * MIB, Visibility::Audited),
    rules(DocumentSpace::RuleAuthor, MIB, Visibility::Announced),
    rules(DocumentSpace::SenderList, MIB, Visibility::Audited),
    rules(DocumentSpace::Identity, 16 * MIB, Visibility::Audited),
    rules(DocumentSpace::Preferences, MIB, Visibility::Announced),
    rules(DocumentSpace::WorkingHours, MIB, Visibility::Announced),
    rules(DocumentSpace::FolderPosition, 4 * MIB, Visibility::Announced),
    rules(DocumentSpace::PushSubscription, MIB, Visibility::Announced),
    rules(DocumentSpace::InternetCalendar, MIB, Visibility::Silent),
    rules(DocumentSpace::DeviceSyncState, 64 * MIB, Visibility::Silent),
    rules(DocumentSpace::DeviceActivity, MIB, Visibility::Silent),
    rules(DocumentSpace::ClientData, 64 * MIB, Visibility::Silent),
    rules(DocumentSpace::DuplicateRecord, 16 * MIB, Visibility::Silent),
    rules(DocumentSpace::RequestReceipt, MIB, Visibility::Silent),
    rules(DocumentSpace::EarlyReply, 4 * MIB, Visibility::Silent),
    rules(DocumentSpace::OpenInvitation, 8 * MIB, Visibility::Silent),
    rules(DocumentSpace::PendingAudit, 4 * MIB, Visibility::Silent),
    rules(DocumentSpace::ConversationNote, 64 * MIB, Visibility::Announced),
    rules(DocumentSpace::MessageAuthor, 64 * MIB, Visibility::Announced),
    rules(DocumentSpace::ReplyPresence, MIB, Visibility::Announced),
    rules(DocumentSpace::TeamSetting, MIB, Visibility::Announced),
];

pub(crate) fn rules_of(space: DocumentSpace) -> Option<SpaceRules> {
    SPACES.iter().copied().find(|rules| rules.space == space)
}

/// Returns whether the documents of mailboxes in this space live in their stores.
pub fn is_mailbox_space(space: DocumentSpace) -> bool {
    rules_of(space).is_some()
}
