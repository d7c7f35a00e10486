//! Releases messages that their senders have put on hold into the spool at the scheduled time.

use posthouse_directory::AccountId;
use posthouse_filter::rules::sending::is_locked;
use posthouse_store::{
    Deed, LocalRecipient, MailboxId, Outgoing, Request, Response, Store, Submission,
    SubmissionChange, WhichSubmissions,
};

use super::{
    SenderContext,
    local::{PATIENCE, derived},
};
use crate::{
    codec::Address,
    history::Event,
    message::{date_time, notice},
};

impl SenderContext {
    /// Releases or cancels the held messages that are due. A failed release stays due for the next
    /// scan, on whichever node is then the leader.
    pub(super) async fn release_due(&self, store: &Store) {
        if self.stores.level() < Submission::LEVEL {
            return;
        }
        let now = self.env.clock.now();
        let asked = store.request(Request::Submissions(WhichSubmissions::Due(now))).await;
        let Ok(Response::Submissions(due)) = asked else { return };
        for held in due {
            let hindrance = self.hindrance(AccountId(held.owner.0), &held.sender);
            let change = match hindrance {
                Some(_) if !self.tell_unsent(&held).await => continue,
                Some(_) => SubmissionChange::Cancel(held.id),
                None => SubmissionChange::Release(held.id),
            };
            match (store.request(Request::ChangeSubmission(change)).await, hindrance) {
                (Ok(Response::Submissions(_)), None) => self.note_released(&held),
                (Ok(Response::Submissions(_)), Some(why)) => {
                    let event = Event::cancelled(&held, now, why);
                    self.history.iter().for_each(|history| history.note(event.clone()));
                }
                // The sender cancelled the message at the last moment.
                (Ok(_), _) => {}
                (Err(_), _) => return,
            }
        }
    }

    /// Returns the reason why a held message must not be sent. Disabling or locking a compromised
    /// account also stops the messages that it has scheduled.
    fn hindrance(&self, owner: AccountId, from: &str) -> Option<&'static str> {
        let now = self.env.clock.now();
        if self.directory.account(owner).is_none_or(|account| account.has_left(now)) {
            return Some("it was held, and its sender's account is disabled or removed");
        }
        let directory = &self.directory;
        let may = directory.may_send_as(owner, from) || directory.sends_for(owner, from).is_some();
        if !from.is_empty() && !may {
            return Some("it was held, and its sender may not use the address any more");
        }
        is_locked(directory, owner).then_some("it was held, and its sender is locked")
    }

    /// Notifies the owner that a held message will not be sent, because it still appears in the
    /// Sent folder. This must precede the cancellation and is idempotent. Returns `false` if it
    /// must be retried.
    async fn tell_unsent(&self, held: &Submission) -> bool {
        let delivery = derived(&format!("{:032x} unsent", held.id.0));
        let from = Address::postmaster(&self.directory.cluster_name()).to_string();
        let text = format!(
            "Your message that was to go on {} was sent to nobody: by then your account was disabled or locked for sending, or the address was no longer yours.\n\n\
             It is still among your sent mail. Ask your administrator, and send it again.\n",
            date_time(held.send_at)
        );
        let stamp = (self.host.as_str(), delivery.0, self.env.clock.now());
        let message = notice(stamp, (&from, &held.sender), "A waiting message was not sent", &text);
        let Outgoing { envelope, message, .. } = Outgoing::new(delivery.0, "", &[], message);
        let local = vec![LocalRecipient { mailbox: held.owner, address: held.sender.clone() }];
        let request =
            Request::DeliverOnce { delivery, envelope, local, relay: Vec::new(), message };
        match self.stores.patient(PATIENCE).request(request).await {
            Ok(Response::Refused(refusal)) => !refusal.is_passing(),
            answer => answer.is_ok(),
        }
    }

    /// Records in the audit log of a shared mailbox who sent the message. The write runs in the
    /// background.
    fn note_released(&self, held: &Submission) {
        let Ok((mailbox, deed)) = serde_json::from_str::<(MailboxId, Deed)>(&held.deed) else {
            return;
        };
        let (stores, now) = (self.stores.clone(), self.env.clock.now());
        let note = async move { stores.note_deed(mailbox, &deed, now).await };
        self.env.spawner.spawn("note-sent", Box::pin(note));
    }
}
