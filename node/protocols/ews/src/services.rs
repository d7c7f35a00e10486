//! Small operations that clients call when they start. The response of each is itself a response
//! message, without `ResponseMessages` around it, so they never return an error to the dispatcher.

mod convert_id;
mod mail_tips;

pub(crate) use convert_id::convert_id;
pub(crate) use mail_tips::{get_mail_tips, get_service_configuration};

use crate::{
    error::{Error, Result},
    response::message,
    session::Session,
    xml::{Element, ElementExt, Xml, m},
};

/// Reports that no Outlook add-ins are installed.
pub(crate) async fn get_app_manifests(_: &Session, _: &Element) -> Result<Xml> {
    Ok(message("GetAppManifestsResponse", Ok(vec![m("Apps")])))
}

pub(crate) async fn get_app_marketplace_url(_: &Session, _: &Element) -> Result<Xml> {
    let url = m("AppMarketplaceUrl").without_prefixes();
    Ok(message("GetAppMarketplaceUrlResponse", Ok(vec![url])))
}

pub(crate) async fn get_password_expiration_date(
    session: &Session,
    request: &Element,
) -> Result<Xml> {
    let allowed = check_own_mailbox(session, request);
    let user = session.service.directory.account(session.account().id);
    let expires = user.and_then(|user| session.server.auth.password_state(&user).expires);
    let expires = expires.filter(|_| allowed.is_ok()).and_then(|at| at.seconds().try_into().ok());
    // The schema requires a date even with an error. The latest one means that there is none.
    let date = m("PasswordExpirationDate").time(expires.unwrap_or(i64::MAX)).without_prefixes();
    Ok(message("GetPasswordExpirationDateResponse", allowed.map(|()| Vec::new())).with(date))
}

pub(crate) fn check_own_mailbox(session: &Session, request: &Element) -> Result<()> {
    let address = request.text_of("MailboxSmtpAddress").filter(|address| !address.is_empty());
    let Some(address) = address else { return Ok(()) };
    session
        .account_named(&address)
        .filter(|owner| *owner == session.account().id)
        .map(drop)
        .ok_or(Error::DENIED)
}
