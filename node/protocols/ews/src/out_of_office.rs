//! GetUserOofSettings and SetUserOofSettings, over the out-of-office reply of the web UI and of JMAP.

use posthouse_directory::{AccountId, Actor};
use posthouse_ews_types::common::is_html_reply;
use posthouse_exchange::{merge::is_same_text, note::text_to_html, recurrence::DAY};
use posthouse_filter::rules::{
    MAX_SCRIPTS, OutOfOffice, OutOfOfficeError, out_of_office, set_out_of_office, user_scripts,
};
use posthouse_items::out_of_office::{
    OPEN_END, closed_period, external_text, plain_text, schedule, set_texts, with_fitting_html,
};
use posthouse_store::CallError;

use crate::{
    error::{Error, Result},
    lookup, response,
    session::Session,
    xml::{Element, ElementExt, Xml, m, t},
};

const INVALID_PERIOD: Error =
    Error::of("ErrorInvalidScheduledOofDuration", "The period must end after it starts.");

pub(crate) async fn get_user_oof_settings(session: &Session, request: &Element) -> Result<Xml> {
    let scripts =
        async { Result::<_>::Ok(user_scripts(session.documents(owner(session, request)?)).await?) };
    let (result, content) = match scripts.await {
        Ok(scripts) => {
            let settings = render(&out_of_office(&scripts), session.now());
            (Ok(Vec::new()), vec![settings, m("AllowExternalOof").text("All")])
        }
        Err(error) => (Err(error), Vec::new()),
    };
    let message = response::message("ResponseMessage", result);
    Ok(m("GetUserOofSettingsResponse").with(message).with_all(content))
}

pub(crate) async fn set_user_oof_settings(session: &Session, request: &Element) -> Result<Xml> {
    let result = set(session, request).await.map(|()| Vec::new());
    Ok(m("SetUserOofSettingsResponse").with(response::message("ResponseMessage", result)))
}

/// Returns the account that the request names, if the user has full access to its mail.
fn owner(session: &Session, request: &Element) -> Result<AccountId> {
    let address = lookup::mailbox_address(request).ok_or_else(|| request.invalid())?;
    let view = session.account_named(&address).and_then(|owner| session.mailbox(owner));
    let view = view.filter(|view| view.has_full_access() && view.owner.user().is_some());
    view.map(|view| view.owner.id).ok_or(Error::DENIED)
}

fn render(reply: &OutOfOffice, now: i64) -> Xml {
    let period = closed_period(reply);
    let state = match (reply.enabled, period.is_some()) {
        (false, _) => "Disabled",
        (true, false) => "Enabled",
        (true, true) => "Scheduled",
    };
    // Some versions of Outlook crash without a period. Clients propose this one to their user.
    let today = now - now.rem_euclid(DAY);
    let (start, end) = period.unwrap_or((today, today + DAY));
    t("OofSettings").with_all([
        t("OofState").text(state),
        t("ExternalAudience").text(if reply.colleagues_only { "None" } else { "All" }),
        t("Duration").with(t("StartTime").time(start)).with(t("EndTime").time(end)),
        t("InternalReply").with(t("Message").text(internal_html(reply))),
        t("ExternalReply").with(t("Message").text(external_html(reply))),
    ])
}

fn internal_html(reply: &OutOfOffice) -> String {
    document(reply.html.clone().unwrap_or_else(|| html_of(&reply.text)))
}

fn external_html(reply: &OutOfOffice) -> String {
    match reply.outside.trim().is_empty() {
        true => internal_html(reply),
        false => document(reply.outside_html.clone().unwrap_or_else(|| html_of(&reply.outside))),
    }
}

/// Evolution displays a message by removing its tags, so each `<br>` needs a line break too.
fn html_of(text: &str) -> String {
    text_to_html(text).replace("<br>", "<br>\n")
}

/// Completes an HTML fragment, because Evolution recognises HTML by its `body` element.
fn document(html: String) -> String {
    match html.is_empty() || html.contains("<body") {
        true => html,
        false => format!("<html><body>{html}</body></html>"),
    }
}

