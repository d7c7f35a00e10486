//! The bits of a spooled recipient's `notify` field: NOTIFY of RFC 3461, and internal flags.
//! The bit 0x08 belongs to [`posthouse_store::directive`].

/// The SUCCESS bit of NOTIFY (RFC 3461 §4.1).
pub(crate) const NOTIFY_SUCCESS: u8 = 1;
/// The FAILURE bit of NOTIFY.
pub(crate) const NOTIFY_FAILURE: u8 = 2;
/// An internal flag stored with the NOTIFY bits in the spool: the recipient is the mailbox of the
/// user with this address, and aliases were expanded at acceptance. Releases that do not know the
/// flag expand them again.
pub(crate) const FLAG_MAILBOX: u8 = 0x80;
/// Used with [`FLAG_MAILBOX`]: the addressed user had already left the organisation when the
/// message was accepted, and the policy for leavers selected this mailbox.
pub(crate) const FLAG_LEAVER_RESOLVED: u8 = 0x40;
/// Used with [`FLAG_MAILBOX`]: the user has no address, and the local part is the account id.
pub(crate) const FLAG_ACCOUNT_ID: u8 = 0x20;
/// Used with [`FLAG_MAILBOX`]: the message is a copy for the Sent folder of the account whose id is
/// stored as the original recipient.
pub(crate) const FLAG_SENT_COPY: u8 = 0x10;
