//! Reports refused recipients by mail, for a client that cannot be told which ones they are.

use posthouse_mime::compose::single_line;
use posthouse_mta::{
    message::{DsnAction, DsnRecipient, DsnSpec, ReturnedContent, build_dsn},
    notices::Catalogue,
};
use posthouse_store::{
    DeliveryFolder, DeliveryId, Envelope, Flags, FolderDelivery, FolderUse, LocalRecipient,
    Message, NewDelivery, SubmissionRequest,
};

use super::own_mailbox;
use crate::{ItemSession, Result, mail::compute};

/// A permanent failure without further detail (RFC 3463 §3.1).
const STATUS: &str = "5.0.0";

/// Delivers a non-delivery report to the user's Inbox, once for each `id`. `refused` has each
/// address with its reason.
pub(super) async fn deliver(
    session: &ItemSession,
    id: DeliveryId,
    request: &SubmissionRequest,
    refused: &[(String, String)],
) -> Result<()> {
    let service = &session.service;
    let recipient = |(address, reason): &(String, String)| DsnRecipient {
        address: single_line(address),
        original: None,
        action: DsnAction::Failed,
        status: STATUS.to_owned(),
        remote: None,
        diagnostic: reason.clone(),
    };
    let recipients: Vec<_> = refused.iter().map(recipient).collect();
    let texts =
        Catalogue::for_account(&service.directory, &service.stores, session.account().id).await;
    let host = service.host.clone();
    let sender = request.from.address.clone();
    let now = service.env.clock.now();
    // Without a copy in Sent, the report is all that the user keeps of the message.
    let returned = match request.sent_copy_mailbox {
        Some(_) => ReturnedContent::SmallMessage,
        None => ReturnedContent::Message,
    };
    let build = move |original: &[u8]| {
        build_dsn(&DsnSpec {
            host: &host,
            to: &sender,
            texts: &texts,
            envelope_id: None,
            arrival: now,
            expires: now,
            at: now,
            id: &format!("{:032x}", id.0),
            returned,
            original,
            recipients: &recipients,
        })
    };
    let report = compute(session, &request.message, build).await?;
    let copy = FolderDelivery {
        recipient: LocalRecipient {
            mailbox: own_mailbox(session),
            address: request.from.address.clone(),
        },
        destination: DeliveryFolder::SpecialUse(FolderUse::Inbox),
        flags: Flags::default(),
    };
    let envelope = Envelope {
        sender: String::new(),
        envelope_id: None,
        return_full: false,
        eight_bit: !report.is_ascii(),
        utf8: false,
    };
    let message = Message(report.into());
    let new = NewDelivery { delivery: id, envelope, local: vec![copy], relay: Vec::new(), message };
    Ok(service.stores.by_recipient().deliver_to(new).await?)
}