async fn set(session: &Session, request: &Element) -> Result<()> {
    let (directory, owner) = (&session.service.directory, owner(session, request)?);
    let scripts = user_scripts(session.documents(owner)).await?;
    let stored = out_of_office(&scripts);
    let reply = merge(&stored, request.required("UserOofSettings")?)?;
    if reply == stored {
        return Ok(());
    }
    let store = |reply| set_out_of_office(directory, owner, &scripts, reply);
    let change = with_fitting_html(reply, store).map_err(|error| match error {
        OutOfOfficeError::Forbidden(reason) | OutOfOfficeError::InvalidText(reason) => {
            refusal(reason)
        }
        OutOfOfficeError::TooManyScripts => {
            refusal(format!("the limit of {MAX_SCRIPTS} Sieve scripts has been reached"))
        }
        OutOfOfficeError::InvalidPeriod => INVALID_PERIOD,
    })?;
    match session.documents(owner).change(Actor::Account(session.account().id), change).await {
        Err(CallError::Refused(reason)) if !reason.is_transient() => Err(refusal(reason)),
        result => Ok(result?),
    }
}

fn refusal(reason: impl std::fmt::Display) -> Error {
    let text = format!("The automatic reply cannot be saved: {reason}.");
    Error::new("ErrorInvalidUserOofSettings", text)
}

/// Returns the stored reply with the values of a `UserOofSettings` element.
fn merge(stored: &OutOfOffice, settings: &Element) -> Result<OutOfOffice> {
    let (mut reply, state) = (stored.clone(), settings.required("OofState")?);
    match state.text().trim() {
        "Disabled" => reply.enabled = false,
        "Enabled" => {
            reply.enabled = true;
            reply.set_period(None, None);
        }
        "Scheduled" => {
            let period = settings.required("Duration")?;
            let start = period.required("StartTime")?.time_value()?;
            let end = period.required("EndTime")?;
            // .NET's `DateTime.MaxValue` is beyond the range of a timestamp.
            let is_open = end.text().trim().starts_with("9999-12-31T");
            let end = if is_open { OPEN_END } else { end.time_value()? };
            schedule(&mut reply, start, end).map_err(|_| INVALID_PERIOD)?;
        }
        _ => return Err(state.invalid().into()),
    }
    match settings.text_of("ExternalAudience").as_deref() {
        Some("Known") if reply.enabled => {
            return Err(refusal(
                "it can go to all external senders or to none, not to contacts only",
            ));
        }
        Some(audience) => reply.colleagues_only = audience != "All",
        None => {}
    }
    merge_messages(&mut reply, stored, settings);
    Ok(reply)
}

fn merge_messages(reply: &mut OutOfOffice, stored: &OutOfOffice, settings: &Element) {
    let is_enabled = reply.enabled;
    let read = |name, sent: &str, stored: &str| {
        let message = Message::read(&settings.child_named(name)?.text_of("Message")?, sent, stored);
        // Clients send blank messages when they turn the reply off, which is not the user's choice.
        Some(message).filter(|message| is_enabled || !message.text.is_empty())
    };
    let internal = read("InternalReply", &internal_html(stored), &stored.text);
    let external = read("ExternalReply", &external_html(stored), external_text(stored));
    for (message, html) in [(&internal, &mut reply.html), (&external, &mut reply.outside_html)] {
        *html = message.as_ref().and_then(|message| message.new_html.clone()).or(html.take());
    }
    let is_external_blank = external.as_ref().is_some_and(|message| message.text.is_empty());
    set_texts(reply, internal.map(|one| one.text), external.map(|one| one.text));
    // External senders would otherwise receive the internal message.
    reply.colleagues_only |= is_external_blank && !reply.text.is_empty();
}

/// A client's message.
struct Message {
    text: String,
    /// `None` if the message is unchanged, and empty if it is plain text.
    new_html: Option<String>,
}

impl Message {
    /// Reads a message, which does not state its format. `sent` is the HTML that the client has
    /// received for the `stored` text.
    fn read(message: &str, sent: &str, stored: &str) -> Self {
        let after_tags = sent.split('<').map(|part| part.split_once('>').map_or(part, |cut| cut.1));
        if is_same_text(message, sent) || is_same_text(message, &after_tags.collect::<String>()) {
            return Self { text: stored.to_owned(), new_html: None };
        }
        let is_html = is_html_reply(message);
        let text = plain_text(message, is_html, stored).unwrap_or_default();
        let html = if is_html && !text.is_empty() { message } else { "" };
        Self { text, new_html: Some(html.to_owned()) }
    }
}
