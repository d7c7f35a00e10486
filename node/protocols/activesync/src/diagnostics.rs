//! Feeds completed requests to the protocol trace and to the detection of loops.

use std::{
    fmt::Write,
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use axum::http::StatusCode;

use crate::{
    session::Session,
    wbxml::{
        Content, Element, Tag,
        tags::{
            air_sync, base, compose, email, estimate, find, folders, item_operations,
            meeting_response, move_items, ping, provision, resolve, search, settings,
            validate_cert,
        },
    },
};

/// The size at which the trace of a request or a response is cut off.
const MAX_RENDERED_LEN: usize = 32 << 10;
/// The longest value that the trace shows. The protocol limits keys and ids to this length.
const MAX_VALUE_LEN: usize = 64;
/// The number of bytes of each value that a fingerprint covers, in addition to its length.
const FINGERPRINT_LEN: usize = 128;

/// The elements whose values the trace shows. Any other element may hold a user's text, so only its
/// size is shown.
#[rustfmt::skip]
const PROTOCOL_VALUES: &[Tag] = &[
    air_sync::SyncKey, air_sync::ClientId, air_sync::ServerId, air_sync::Status, air_sync::Class,
    air_sync::CollectionId, air_sync::GetChanges, air_sync::WindowSize, air_sync::FilterType,
    air_sync::Conflict, air_sync::DeletesAsMoves, air_sync::MIMESupport, air_sync::MIMETruncation,
    air_sync::Wait, air_sync::Limit, air_sync::ConversationMode, air_sync::MaxItems,
    air_sync::HeartbeatInterval,
    base::Type, base::TruncationSize, base::AllOrNone, base::EstimatedDataSize, base::Truncated,
    base::FileReference, base::Method, base::NativeBodyType, base::Status,
    compose::FolderId, compose::ItemId, compose::LongId, compose::ClientId, compose::Status,
    email::MessageClass, email::Read,
    estimate::Class, estimate::CollectionId, estimate::Estimate, estimate::Status,
    find::Status, find::Range, find::Total,
    folders::ServerId, folders::ParentId, folders::Type, folders::Status, folders::SyncKey,
    folders::Count,
    item_operations::Range, item_operations::Total, item_operations::Status,
    meeting_response::CalendarId, meeting_response::CollectionId, meeting_response::RequestId,
    meeting_response::Status,
    move_items::SrcMsgId, move_items::SrcFldId, move_items::DstFldId, move_items::DstMsgId,
    move_items::Status,
    ping::Status, ping::HeartbeatInterval, ping::Folder, ping::Id, ping::Class, ping::MaxFolders,
    provision::PolicyType, provision::Status,
    resolve::Status, resolve::RecipientCount,
    search::Range, search::Status, search::Total, search::LongId,
    settings::Status, settings::Model, settings::OS,
    validate_cert::Status,
];

/// A completed request.
pub(crate) struct Exchange<'a> {
    pub(crate) request: Option<&'a Element>,
    pub(crate) response: Option<&'a Element>,
    pub(crate) status: StatusCode,
    pub(crate) duration: Duration,
}

/// Adds a request to the user's trace, if one is running, and to the detection of loops.
pub(crate) fn record(session: &Session, exchange: &Exchange<'_>) {
    let devices = &session.server.devices;
    devices.add_to_trace(session.account().id, || trace_entry(session, exchange));
    // A device is right to repeat a request that the server has failed or throttled.
    if !exchange.status.is_server_error() {
        let command = session.line.command;
        let mut hasher = DefaultHasher::new();
        (command, exchange.status).hash(&mut hasher);
        for element in [exchange.request, exchange.response].into_iter().flatten() {
            fingerprint(element, &mut hasher);
        }
        devices.note_exchange(session.device_key(), command.name(), hasher.finish());
    }
}

fn fingerprint(element: &Element, hasher: &mut DefaultHasher) {
    let value = element.as_bytes();
    (element.tag, value.len(), value.get(..FINGERPRINT_LEN).unwrap_or(value)).hash(hasher);
    element.children().iter().for_each(|child| fingerprint(child, hasher));
}

fn trace_entry(session: &Session, exchange: &Exchange<'_>) -> String {
    let line = &session.line;
    format!(
        "{} from {}: HTTP {} after {} ms\ndevice {:?}, type {:?}, version {}, user agent {:?}\n{}{}",
        line.command.name(),
        session.client,
        exchange.status.as_u16(),
        exchange.duration.as_millis(),
        line.device_id,
        line.device_type,
        line.version_name(),
        line.user_agent,
        render('>', exchange.request),
        render('<', exchange.response),
    )
}

/// Renders a message with one element on each line. Every line starts with `direction`.
fn render(direction: char, message: Option<&Element>) -> String {
    let Some(root) = message else { return format!("{direction} (no body)\n") };
    let (mut text, mut pending) = (String::new(), vec![(1, std::slice::from_ref(root))]);
    while let Some((indent, siblings)) = pending.pop() {
        let Some((element, rest)) = siblings.split_first() else { continue };
        if text.len() >= MAX_RENDERED_LEN {
            return format!("{text}{direction} (truncated)\n");
        }
        let _ = writeln!(text, "{direction}{:indent$}{:?}{}", "", element.tag, value(element));
        pending.extend([(indent, rest), (indent + 2, element.children())]);
    }
    text
}

fn value(element: &Element) -> String {
    match &element.content {
        Content::Children(_) => String::new(),
        Content::Text(text)
            if text.len() <= MAX_VALUE_LEN && PROTOCOL_VALUES.contains(&element.tag) =>
        {
            format!(" {text:?}")
        }
        // Even the length of a password is a secret.
        _ if [settings::Password, search::Password, item_operations::Password]
            .contains(&element.tag) =>
        {
            " (omitted)".to_owned()
        }
        _ => format!(" ({} bytes)", element.as_bytes().len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trace_shows_keys_but_no_user_text_or_password() {
        let message = air_sync::Collection.of([
            air_sync::SyncKey.text("k\n1"),
            air_sync::ApplicationData.of([
                email::Subject.text("Salary"),
                base::Data.opaque(&b"body"[..]),
                Tag { page: 30, token: 5 }.text("unknown"),
            ]),
            folders::DisplayName.text("Private"),
            settings::Password.text("secret"),
        ]);
        let expected = r#"> AirSync:Collection
>   AirSync:SyncKey "k\n1"
>   AirSync:ApplicationData
>     Email:Subject (6 bytes)
>     AirSyncBase:Data (4 bytes)
>     Page30:Token5 (7 bytes)
>   FolderHierarchy:DisplayName (7 bytes)
>   Settings:Password (omitted)
"#;
        assert_eq!(render('>', Some(&message)), expected);
    }

    #[test]
    fn trace_of_a_large_message_is_truncated() {
        let message = air_sync::Commands.of((0..100_000).map(|id| air_sync::ServerId.text(id)));
        let text = render('<', Some(&message));
        assert!(text.len() < MAX_RENDERED_LEN + 200 && text.ends_with("< (truncated)\n"));
    }
}
