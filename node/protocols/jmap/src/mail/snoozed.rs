//! The Email property `snoozed`: the time at which the server moves an email back to the inbox.

use posthouse_mailbox::snooze;
use posthouse_store::{Email, FlagChange, Flags, FolderId};
use serde_json::{Value, json};

use super::{MailAccount, filter::parse_timestamp};
use crate::codec::{MethodError, SetError, format_utc_date};

pub(super) const PROPERTY: &str = "snoozed";

/// Returns the Snoozed folder if it `is_needed`.
pub(super) async fn folder(
    mail: &MailAccount,
    is_needed: bool,
) -> Result<Option<FolderId>, MethodError> {
    if !is_needed {
        return Ok(None);
    }
    let folder = snooze::folder(&mail.context.stores, mail.account.mailbox()).await?;
    Ok(folder.map(|folder| folder.id))
}

pub(super) fn property(email: &Email, snoozed_folder: Option<FolderId>) -> Value {
    let until = snooze::until(&email.flags).filter(|_| snoozed_folder == Some(email.folder));
    until.map_or(Value::Null, |at| json!({ "until": format_utc_date(at.seconds() as i64) }))
}

/// Converts a new value to flag changes. `to` is the folder to which the patch moves the email.
pub(super) fn flag_changes(
    value: &Value,
    email: &Email,
    to: Option<FolderId>,
    snoozed_folder: Option<FolderId>,
) -> Result<Vec<(FlagChange, Flags)>, SetError> {
    if value.is_null() {
        return Ok(snooze::set_until(&email.flags, None));
    }
    let invalid = |description: &str| SetError::invalid_property(PROPERTY, description);
    let until = value.as_object().filter(|all| all.len() == 1).and_then(|all| all.get("until"));
    let until = until.and_then(parse_timestamp);
    let until = until.ok_or_else(|| invalid("the value must contain only the date `until`"))?;
    if snoozed_folder != Some(to.unwrap_or(email.folder)) {
        return Err(invalid("a snoozed message must be in the folder Snoozed"));
    }
    Ok(snooze::set_until(&email.flags, Some(until)))
}
