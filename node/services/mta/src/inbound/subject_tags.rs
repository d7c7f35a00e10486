//! The steps of the pipeline that tag the subject of inbound mail and untag that of replies.

use posthouse_directory::key;
use posthouse_filter::{
    auth_results::{CLIENT_FIELD, EXTERNAL_FIELD},
    subject_tag::{self, SubjectTag},
    verdict::{DecidedBy, FilterAction, Verdict},
};
use posthouse_mime::Header;

use super::{Mta, mail::InboundMail};

impl Mta {
    /// Tags the subject of spam and of mail that the filter has marked as external.
    pub(super) fn tag_subject(&self, mail: &mut InboundMail<'_>) {
        let (Some(verdict), None) = (&mail.verdict, mail.user) else { return };
        let message = &mut mail.transaction.message;
        // Only the check of external mail writes these fields, so mail from devices is not tagged.
        let has = |field| Header::parse(message).all(field).next().is_some();
        let is_external = || mail.collected.is_some() || has(CLIENT_FIELD);
        let spam =
            self.tag(key::FILTER_SPAM_TAG).filter(|_| self.is_spam(verdict) && is_external());
        let external = self.tag(key::FILTER_EXTERNAL_TAG).filter(|_| has(EXTERNAL_FIELD));
        let tags: Vec<SubjectTag> = spam.into_iter().chain(external).collect();
        if let Some(tagged) = subject_tag::add(message, &tags) {
            *message = tagged;
        }
    }

    /// Removes the tags from a user's reply or forward. A message that the user's client redirects
    /// gets its original Subject field back.
    pub(super) fn untag_submission(&self, mail: &mut InboundMail<'_>) {
        if mail.user.is_none() {
            return;
        }
        let settings = [key::FILTER_SPAM_TAG, key::FILTER_EXTERNAL_TAG];
        let tags: Vec<SubjectTag> =
            settings.into_iter().filter_map(|name| self.tag(name)).collect();
        let message = &mut mail.transaction.message;
        if !tags.is_empty()
            && let Some(untagged) =
                subject_tag::restore(message).or_else(|| subject_tag::remove(message, &tags))
        {
            *message = untagged;
        }
    }

    fn tag(&self, setting: &str) -> Option<SubjectTag> {
        SubjectTag::new(&self.directory.text(setting))
    }

    /// A held message is not tagged, because it is delivered only if somebody wants it. Neither is
    /// a message that goes to the Junk folder only because of an attachment.
    fn is_spam(&self, verdict: &Verdict) -> bool {
        let threshold = self.directory.integer(key::FILTER_TAG_SCORE) * 10;
        let reaches_threshold =
            threshold > 0 && u64::try_from(verdict.points).is_ok_and(|points| points >= threshold);
        match (verdict.action, &verdict.decided_by) {
            (FilterAction::Accept, DecidedBy::SpamScore)
            | (FilterAction::Junk, DecidedBy::Attachment(_)) => reaches_threshold,
            (action, _) => action == FilterAction::Junk,
        }
    }
}
