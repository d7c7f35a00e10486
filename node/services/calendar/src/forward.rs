//! Forwards an attendee's copy of a meeting, and notifies the organizer.

use std::sync::Arc;

use posthouse_directory::{Account, AccountId};
use posthouse_groupware::{
    Calendar, imip,
    itip::{self, CalendarOwner},
};
use posthouse_store::{Object, OutgoingMessage};

use crate::{CalendarError, CalendarService, CollectionView, Update};

/// A request to forward a stored meeting.
#[derive(Clone)]
pub struct ForwardRequest {
    /// The meeting, with its content.
    pub object: Object,
    /// The email addresses of the recipients.
    pub to: Vec<String>,
    /// A note for the recipients, which may be empty.
    pub comment: String,
}

impl CalendarService {
    /// Queues the invitation and the notification together, and leaves the meeting unchanged.
    pub async fn forward_meeting(
        self: &Arc<Self>,
        viewer: &Arc<Account>,
        view: &CollectionView,
        request: ForwardRequest,
    ) -> Result<(), CalendarError> {
        let known = request.object.clone();
        let edit = move |object: Object| {
            let request = ForwardRequest { object, ..request.clone() };
            let view = view.clone();
            self.compute(false, move |service: &Self| {
                service.forward_mail(&view, &request).map(Update::Send)
            })
        };
        self.update(viewer, view, known, edit).await.map(drop)
    }

    fn forward_mail(
        &self,
        view: &CollectionView,
        request: &ForwardRequest,
    ) -> Result<Vec<OutgoingMessage>, CalendarError> {
        let calendar = Calendar::parse(request.object.content.as_deref().unwrap_or_default())?;
        let addresses = &self.addresses_in(view.owner, &[&calendar]);
        let zones = &self.time_zones(view);
        let now = self.now();
        let owner = CalendarOwner { addresses, zones, now, previous_stamp: None };
        let mut message = itip::forward_message(&calendar, &request.to, owner)
            .map_err(|error| CalendarError::SendDenied(error.to_string()))?;
        // `with_sent_by` would claim that the delegate acts for the organizer.
        message.sent_by =
            view.access.and_then(|_| self.addresses(AccountId(view.viewer)).into_iter().next());
        let outgoing = |to: &[String], build: &dyn Fn(&str) -> Vec<u8>| {
            let id = self.env.random.u128();
            let email = build(&format!("<{id:032x}@{}>", self.host));
            OutgoingMessage::new(id, &message.from, to, email)
        };
        let invitation = outgoing(&message.to, &|id| {
            imip::build_forward(&message, &request.comment, zones, now, id)
        });
        let notification = itip::organizer(&calendar).map(|organizer| {
            outgoing(std::slice::from_ref(&organizer), &|id| {
                imip::build_forward_notification(&message, &organizer, zones, now, id)
            })
        });
        Ok([invitation].into_iter().chain(notification).collect())
    }
}
