//! The `Oof` property, which is the out-of-office reply of the web UI and of JMAP.
//!
//! That reply has whole days in UTC, plain text, and one audience for all external senders. A
//! client's values are reduced to this, and Get returns what was stored.

use posthouse_directory::{Actor, ChangeError};
use posthouse_exchange::{
    merge::is_same_text,
    message::html_to_text,
    note::{is_rendering_of, text_to_html},
};
use posthouse_filter::rules::{OutOfOffice, OutOfOfficeError, out_of_office, set_out_of_office};

use crate::{
    dates,
    error::{Error, Result},
    session::Session,
    wbxml::{Element, Tag, tags::settings as tag},
};

const DISABLED: u8 = 0;
const ENABLED: u8 = 1;
const SCHEDULED: u8 = 2;
/// A period must have both ends, so an open one is sent as 2000-01-01 or 2100-01-01.
const OPEN_START: i64 = 946_684_800;
const OPEN_END: i64 = 4_102_444_800;

const INVALID_ARGUMENTS: Error = Error::Status(5);
const CONFLICTING_ARGUMENTS: Error = Error::Status(6);

pub(super) fn get(session: &Session, request: &Element) -> Element {
    render(&out_of_office(&session.server.directory, session.account().id), is_html(request))
}

pub(super) async fn set(session: &Session, request: &Element) -> Result<()> {
    let (directory, user) = (&session.server.directory, session.account().id);
    let stored = out_of_office(directory, user);
    let reply = merge(&stored, request)?;
    if reply == stored {
        return Ok(());
    }
    let change = set_out_of_office(directory, user, reply).map_err(|error| match error {
        OutOfOfficeError::Forbidden(_) | OutOfOfficeError::TooManyScripts => CONFLICTING_ARGUMENTS,
        OutOfOfficeError::InvalidPeriod | OutOfOfficeError::InvalidText(_) => INVALID_ARGUMENTS,
    })?;
    match directory.change(Actor::Account(user), change).await {
        Err(ChangeError::Refused(_)) => Err(INVALID_ARGUMENTS),
        result => Ok(result?),
    }
}

fn is_html(parent: &Element) -> bool {
    parent.text_of(tag::BodyType).is_some_and(|kind| kind.trim().eq_ignore_ascii_case("HTML"))
}

fn external_text(reply: &OutOfOffice) -> &str {
    if reply.outside.trim().is_empty() { &reply.text } else { &reply.outside }
}

fn render(reply: &OutOfOffice, as_html: bool) -> Element {
    let (start, end) = reply.period();
    let has_period = start.or(end).is_some();
    let state = match (reply.enabled, has_period) {
        (false, _) => DISABLED,
        (true, false) => ENABLED,
        (true, true) => SCHEDULED,
    };
    let period = [
        tag::StartTime.text(dates::extended(start.unwrap_or(OPEN_START))),
        tag::EndTime.text(dates::extended(end.unwrap_or(OPEN_END))),
    ];
    let message = |audience: Tag, is_enabled: bool, text: &str| {
        tag::OofMessage.of([
            audience.empty(),
            tag::Enabled.flag(is_enabled),
            tag::ReplyMessage.text(if as_html { text_to_html(text) } else { text.to_owned() }),
            tag::BodyType.text(if as_html { "HTML" } else { "Text" }),
        ])
    };
    let external = [tag::AppliesToExternalKnown, tag::AppliesToExternalUnknown];
    tag::Get
        .of([tag::OofState.text(state)])
        .with_all(period.into_iter().filter(|_| has_period))
        .with(message(tag::AppliesToInternal, true, &reply.text))
        .with_all(external.map(|one| message(one, !reply.colleagues_only, external_text(reply))))
}

/// Returns the stored reply with the values of a `Set` element.
fn merge(stored: &OutOfOffice, request: &Element) -> Result<OutOfOffice> {
    let mut reply = stored.clone();
    let time = |name| request.text_of(name).and_then(dates::parse).ok_or(INVALID_ARGUMENTS);
    match request.child(tag::OofState).map(|_| request.parse(tag::OofState)) {
        None => {}
        Some(Some(DISABLED)) => reply.enabled = false,
        Some(Some(ENABLED)) => {
            reply.enabled = true;
            reply.set_period(None, None);
        }
        Some(Some(SCHEDULED)) => {
            let (start, end) = (time(tag::StartTime)?, time(tag::EndTime)?);
            if start >= end {
                return Err(INVALID_ARGUMENTS);
            }
            reply.enabled = true;
            reply.set_period(
                (start != OPEN_START).then_some(start),
                (end != OPEN_END).then_some(end),
            );
        }
        Some(_) => return Err(Error::Malformed),
    }
    merge_messages(&mut reply, stored, request);
    Ok(reply)
}

