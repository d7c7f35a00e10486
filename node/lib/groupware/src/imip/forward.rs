//! Builds the emails for a forwarded meeting: the invitation, and the notification to the organizer.

use posthouse_mime::{
    compose::{MimeWriter, TransferEncoding, format_mailbox},
    format_date,
};

use super::{ReadableContent, SENDER_HEADER, build, header_text, readable_content};
use crate::{
    attachment::split_into_parts, calendar::Calendar, describe, itip::ItipMessage, sharing,
    time_zone::TimeZones,
};

/// Builds the email for the result of [`forward_message`](crate::itip::forward_message). The
/// comment is only in the text, so that no client passes it on to the organizer.
pub fn build_forward(
    request: &ItipMessage,
    comment: &str,
    zones: &TimeZones,
    now: i64,
    id: &str,
) -> Vec<u8> {
    let split = Calendar::parse(&request.object).ok().and_then(|one| split_into_parts(&one));
    build(request, zones, now, id, split, |content| {
        content.subject.insert_str(0, "FW: ");
        content.intro = format!(
            "{} has forwarded this invitation to you. Your response goes to the organiser. You \
             receive updates once the organiser has added you to the meeting.",
            request.from
        );
        if !comment.trim().is_empty() {
            content.rows.insert(0, ("Comment", comment.trim().to_owned()));
        }
    })
}

/// Builds the email that tells the organizer who has received a forwarded invitation.
pub fn build_forward_notification(
    request: &ItipMessage,
    organizer: &str,
    zones: &TimeZones,
    now: i64,
    id: &str,
) -> Vec<u8> {
    let calendar = Calendar::parse(&request.object).ok();
    let content = notification_content(request, calendar.as_ref(), zones);
    let mut writer = MimeWriter::new()
        .formatted_fields(SENDER_HEADER)
        .field("Date", &format_date(u64::try_from(now).unwrap_or(0)))
        .field("From", &format_mailbox("", &request.from));
    if let Some(delegate) = &request.sent_by {
        writer = writer.field("Sender", &format_mailbox("", delegate));
    }
    // The message has no calendar part whose CLASS could hide it from delegates.
    if calendar.as_ref().is_some_and(sharing::is_private) {
        writer = writer.field("Sensitivity", "Private");
    }
    writer
        .field("To", &format_mailbox("", organizer))
        .text_field("Subject", &header_text(&content.subject))
        .field("Message-ID", id)
        .field("Auto-Submitted", "auto-generated")
        .field("MIME-Version", "1.0")
        .field("Content-Type", "text/plain; charset=UTF-8")
        .body(TransferEncoding::Base64, content.to_plain_text().as_bytes())
}

fn notification_content(
    request: &ItipMessage,
    calendar: Option<&Calendar<'_>>,
    zones: &TimeZones,
) -> ReadableContent {
    let item = calendar.and_then(|calendar| calendar.items().next());
    let mut rows = readable_content(request, item, calendar, zones, None).rows;
    rows.retain(|(name, _)| ["What", "When"].contains(name));
    let summary = rows.first().map_or("", |(_, summary)| summary);
    ReadableContent {
        subject: format!("Meeting forwarded: {summary}"),
        intro: format!(
            "{} has forwarded your invitation to {}. To keep the recipients informed of changes, \
             add them to the meeting.",
            request.from,
            describe::format_list(&request.to)
        ),
        rows,
        description: String::new(),
    }
}
