//! The `Oof` property, which is the out-of-office reply of the web UI and of JMAP.

use posthouse_directory::Actor;
use posthouse_exchange::{merge::is_same_text, note::text_to_html};
use posthouse_filter::rules::{
    OutOfOffice, OutOfOfficeError, out_of_office, set_out_of_office, user_scripts,
};
use posthouse_items::out_of_office::{
    closed_period, external_text, plain_text, schedule, set_texts, with_fitting_html,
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
    let store = |reply| set_out_of_office(directory, user, &scripts, reply);
    let change = with_fitting_html(reply, store).map_err(|error| match error {
        OutOfOfficeError::Forbidden(_) | OutOfOfficeError::TooManyScripts => CONFLICTING_ARGUMENTS,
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
    let message = |audience: Tag, is_enabled: bool, text: &str, html: String| {
        tag::OofMessage.of([
            audience.empty(),
            tag::Enabled.flag(is_enabled),
            tag::ReplyMessage.text(if as_html { html } else { text.to_owned() }),
            tag::BodyType.text(if as_html { "HTML" } else { "TEXT" }),
        ])
    };
    let external = [tag::AppliesToExternalKnown, tag::AppliesToExternalUnknown];
    tag::Get
        .of([tag::OofState.text(state)])
        .with_all(period.into_iter().flatten())
        .with(message(tag::AppliesToInternal, true, &reply.text, internal_html(reply)))
        .with_all(external.map(|one| {
            message(one, !reply.colleagues_only, external_text(reply), external_html(reply))
        }))
}

fn internal_html(reply: &OutOfOffice) -> String {
    reply.html.clone().unwrap_or_else(|| text_to_html(&reply.text))
}

fn external_html(reply: &OutOfOffice) -> String {
    match reply.outside.trim().is_empty() {
        true => internal_html(reply),
        false => reply.outside_html.clone().unwrap_or_else(|| text_to_html(&reply.outside)),
    }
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
    let internal = message(tag::AppliesToInternal)
        .and_then(|one| SentReply::read(one, &stored.text, &internal_html(stored)));
    let external = (unknown.into_iter().chain(known))
        .find_map(|one| SentReply::read(one, external_text(stored), &external_html(stored)));
    for (sent, html) in [(&internal, &mut reply.html), (&external, &mut reply.outside_html)] {
        *html = sent.as_ref().and_then(|sent| sent.new_html.clone()).or(html.take());
    }
    set_texts(reply, internal.map(|sent| sent.text), external.map(|sent| sent.text));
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

/// The content of a client's `OofMessage`.
struct SentReply {
    text: String,
    /// The HTML of the message, unless the client has only returned it.
    new_html: Option<String>,
}

impl SentReply {
    /// Returns `None` if the message is blank.
    fn read(message: &Element, stored_text: &str, stored_html: &str) -> Option<Self> {
        let content = message.text_of(tag::ReplyMessage)?;
        let text = plain_text(content, is_html(message), stored_text)?;
        let is_new_html = is_html(message) && !is_same_text(content, stored_html);
        Some(Self { text, new_html: is_new_html.then(|| content.to_owned()) })
    }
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
    fn formatted_replies_come_back() {
        let texts = ["<p><b>Away</b></p>", "<p><i>Closed</i></p>"];
        let audiences = [tag::AppliesToInternal, tag::AppliesToExternalKnown];
        let messages = audiences
            .into_iter()
            .zip(texts)
            .map(|(audience, html)| message(audience, true, html).with(tag::BodyType.text("HTML")));
        let reply = merge(&stored(), &tag::Set.of(messages)).unwrap();
        let get = render(&reply, true);
        let back: Vec<_> =
            get.all(tag::OofMessage).filter_map(|one| one.text_of(tag::ReplyMessage)).collect();
        assert_eq!(back[..2], texts);
        assert_eq!(merge(&reply, &render(&reply, false)), Ok(reply));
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
