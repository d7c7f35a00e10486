//! The scheduling decisions that depend on the directory or on more than one object.

use std::sync::Arc;

use posthouse_directory::{Account, AccountKind, DeliveryTarget};
use posthouse_groupware::{
    Calendar,
    itip::{self, CalendarOwner, ItipMessage, RenewedRequest, SchedulingResult, withdrawn},
};
use posthouse_store::{Object, ObjectMetadata, ObjectSelector, Refusal};

use crate::{
    CalendarError, CalendarService, CollectionView, FolderActor, NotifyScope, Update,
    folders::is_resource,
};

/// The sender of the scheduling messages for one change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchedulingAgent {
    Server,
    /// Outlook if the object has `SCHEDULE-AGENT=CLIENT`, and otherwise the server.
    Outlook,
    Nobody,
    /// Nobody, and no scheduling rule applies, because the object is a copy of a stored one.
    Unscheduled,
}

impl CalendarService {
    /// Computes the scheduling effects of storing a meeting. `cancelled` is the SEQUENCE of the
    /// last message for a removed object with the same UID.
    pub(crate) fn schedule(
        &self,
        (old, new): (Option<&Calendar<'_>>, &Calendar<'_>),
        owner: CalendarOwner<'_>,
        cancelled: Option<i64>,
        agent: SchedulingAgent,
    ) -> Result<SchedulingResult, CalendarError> {
        // Outlook also writes to rooms and to removed attendees, which carry no parameter.
        let is_sent = agent == SchedulingAgent::Outlook && itip::is_client_scheduled(new);
        let send_messages = !is_sent && agent != SchedulingAgent::Nobody;
        let renewed = old.filter(|_| send_messages).and_then(|old| {
            itip::renew_declined_request(old, new, owner, |address| {
                self.is_resource_address(address)
            })
        });
        let mut scheduled = match renewed {
            Some(RenewedRequest { old, new }) => {
                let old = Calendar::parse(&old)?;
                let new = Calendar::parse(&new)?;
                self.schedule_change((Some(&old), &new), owner, cancelled, send_messages)?
            }
            None => self.schedule_change((old, new), owner, cancelled, send_messages)?,
        };
        if is_sent {
            let text = scheduled.replacement.take().unwrap_or_else(|| new.to_bytes());
            let merged = Calendar::parse(&text)?;
            scheduled.replacement = Some(itip::with_server_scheduling(old, &merged, owner));
        }
        Ok(scheduled)
    }

    fn schedule_change(
        &self,
        (old, new): (Option<&Calendar<'_>>, &Calendar<'_>),
        owner: CalendarOwner<'_>,
        cancelled: Option<i64>,
        send_messages: bool,
    ) -> Result<SchedulingResult, CalendarError> {
        if old.is_none() && !send_messages {
            return Ok(SchedulingResult::default());
        }
        let raised = old.is_none().then(|| itip::after_removal(new, cancelled, owner)).flatten();
        let parsed = raised.as_deref().map(Calendar::parse).transpose()?;
        let new = parsed.as_ref().unwrap_or(new);
        let mut scheduled = itip::on_store(old, new, owner).or_else(|error| {
            let external = old.filter(|old| self.has_external_organizer(old));
            external.and_then(|old| itip::on_client_update(old, new, owner)).ok_or(error)
        })?;
        if !send_messages {
            scheduled.messages.clear();
        }
        let reported = {
            let changed = scheduled.replacement.as_deref().map(Calendar::parse).transpose()?;
            let changed = changed.as_ref().unwrap_or(new);
            itip::with_schedule_status(old, changed, &scheduled.messages, |to| self.is_unknown(to))
        };
        scheduled.replacement = reported.or(scheduled.replacement).or_else(|| raised.clone());
        if let Some(old) = old.filter(|_| send_messages) {
            scheduled.messages.extend(withdrawn::cancellations(old, Some(new), owner)?);
            let changed = scheduled.replacement.as_deref().map(Calendar::parse).transpose()?;
            let cleared = withdrawn::cleared(changed.as_ref().unwrap_or(new));
            scheduled.replacement = cleared.or(scheduled.replacement);
        }
        Ok(scheduled)
    }

