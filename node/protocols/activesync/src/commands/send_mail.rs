//! SendMail, SmartReply and SmartForward (MS-ASCMD §2.2.1.17, §2.2.1.19, §2.2.1.20).

mod scheduling;
mod source;
pub(crate) mod submission;

use bytes::Bytes;
use posthouse_exchange::message::{
    BodyFormat, DraftPatch, Mailbox, Message, Response, ResponseKind,
};
use posthouse_items::{ItemError, mail, send::Attempt};

use self::source::Source;
use crate::{
    error::{Error, Result, status},
    items::rtf,
    options::BodyType,
    session::Session,
    wbxml::{
        Element,
        tags::{base, compose},
    },
};

/// Sends a message. The response to a success is empty, also for a repeated request.
pub(crate) async fn handle(session: &Session, request: &Element) -> Result<()> {
    let client_id = request.child(compose::ClientId).map(Element::as_bytes);
    let client_id = client_id.filter(|id| !id.is_empty()).ok_or(Error::Malformed)?;
    let (own, save) =
        (own_message(request)?, request.flag_of(compose::SaveInSentItems) == Some(true));
    let kind = match request.tag {
        compose::SmartReply => ResponseKind::Reply,
        compose::SmartForward => ResponseKind::Forward,
        _ => {
            let attempt = Attempt::begin(session, client_id, "", &own).await?;
            let own = scheduling::reconcile(session, &attempt, own).await?;
            return submission::send(session, attempt, own, save).await;
        }
    };
    let source = Source::parse(request)?;
    let context = format!("{kind:?} {}", source.item);
    let attempt = Attempt::begin(session, client_id, &context, &own).await?;
    let own = match kind {
        ResponseKind::Reply => scheduling::reconcile(session, &attempt, own).await?,
        ResponseKind::Forward => own,
    };
    let is_complete = request.flag_of(compose::ReplaceMime) == Some(true);
    let original = match source.load(session, kind).await {
        Ok(original) => original,
        // The original may have been moved since the first attempt.
        Err(Error::NoSuchItem | Error::NoSuchFolder) if is_complete || attempt.is_repetition() => {
            return submission::send(session, attempt, own, save).await;
        }
        Err(Error::NoSuchItem | Error::NoSuchFolder) => {
            return Err(Error::Status(status::ITEM_NOT_FOUND));
        }
        Err(error) => return Err(error),
    };
    let (bytes, needs_subject) = (original.bytes.clone(), !request.has(compose::Mime));
    let is_event = original.stored.is_none();
    let build = move || {
        let original = Message::parse(&bytes);
        let subject = format!("FW: {}", original.topic());
        let patch = DraftPatch { subject: Some(subject), ..DraftPatch::default() };
        let own = if needs_subject { patch.apply(&Message::parse(&own)).into() } else { own };
        let own = Message::parse(&own);
        let has_event = is_event && own.attachments().iter().any(|one| one.is_calendar());
        let response = Response { kind, own: &own, original: &original };
        match is_complete || has_event || bytes.is_empty() {
            true => response.without_original(),
            false => response.with_original(),
        }
    };
    let message = session.server.env.blocking(build).await.map_err(Error::Unavailable)?;
    submission::send(session, attempt, message.into(), save).await?;
    let Some((folder, uid)) = &original.stored else { return Ok(()) };
    match mail::mark_responded(session, folder, *uid, kind).await {
        Err(error @ ItemError::Unavailable(_)) => Err(error.into()),
        // The message has been sent, so a permanent failure to flag the original is not reported.
        _ => Ok(()),
    }
}

/// Returns the client's MIME message, or builds one from `Forwardees` and `Body` (version 16).
fn own_message(request: &Element) -> Result<Bytes> {
    if let Some(mime) = request.child(compose::Mime) {
        return Ok(Bytes::copy_from_slice(mime.as_bytes()));
    }
    let forwardees = request.child(compose::Forwardees);
    let forwardees =
        forwardees.filter(|_| request.tag == compose::SmartForward).ok_or(Error::Malformed)?;
    let mailbox = |one: &Element| {
        let text = |tag| one.text_of(tag).unwrap_or_default().trim().to_owned();
        Mailbox { name: text(compose::Name), address: text(compose::Email) }
    };
    let body = request.child(base::Body).map(rtf::convert_bodies).transpose()?;
    let body = body.as_deref().map(|body| {
        let is_html = BodyType::of(body) == Some(BodyType::Html);
        let text = body.text_of(base::Data).unwrap_or_default().to_owned();
        (if is_html { BodyFormat::Html } else { BodyFormat::Text }, text)
    });
    let to = Some(forwardees.all(compose::Forwardee).map(mailbox).collect());
    Ok(DraftPatch { to, body, ..DraftPatch::default() }.apply(&Message::parse(&[])).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwardees_become_the_recipients_of_a_forward_only() {
        let forwardee = [compose::Name.text("Bär, Ben"), compose::Email.text("ben@example.test")];
        let children = [
            base::Body.of([base::Type.text(1), base::Data.text("Please come.")]),
            compose::Forwardees.of([compose::Forwardee.of(forwardee)]),
        ];
        let bytes = own_message(&compose::SmartForward.of(children.clone())).unwrap();
        let message = Message::parse(&bytes);
        assert_eq!(Mailbox::display_list(&message.to), "\"Bär, Ben\" <ben@example.test>");
        assert_eq!(message.body(BodyFormat::Text).trim_end(), "Please come.");
        assert_eq!(own_message(&compose::SendMail.of(children)), Err(Error::Malformed));
    }
}
