//! MailTips, which a client shows while its user addresses a message (MS-OXWMT). They reveal only
//! what the user would learn by sending that message.

use posthouse_directory::{Directory, key, name};
use posthouse_exchange::note::text_to_html;
use posthouse_filter::rules::{out_of_office, user_scripts};
use posthouse_items::{out_of_office::closed_period, people::visible_entry};
use posthouse_store::MailboxId;

use crate::{
    error::{Error, Result},
    response::{batch, message},
    session::Session,
    xml::{Element, ElementExt, Xml, m, t},
};

const MAX_RECIPIENTS: usize = 50;

/// Returns a response that is a response message and also contains a list of them.
fn nested(name: &'static str, messages: Result<impl Iterator<Item = Xml>>) -> Xml {
    message(name, messages.map(|messages| vec![m("ResponseMessages").with_all(messages)]))
}

pub(crate) async fn get_service_configuration(session: &Session, request: &Element) -> Result<Xml> {
    let configuration = |name: &Element| {
        let is_mail_tips = name.text().split_whitespace().any(|name| name == "MailTips");
        let content = Vec::from_iter(is_mail_tips.then(|| configuration(session)));
        message("ServiceConfigurationResponseMessageType", Ok(content))
    };
    let names = batch(request.list("RequestedConfiguration"));
    let messages = names.map(|names| names.into_iter().map(configuration));
    Ok(nested("GetServiceConfigurationResponse", messages))
}

fn configuration(session: &Session) -> Xml {
    let directory = &session.service.directory;
    let only = session.service.calendar.visible_domain(session.account());
    let domains = directory.domains();
    let domains = domains.iter().filter(|domain| only.is_none_or(|only| only == domain.id));
    let names = domains.flat_map(|domain| std::iter::once(&domain.name).chain(&domain.aliases));
    // The two sizes of an audience are the defaults of Exchange. No member counts are reported.
    m("MailTipsConfiguration")
        .with(t("MailTipsEnabled").text(true))
        .with(t("MaxRecipientsPerGetMailTipsRequest").text(MAX_RECIPIENTS))
        .with(max_message_size(directory))
        .with(t("LargeAudienceThreshold").text(25))
        .with(t("ShowExternalRecipientCount").text(false))
        .with(t("InternalDomains").with_all(names.map(|name| t("Domain").attribute("Name", name))))
        .with(t("PolicyTipsEnabled").text(false))
        .with(t("LargeAudienceCap").text(1000))
}

fn max_message_size(directory: &Directory) -> Xml {
    let size = i32::try_from(directory.integer(key::MESSAGE_SIZE_LIMIT));
    t("MaxMessageSize").text(size.unwrap_or(i32::MAX))
}

pub(crate) async fn get_mail_tips(session: &Session, request: &Element) -> Result<Xml> {
    let requested = request.text_of("MailTipsRequested").unwrap_or_default();
    let messages = match request.list("Recipients").count() {
        1..=MAX_RECIPIENTS => {
            let mut messages = Vec::new();
            for recipient in Vec::from_iter(request.list("Recipients")) {
                let tips = mail_tips(session, recipient, &requested).await;
                messages.push(message("MailTipsResponseMessageType", tips.map(|tips| vec![tips])));
            }
            Ok(messages.into_iter())
        }
        _ => Err(Error::invalid_request(format!(
            "A request must have 1 to {MAX_RECIPIENTS} recipients."
        ))),
    };
    Ok(nested("GetMailTipsResponse", messages))
}

async fn mail_tips(session: &Session, recipient: &Element, requested: &str) -> Result<Xml> {
    let address = recipient.text_of("EmailAddress").filter(|address| !address.is_empty());
    let (address, directory) =
        (address.ok_or_else(|| recipient.invalid())?, &session.service.directory);
    let wants = |tip| requested.split_whitespace().any(|one| one == tip || one == "All");
    let mailbox = [t("EmailAddress").text(&address), t("RoutingType").text("SMTP")];
    let is_invalid = || t("InvalidRecipient").text(is_unknown(directory, &address));
    let reply = match wants("OutOfOfficeMessage") {
        true => automatic_reply(session, &address).await,
        false => None,
    };
    Ok(m("MailTips")
        .with(t("RecipientAddress").with_all(mailbox))
        .with(t("PendingMailTips"))
        .with_all(reply)
        .with_all(wants("MaxMessageSize").then(|| max_message_size(directory)))
        .with_all(wants("InvalidRecipient").then(is_invalid)))
}

/// Returns the reply that a user in the address list sends to internal senders now. A tip is only
/// a hint, so it is omitted for a mailbox that is unreachable.
async fn automatic_reply(session: &Session, address: &str) -> Option<Xml> {
    let (directory, now) = (&session.service.directory, session.now());
    let owner = visible_entry(session, directory.address_owner(address)?.id)?;
    let stores = &session.service.stores;
    if !stores.is_reachable(stores.store_of(MailboxId(owner.id().0))) {
        return None;
    }
    let reply = out_of_office(&user_scripts(session.documents(owner.id())).await.ok()?);
    let period = closed_period(&reply);
    let is_active = reply.enabled && period.is_none_or(|(start, end)| (start..end).contains(&now));
    let duration = period.map(|(start, end)| {
        t("Duration").with(t("StartTime").time(start)).with(t("EndTime").time(end))
    });
    let body = t("ReplyBody").with(t("Message").text(text_to_html(&reply.text)));
    is_active.then(|| t("OutOfOffice").with(body).with_all(duration))
}

/// Returns whether an address is in a local domain and certainly does not exist.
fn is_unknown(directory: &Directory, address: &str) -> bool {
    let Some((local, domain)) = name::split(address) else { return false };
    directory.domain_by_name(&domain).is_some_and(|domain| !directory.is_split_domain(domain.id))
        && !name::is_role(&local)
        && directory.address_owner(address).is_none()
        && directory.resolve(address).targets.is_empty()
}
