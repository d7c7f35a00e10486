//! Delivers the mail of a group to its public folder. Such a folder has no Junk folder beside it, and
//! many people read it, so its copy of spam is held.

use posthouse_directory::{AccountId, GroupFolder};
use posthouse_store::{HoldRecord, HoldTarget, MailboxId, QuarantineHold, RelayRecipient};

use super::{MailingLists, Result, Trigger, incoming::Incoming, unavailable};
use crate::{folder_selector::FolderSelector, inbound::hold::recorded_reason};

impl MailingLists {
    /// Returns the text for message tracking.
    pub(super) async fn file_unless_spam(
        &self,
        group: AccountId,
        trigger: Trigger,
        mail: &Incoming<'_>,
    ) -> Result<String> {
        let directory = &self.mta.directory;
        let domain = mail.recipient.rsplit('@').next().unwrap_or_default();
        let is_spam = FolderSelector::new(&mail.message.0).is_junk_in(directory, domain);
        let folder = directory.get::<GroupFolder>(group)?;
        let Some(folder) = folder.filter(|_| is_spam && mail.approval(group).is_none()) else {
            self.file(group, trigger, mail.envelope, mail.message).await?;
            return Ok("into the public folder".to_owned());
        };
        let custodian = self.mta.custodian(&Default::default());
        let record = HoldRecord {
            release: trigger.derive("release").delivery,
            reason: recorded_reason(&mail.message.0),
            envelope: mail.envelope.clone(),
            target: HoldTarget::Remote(RelayRecipient::new(mail.recipient.to_owned(), None, 0)),
        };
        let hold = QuarantineHold {
            delivery: trigger.derive("hold").delivery,
            copies: vec![(custodian.unwrap_or(MailboxId(folder.owner.0)), record)],
            message: mail.for_approval(group, trigger.delivery),
        };
        let held = self.mta.hold_in_store(hold).await;
        held.map_err(|reply| unavailable(format!("cannot hold the spam: {}", reply.parts().2)))?;
        Ok("into the quarantine. Spam is not delivered to public folders.".to_owned())
    }
}
