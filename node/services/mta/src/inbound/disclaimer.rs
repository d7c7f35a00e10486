//! Adds the domain's disclaimer to a submitted message.

use std::fmt;

use posthouse_directory::{AccountId, ListFunction};
use posthouse_smtp_proto::Reply;

use super::{Mta, mail::InboundMail, mailing_lists::List};
use crate::{
    disclaimer::{self, SelectedDisclaimer, SkipReason},
    message::Instruction,
};

/// What happened to the disclaimer of a message, for message tracking.
#[derive(Clone, Copy, Debug)]
pub(super) enum DisclaimerOutcome {
    Added,
    /// The message also has local recipients, so the queue adds the disclaimer when it sends.
    Pending,
    Skipped(SkipReason),
}

impl fmt::Display for DisclaimerOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Added => f.write_str("disclaimer added"),
            Self::Pending => f.write_str("disclaimer added for the external recipients"),
            Self::Skipped(reason) => write!(f, "disclaimer not added, because {reason}"),
        }
    }
}

impl Mta {
    /// Returns the message to store. The outcome is `None` if the domain has no disclaimer.
    pub(super) async fn add_disclaimer(
        &self,
        mail: &InboundMail<'_>,
        user: AccountId,
        message: Vec<u8>,
    ) -> Result<(Vec<u8>, Option<DisclaimerOutcome>), Reply> {
        let skipped = |reason| Some(DisclaimerOutcome::Skipped(reason));
        let SelectedDisclaimer { rendered, external_only, is_personal } =
            match disclaimer::select(&self.directory, user, &message) {
                Ok(Some(selected)) => selected,
                Ok(None) => return Ok((message, None)),
                Err(reason) => return Ok((message, skipped(reason))),
            };
        if external_only && mail.external.is_empty() && !self.is_post(mail) {
            return Ok((message, skipped(SkipReason::Internal)));
        }
        let is_anonymous = is_personal && !external_only && self.is_anonymous_post(mail).await?;
        if is_anonymous && mail.external.is_empty() {
            return Ok((message, skipped(SkipReason::Anonymous)));
        }
        // One command stores one message for all recipients, so two versions cannot be stored.
        let is_pending = is_anonymous || (external_only && mail.plan.len() > mail.external.len());
        let add = move || match rendered.add_and_unsign(&message) {
            Ok(_) if is_pending => (
                Instruction::AddDisclaimer(user).prepend_to(&message),
                Some(DisclaimerOutcome::Pending),
            ),
            Ok(changed) => (changed, Some(DisclaimerOutcome::Added)),
            Err(reason) => (message, skipped(reason)),
        };
        self.env.blocking(add).await.map_err(|_| Reply::StoreUnavailable)
    }

    /// Returns whether a recipient is a mailing list, which may have external members.
    fn is_post(&self, mail: &InboundMail<'_>) -> bool {
        let mut lists =
            mail.plan.relay.iter().filter_map(|to| self.directory.list_address(&to.address));
        lists.any(|to| to.function == ListFunction::Post)
    }

    async fn is_anonymous_post(&self, mail: &InboundMail<'_>) -> Result<bool, Reply> {
        let recipients = mail.transaction.recipients.iter();
        let targets: Vec<_> = recipients.flat_map(|to| to.targets.clone()).collect();
        let directory = self.directory.clone();
        // A list that cannot be read may hide authors.
        let check = move || List::any_hides_author(&directory, targets).unwrap_or(true);
        self.env.blocking(check).await.map_err(|_| Reply::StoreUnavailable)
    }
}