fn merge_messages(reply: &mut OutOfOffice, stored: &OutOfOffice, request: &Element) {
    let message = |audience| request.all(tag::OofMessage).find(|one| one.has(audience));
    let (known, unknown) =
        (message(tag::AppliesToExternalKnown), message(tag::AppliesToExternalUnknown));
    if let Some(text) =
        message(tag::AppliesToInternal).and_then(|one| reply_text(one, &stored.text))
    {
        reply.text = text;
    }
    let external =
        unknown.into_iter().chain(known).find_map(|one| reply_text(one, external_text(stored)));
    if let Some(text) = external.filter(|text| text != external_text(reply)) {
        reply.outside = if text == reply.text { String::new() } else { text };
    }
    // Clients disable every audience when they turn the reply off, which is not the user's choice.
    // A reply for known senders only must not reach unknown ones, so it is sent to neither.
    let is_enabled = |message: Option<&Element>| message?.flag_of(tag::Enabled);
    match (is_enabled(known), is_enabled(unknown)) {
        _ if !reply.enabled => {}
        (Some(false), _) | (_, Some(false)) => reply.colleagues_only = true,
        (_, Some(true)) => reply.colleagues_only = false,
        _ => {}
    }
}

/// Returns the plain text of a message, or `None` if it is blank.
fn reply_text(message: &Element, stored: &str) -> Option<String> {
    let text = match (message.text_of(tag::ReplyMessage)?, is_html(message)) {
        (html, true) if is_rendering_of(html, stored) => stored.to_owned(),
        (html, true) => html_to_text(html),
        (text, false) if is_same_text(text, stored) => stored.to_owned(),
        (text, false) => text.to_owned(),
    };
    (!text.trim().is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored() -> OutOfOffice {
        OutOfOffice {
            enabled: true,
            until: "2027-01-08".into(),
            subject: "Away".into(),
            text: "Back  on <Monday>.\nAnna".into(),
            ..OutOfOffice::default()
        }
    }

    fn message(audience: Tag, is_enabled: bool, text: &str) -> Element {
        tag::OofMessage.of([
            audience.empty(),
            tag::Enabled.flag(is_enabled),
            tag::ReplyMessage.text(text),
        ])
    }

    #[test]
    fn returned_settings_change_nothing() {
        let restricted = OutOfOffice { outside: "Away.".into(), colleagues_only: true, ..stored() };
        for reply in [stored(), restricted, OutOfOffice::default()] {
            for as_html in [false, true] {
                assert_eq!(merge(&reply, &render(&reply, as_html)), Ok(reply.clone()));
            }
        }
    }

    #[test]
    fn get_returns_the_whole_days_that_were_stored() {
        let set = |start: &str, end: &str| {
            let times = [tag::StartTime.text(start), tag::EndTime.text(end)];
            merge(&stored(), &tag::Set.of([tag::OofState.text(2)]).with_all(times))
        };
        let (early, late) = ("2027-02-01T09:00:00.000Z", "2027-02-03T17:00:00.000Z");
        let get = render(&set(early, late).unwrap(), false);
        assert_eq!(get.text_of(tag::StartTime), Some("2027-02-01T00:00:00.000Z"));
        assert_eq!(get.text_of(tag::EndTime), Some("2027-02-04T00:00:00.000Z"));
        assert_eq!(
            [set(late, early), set(early, "")],
            [Err(INVALID_ARGUMENTS), Err(INVALID_ARGUMENTS)]
        );
    }

    #[test]
    fn reply_for_known_senders_never_reaches_unknown_senders() {
        let set = tag::Set.of([
            tag::OofState.text(1),
            message(tag::AppliesToExternalKnown, true, "In hospital."),
            message(tag::AppliesToExternalUnknown, false, ""),
        ]);
        let reply = merge(&stored(), &set).unwrap();
        assert!(reply.colleagues_only && reply.until.is_empty());
        assert_eq!((reply.text, &*reply.outside), (stored().text, "In hospital."));
    }

    #[test]
    fn turning_the_reply_off_keeps_its_texts_and_audiences() {
        let audiences = [tag::AppliesToInternal, tag::AppliesToExternalUnknown];
        let set = tag::Set
            .of([tag::OofState.text(0)])
            .with_all(audiences.map(|one| message(one, false, "")));
        assert_eq!(merge(&stored(), &set), Ok(OutOfOffice { enabled: false, ..stored() }));
    }
}
