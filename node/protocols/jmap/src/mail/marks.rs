//! The extension properties from which a message list draws its marks. They are returned without
//! reading the whole message, except that of a meeting or a bounce for its privacy.

use posthouse_mime::{BodyPart, Importance, privacy};
use posthouse_store::{CallError, Email, Refusal};
use serde_json::{Value, json};

use super::{MailAccount, blocking::run_blocking};
use crate::codec::MethodError;

pub(super) const IMPORTANCE: &str = "importance";
pub(super) const SCHEDULING_METHOD: &str = "schedulingMethod";
pub(super) const IS_PRIVATE: &str = "isPrivate";
pub(super) const PROPERTIES: [&str; 3] = [IMPORTANCE, SCHEDULING_METHOD, IS_PRIVATE];

/// The methods of iTIP (RFC 5546 §1.4), except PUBLISH, which concerns no attendee.
const METHODS: [&str; 7] =
    ["REQUEST", "REPLY", "ADD", "CANCEL", "REFRESH", "COUNTER", "DECLINECOUNTER"];

pub(super) fn importance(importance: Importance) -> Value {
    json!(match importance {
        Importance::Low => "low",
        Importance::Normal => "normal",
        Importance::High => "high",
    })
}

/// Returns whether a message is private, or `None` if it has just been deleted.
pub(super) async fn is_private(
    mail: &MailAccount,
    email: &Email,
) -> Result<Option<bool>, MethodError> {
    if email.structure.as_ref().is_none_or(|one| privacy::may_have_private_part(&one.root)) {
        let Some(bytes) = mail.message_bytes(email).await? else { return Ok(None) };
        let classify = move || privacy::is_private(&bytes);
        return Ok(Some(run_blocking(&mail.context, &mail.viewer, classify).await?));
    }
    match mail.context.stores.mailbox(mail.account.mailbox()).header(email.body).await {
        Err(CallError::Refused(Refusal::NotFound)) => Ok(None),
        header => Ok(Some(privacy::has_private_header(&header?))),
    }
}

/// Returns the method that a calendar part declares (RFC 6047 §2.4). Attached messages are not
/// searched.
pub(super) fn scheduling_method(part: &BodyPart) -> Option<&'static str> {
    if !matches!((&*part.kind, &*part.subtype), ("text", "calendar") | ("application", "ics")) {
        return part.children.iter().find_map(scheduling_method);
    }
    let declared = part.param("method")?;
    METHODS.into_iter().find(|method| method.eq_ignore_ascii_case(declared.trim()))
}
