//! Journaling: selects the messages of a request that are copied to the archive. It runs for every
//! request, so that no caller of [`crate::Stores`] can bypass the archive.

use std::sync::Arc;

use super::{
    ArchiveCapture,
    provenance::{IncomingMessage, Provenance, RecipientTarget, ResolvedRecipient},
};
use crate::{
    Actor, Call, DeliveryId, LocalRecipient, ObjectChange, RelayRecipient, Request, StoreLocator,
    SubmissionChange, directive,
};

/// The origin of the messages in a caller's requests.
#[derive(Clone, Default)]
pub(crate) enum MessageOrigin {
    /// New messages that the server generated.
    #[default]
    Generated,
    /// New messages with the given provenance.
    Received(Arc<Provenance>),
    /// Messages that were accepted earlier and are not archived again.
    AlreadyAccepted,
}

/// A message in a request, with its recipients.
struct RequestMessage<'a> {
    /// The zero-based index of the message within the request.
    index: usize,
    delivery: DeliveryId,
    sender: &'a str,
    message: &'a [u8],
    local: Vec<&'a LocalRecipient>,
    relay: &'a [RelayRecipient],
}

impl MessageOrigin {
    /// Returns the messages of a call that must be archived.
    pub(crate) fn captures(&self, call: &Call, locate: &dyn StoreLocator) -> Vec<ArchiveCapture> {
        let capture = |found: RequestMessage<'_>| {
            let RequestMessage { index, delivery, sender, message, local, relay } = found;
            let provenance = match self {
                Self::AlreadyAccepted => return None,
                _ if !locate.is_archiving_enabled() => return None,
                Self::Received(provenance) => provenance.as_ref(),
                Self::Generated => &provenance(&call.request, &local, relay),
            };
            let envelope = locate.archive_envelope(&IncomingMessage {
                delivery,
                sender,
                provenance,
                message,
            })?;
            Some(ArchiveCapture { message: index as u32, envelope })
        };
        messages(call).into_iter().filter_map(capture).collect()
    }
}

/// Returns the messages that a call delivers or queues.
fn messages<'a>(call: &'a Call) -> Vec<RequestMessage<'a>> {
    let only =
        |delivery, sender: &'a str, message: &'a [u8], local, relay: &'a [RelayRecipient]| {
            vec![RequestMessage { index: 0, delivery, sender, message, local, relay }]
        };
    // A message without its own delivery id uses the request id.
    let by_request = DeliveryId(call.id.0);
    let request = match &call.request {
        Request::Backdated { request, .. } => request,
        request => request,
    };
    match request {
        Request::Deliver { envelope, local, relay, message } => {
            only(by_request, &envelope.sender, &message.0, local.iter().collect(), relay)
        }
        Request::DeliverOnce { delivery, envelope, local, relay, message } => {
            only(*delivery, &envelope.sender, &message.0, local.iter().collect(), relay)
        }
        Request::SpoolBatches { delivery, envelope, relay, message } => {
            only(*delivery, &envelope.sender, &message.0, Vec::new(), relay)
        }
        Request::DeliverTo { delivery, envelope, local, relay, message }
        | Request::DeliverRepeatable { delivery, envelope, local, relay, message } => {
            let local = local.iter().map(|placed| &placed.recipient).collect();
            only(*delivery, &envelope.sender, &message.0, local, relay)
        }
        Request::SpoolUpdate { dsn: Some(report), .. } => {
            only(by_request, "", &report.message.0, report.local.iter().collect(), &report.relay)
        }
        Request::ChangeSubmission(SubmissionChange::Add {
            id,
            envelope,
            recipients,
            message,
            ..
        }) => only(*id, &envelope.sender, &message.0, Vec::new(), recipients),
        Request::ChangeObjects {
            change:
                change @ (ObjectChange::Put { mail, .. }
                | ObjectChange::PutVersion { mail, .. }
                | ObjectChange::Remove { mail, .. }),
            ..
        } => {
            // In a `Put`, the object itself is message 0 of the request, so the outgoing messages
            // start at index 1.
            let first = usize::from(!matches!(change, ObjectChange::Remove { .. }));
            let outgoing = mail.iter().zip(first..).map(|(one, index)| RequestMessage {
                index,
                delivery: one.delivery,
                sender: &one.envelope.sender,
                message: &one.message.0,
                local: Vec::new(),
                relay: &one.recipients,
            });
            outgoing.collect()
        }
        _ => Vec::new(),
    }
}

fn provenance(
    request: &Request,
    local: &[&LocalRecipient],
    relay: &[RelayRecipient],
) -> Provenance {
    let local = local.iter().map(|to| ResolvedRecipient {
        address: to.address.clone(),
        targets: vec![RecipientTarget::Mailbox(to.mailbox)],
    });
    let relay = relay.iter().flat_map(directive::addresses);
    let relay = relay.map(|address| ResolvedRecipient { address, targets: vec![] });
    let recipients = local.chain(relay).collect();
    // An invitation is attributed to the user who changes the event.
    let by = matches!(request, Request::ChangeObjects { .. }).then(Actor::current);
    match by.and_then(|by| Some((by.account?, by.address.parse().ok()))) {
        Some((account, client)) => Provenance { client, authenticated: vec![account], recipients },
        None => Provenance { recipients, ..Provenance::default() },
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::Timestamp;

    use super::*;
    use crate::{Envelope, Message, RequestId};

    #[test]
    fn backdated_delivery_is_archived_too() {
        let (delivery, envelope, message) = (
            DeliveryId(1),
            Envelope {
                sender: String::new(),
                envelope_id: None,
                return_full: false,
                eight_bit: false,
                utf8: false,
            },
            Message("old".into()),
        );
        let request = Box::new(Request::DeliverTo {
            delivery,
            envelope,
            local: Vec::new(),
            relay: Vec::new(),
            message,
        });
        let request = Request::Backdated { received: Timestamp(1), request };
        let call = Call { id: RequestId(2), at: Timestamp(2), request };
        assert_eq!(Vec::from_iter(messages(&call).iter().map(|one| one.message)), [b"old"]);
    }
}
