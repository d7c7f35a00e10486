//! The subject of a message as administrators see it.

use posthouse_cluster::Environment;
use posthouse_mailbox::PRIVATE_SUBJECT;
use posthouse_mime::{
    Header,
    privacy::{has_private_header, is_private, may_have_private_body},
};

/// Larger messages are parsed on a blocking thread, because they would stall other connections.
const MAX_INLINE_BYTES: usize = 64 << 10;

/// Returns the subject that message tracking and the queue may show. That of a private message is
/// withheld, so it can be neither read nor searched for.
pub async fn subject_of(env: &Environment, message: &[u8]) -> String {
    match is_withheld(env, message).await {
        true => PRIVATE_SUBJECT.to_owned(),
        false => Header::parse(message).subject().unwrap_or_default(),
    }
}

/// Each delivery calls this, so ordinary mail is not parsed.
async fn is_withheld(env: &Environment, message: &[u8]) -> bool {
    if !may_have_private_body(message) {
        return has_private_header(message);
    }
    if message.len() <= MAX_INLINE_BYTES {
        return is_private(message);
    }
    let message = message.to_vec();
    env.blocking(move || is_private(&message)).await.unwrap_or(true)
}
