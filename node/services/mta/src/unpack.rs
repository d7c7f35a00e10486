//! Runs the conversion of `winmail.dat` and uuencoded files, for the virus scan at acceptance and
//! for the copy that a mailbox receives.

use bytes::Bytes;
use posthouse_directory::Directory;
use posthouse_filter::attachments::{Unpacked, Unpacker};

/// Returns whether the enabled conversions may change the message.
pub(crate) fn may_unpack(directory: &Directory, message: &[u8]) -> bool {
    Unpacker::from_settings(directory).may_apply(message)
}

/// Returns the converted message, or `None` if it stays as it is.
pub(crate) async fn unpack(directory: &Directory, message: &Bytes) -> Option<Unpacked> {
    let (unpacker, message) = (Unpacker::from_settings(directory), message.clone());
    if !unpacker.may_apply(&message) {
        return None;
    }
    directory.environment().blocking(move || unpacker.unpack(&message)).await.ok().flatten()
}