    /// Returns the alias under which a calendar's owner has sent the invitations to a meeting, if it
    /// is no longer among the owner's addresses.
    pub fn lost_alias(&self, meeting: &Calendar<'_>, own: &[String]) -> Option<String> {
        let organizer = itip::organizer(meeting).filter(|address| !own.contains(address))?;
        let notified = itip::notified_attendees(meeting);
        if notified.is_empty() || notified.iter().any(|address| own.contains(address)) {
            return None;
        }
        // A meeting of another user may have been copied or transferred to this calendar.
        let holder = self.directory.address_owner(&organizer);
        let is_alias = holder
            .is_none_or(|one| matches!(one.kind, AccountKind::Alias(_) | AccountKind::Group(_)))
            && !self.directory.names_removed_account(&organizer)
            && self.directory.resolve(&organizer).local_domain;
        is_alias.then_some(organizer)
    }

    fn has_external_organizer(&self, meeting: &Calendar<'_>) -> bool {
        let is_contact = |holder: &Account| matches!(holder.kind, AccountKind::Contact(_));
        let is_local = |target: &DeliveryTarget| matches!(target, DeliveryTarget::Mailbox(_));
        itip::organizer(meeting).is_some_and(|address| {
            self.directory.address_owner(&address).is_none_or(|holder| is_contact(&holder))
                && !self.directory.resolve(&address).targets.iter().any(is_local)
        })
    }

    fn is_resource_address(&self, address: &str) -> bool {
        self.directory.address_owner(address).is_some_and(|holder| is_resource(&holder))
    }

    /// Returns whether an address is in a local domain but does not exist.
    fn is_unknown(&self, address: &str) -> bool {
        let resolution = self.directory.resolve(address);
        resolution.local_domain
            && resolution.targets.is_empty()
            && (resolution.left || self.directory.address_owner(address).is_none())
    }

    /// Sends the messages for the removal of every meeting in a calendar that is about to be
    /// deleted (RFC 6638 §3.2.3.2).
    ///
    /// The meetings stay in the calendar, so that it can be recovered as a whole.
    ///
    /// Returns the number of meetings whose messages the owner may not send. They stop a user, who
    /// can delete such a meeting without messages, but not an administrator, who cannot.
    pub(crate) async fn cancel_meetings(
        self: &Arc<Self>,
        actor: &FolderActor,
        view: &CollectionView,
        notify: NotifyScope,
    ) -> Result<usize, CalendarError> {
        let cancel = move |object: Object| async move {
            let mail = self.removal_notices(view, &object, notify).await?;
            Ok::<_, CalendarError>(if mail.is_empty() { Update::Keep } else { Update::Send(mail) })
        };
        let mut unsent = 0;
        let has_meetings = !view.is_address_book() && !view.folder.is_managed();
        let mut after = has_meetings.then(String::new);
        while let Some(from) = after {
            let mut objects;
            (objects, after) = self.fetch_batch(view, (ObjectSelector::All, true), from).await?;
            objects.retain(|one| one.row.facts.flags & ObjectMetadata::MEETING != 0);
            for object in objects {
                match self.update(&actor.account, view, object, cancel).await {
                    Ok(_) | Err(CalendarError::Refused(Refusal::NotFound)) => {}
                    Err(CalendarError::SendDenied(_)) if actor.administrator.is_some() => {
                        unsent += 1
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(unsent)
    }
}

/// Rejects a change that requires messages from a [lost alias](CalendarService::lost_alias). They
/// must not be sent, because a client can forge the evidence that its user once had the address.
pub(crate) fn check_lost_alias(
    alias: Option<&str>,
    messages: &[ItipMessage],
) -> Result<(), CalendarError> {
    match alias {
        Some(alias) if !messages.is_empty() => Err(CalendarError::SendDenied(format!(
            "The attendees cannot be notified, because the organiser can no longer send as \
             {alias}. Ask an administrator to make the organiser the only target of that alias."
        ))),
        _ => Ok(()),
    }
}
