//! The `Oof` property, which is the out-of-office reply of the web UI and of JMAP.

use posthouse_directory::Actor;
use posthouse_exchange::note::text_to_html;
use posthouse_filter::rules::{
    OutOfOffice, OutOfOfficeError, out_of_office, set_out_of_office, user_scripts,
};
use posthouse_items::out_of_office::{
    closed_period, external_text, plain_text, schedule, set_texts,
};
use posthouse_store::CallError;

use crate::{
    dates,
    error::{Error, Result},
    session::Session,
    wbxml::{Element, Tag, tags::settings as tag},
};

const DISABLED: u8 = 0;
const ENABLED: u8 = 1;
const SCHEDULED: u8 = 2;

const INVALID_ARGUMENTS: Error = Error::Status(5);
const CONFLICTING_ARGUMENTS: Error = Error::Status(6);

pub(super) async fn get(session: &Session, request: &Element) -> Result<Element> {
    let scripts = user_scripts(session.documents(session.account().id)).await?;
    Ok(render(&out_of_office(&scripts), is_html(request)))
}

pub(super) async fn set(session: &Session, request: &Element) -> Result<()> {
    let (directory, user) = (&session.server.directory, session.account().id);
    let scripts = user_scripts(session.documents(user)).await?;
    let stored = out_of_office(&scripts);
    let reply = merge(&stored, request)?;
    if reply == stored {
        return Ok(());
    }
    let change =
        set_out_of_office(directory, user, &scripts, reply).map_err(|error| match error {
            OutOfOfficeError::Forbidden(_) | OutOfOfficeError::TooManyScripts => {
                CONFLICTING_ARGUMENTS
            }
            OutOfOfficeError::InvalidPeriod | OutOfOfficeError::InvalidText(_) => INVALID_ARGUMENTS,
        })?;
    match session.documents(user).change(Actor::Account(user), change).await {
        Err(CallError::Refused(reason)) if !reason.is_transient() => Err(INVALID_ARGUMENTS),
        result => Ok(result?),
    }
}

fn is_html(parent: &Element) -> bool {
    parent.text_of(tag::BodyType).is_some_and(|kind| kind.trim().eq_ignore_ascii_case("HTML"))
}

fn render(reply: &OutOfOffice, as_html: bool) -> Element {
    let period = closed_period(reply);
    let state = match (reply.enabled, period.is_some()) {
        (false, _) => DISABLED,
        (true, false) => ENABLED,
        (true, true) => SCHEDULED,
    };
    let period = period.map(|(start, end)| {
        [tag::StartTime.text(dates::extended(start)), tag::EndTime.text(dates::extended(end))]
    });
    let message = |audience: Tag, is_enabled: bool, text: &str| {
        tag::OofMessage.of([
            audience.empty(),
            tag::Enabled.flag(is_enabled),
            tag::ReplyMessage.text(if as_html { text_to_html(text) } else { text.to_owned() }),
            tag::BodyType.text(if as_html { "HTML" } else { "TEXT" }),
        ])
    };
    let external = [tag::AppliesToExternalKnown, tag::AppliesToExternalUnknown];
    tag::Get
        .of([tag::OofState.text(state)])
        .with_all(period.into_iter().flatten())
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
        Some(Some(SCHEDULED)) if !request.has(tag::StartTime) && !request.has(tag::EndTime) => {
            reply.enabled = true
        }
        Some(Some(SCHEDULED)) => {
            let (start, end) = (time(tag::StartTime)?, time(tag::EndTime)?);
            schedule(&mut reply, start, end).map_err(|_| INVALID_ARGUMENTS)?;
        }
        Some(_) => return Err(Error::Malformed),
    }
    merge_messages(&mut reply, stored, request)?;
    Ok(reply)
}

fn merge_messages(reply: &mut OutOfOffice, stored: &OutOfOffice, request: &Element) -> Result<()> {
    let message = |audience| request.all(tag::OofMessage).find(|one| one.has(audience));
    let (known, unknown) =
        (message(tag::AppliesToExternalKnown), message(tag::AppliesToExternalUnknown));
    let internal = message(tag::AppliesToInternal).and_then(|one| reply_text(one, &stored.text));
    let external =
        unknown.into_iter().chain(known).find_map(|one| reply_text(one, external_text(stored)));
    set_texts(reply, internal, external);
    // Clients disable every audience when they turn the reply off, which is not the user's choice.

    let is_enabled = |message: Option<&Element>| message?.flag_of(tag::Enabled);
    match (is_enabled(known), is_enabled(unknown)) {
        _ if !reply.enabled => {}
        // The server cannot tell known external senders from unknown ones.
        (Some(known), Some(unknown)) if known != unknown => return Err(CONFLICTING_ARGUMENTS),
        (Some(false), _) | (_, Some(false)) => reply.colleagues_only = true,
        (_, Some(true)) => reply.colleagues_only = false,
        _ => {}
    }
    Ok(())
}

/// Returns the plain text of a message, or `None` if it is blank.
fn reply_text(message: &Element, stored: &str) -> Option<String> {
    plain_text(message.text_of(tag::ReplyMessage)?, is_html(message), stored)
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
    fn get_returns_the_times_that_were_set() {
        let set = |start: &str, end: &str| {
            let times = [tag::StartTime.text(start), tag::EndTime.text(end)];
            merge(&stored(), &tag::Set.of([tag::OofState.text(2)]).with_all(times))
        };
        let (early, late) = ("2027-02-01T09:00:00.000Z", "2027-02-03T17:00:00.000Z");
        let get = render(&set(early, late).unwrap(), false);
        assert_eq!(get.text_of(tag::StartTime), Some(early));
        assert_eq!(get.text_of(tag::EndTime), Some(late));
        assert_eq!(
            [set(late, early), set(early, "")],
            [Err(INVALID_ARGUMENTS), Err(INVALID_ARGUMENTS)]
        );
    }

    #[test]
    fn reply_for_known_senders_only_is_refused() {
        let set = tag::Set.of([
            tag::OofState.text(1),
            message(tag::AppliesToExternalKnown, true, "In hospital."),
            message(tag::AppliesToExternalUnknown, false, ""),
        ]);
        assert_eq!(merge(&stored(), &set), Err(CONFLICTING_ARGUMENTS));
    }

    #[test]
    fn scheduled_state_without_times_keeps_the_period() {
        let disabled = OutOfOffice { enabled: false, ..stored() };
        assert_eq!(merge(&disabled, &tag::Set.of([tag::OofState.text(2)])), Ok(stored()));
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
