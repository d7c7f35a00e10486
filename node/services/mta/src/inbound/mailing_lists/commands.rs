//! Handles mail for the command addresses of a list, such as `news-unsubscribe`.

use posthouse_directory::{ListAddress, ListFunction};

use super::{
    List, ListAction, ListError, MailingLists, Result, Trigger,
    approval::is_approval,
    bounces::parse_failures,
    incoming::{Incoming, Origin},
    notices::Notice,
    unavailable,
};
use crate::{inbound::quarantine::defang, mail_flow::may_answer, notices::Text};

impl MailingLists {
    pub(super) async fn command(
        &self,
        list: &List,
        to: &ListAddress,
        trigger: Trigger,
        mail: &Incoming<'_>,
    ) -> Result<String> {
        match (to.function, mail.requester()) {
            (ListFunction::Owner, _) => self.forward_to_moderators(list, trigger, mail).await,
            (ListFunction::Help | ListFunction::Subscribe | ListFunction::Unsubscribe, _)
                if !self.may_answer_author(mail) =>
            {
                Err(ListError::Ignored("it has a restricted address as its unauthenticated author"))
            }
            (ListFunction::Unsubscribe, _) => self.request_removal(list, trigger, mail).await,
            (ListFunction::Bounces, author)
                if author.is_none() || !parse_failures(&mail.message.0).is_empty() =>
            {
                self.count_bounces(list, &to.detail, trigger, mail).await
            }
            (ListFunction::Help, Some(author)) => self.send_help(list, trigger, author).await,
            (ListFunction::Subscribe, Some(author)) => {
                self.request_confirmation(list, trigger, author, true).await
            }
            (ListFunction::Confirm | ListFunction::Reject, Some(author)) => {
                self.answer_request(list, to, trigger, mail, author).await
            }
            _ => self.refer_to_moderators(list, trigger, mail, "the list cannot answer it").await,
        }
    }

    fn may_answer_author(&self, mail: &Incoming<'_>) -> bool {
        let claimed = mail.author.as_deref().filter(|_| !mail.is_authenticated);
        claimed.is_none_or(|author| may_answer(&self.mta.directory, author, &mail.message.0))
    }

    /// Passes on a command that the list cannot carry out, if a person may have written it.
    pub(super) async fn refer_to_moderators(
        &self,
        list: &List,
        trigger: Trigger,
        mail: &Incoming<'_>,
        reason: &str,
    ) -> Result<String> {
        if matches!(mail.origin(), Origin::Application | Origin::AutomaticReply)
            || mail.is_spam(list)
        {
            return Err(ListError::Ignored("it is automatic or spam"));
        }
        Ok(format!("{}: {reason}", self.forward_to_moderators(list, trigger, mail).await?))
    }

    /// Automatic messages count, because the unsubscribe buttons of mail clients send them. This
    /// causes no loop, because only members are answered and an automatic reply confirms nothing.
    async fn request_removal(
        &self,
        list: &List,
        trigger: Trigger,
        mail: &Incoming<'_>,
    ) -> Result<String> {
        let author =
            mail.author.as_deref().filter(|_| mail.is_authenticated || !mail.is_spam(list));
        match author.filter(|author| list.status(author).is_some()) {
            Some(_) if mail.is_old() => {
                self.refer_to_moderators(list, trigger, mail, "it is old mail").await
            }
            Some(member) => self.request_confirmation(list, trigger, member, false).await,
            // The author may receive the posts through another address.
            None => {
                self.refer_to_moderators(list, trigger, mail, "the author is not a member").await
            }
        }
    }

    async fn answer_request(
        &self,
        list: &List,
        to: &ListAddress,
        trigger: Trigger,
        mail: &Incoming<'_>,
        author: &str,
    ) -> Result<String> {
        let request = self.stored_request(&to.detail).filter(|one| one.list == list.id);
        let request = request.ok_or(ListError::NoRequest)?;
        let accept = to.function == ListFunction::Confirm;
        // "No more mail, please" confirms a request to unsubscribe.
        let is_removal = matches!(request.action, ListAction::Unsubscribe(_));
        if !accept || is_removal || self.approves(mail).await? {
            self.carry_out(&request, trigger, accept, author).await?;
            return Ok(format!("{} the request", if accept { "carried out" } else { "rejected" }));
        }
        // A rejection cannot be undone either, and the reply may be "No problem".
        let values = [("address", &*defang(author))];
        let notice = Notice::new(Text::ListRequestSubject, Text::ListUndecided, &values)
            .confirming(&to.detail);
        match &request.action {
            ListAction::Subscribe(applicant) => {
                if self.may_reply(list, trigger, applicant).await? {
                    self.send(list, trigger, std::slice::from_ref(applicant), notice).await?;
                }
            }
            _ => self.notify_moderators(list, trigger, notice).await?,
        }
        Ok("left the request open, because the reply is no clear approval".to_owned())
    }

    async fn approves(&self, mail: &Incoming<'_>) -> Result<bool> {
        let message = mail.message.clone();
        let check = move || is_approval(&message.0);
        self.mta.env.blocking(check).await.map_err(unavailable)
    }
}
