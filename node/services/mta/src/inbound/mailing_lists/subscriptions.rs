//! Subscribing and unsubscribing. Notices are spooled before the status changes, so that a retry
//! after a crash still finds the work to be done, and the spool discards the repeated notices.

use posthouse_directory::{Change, DeliveryTarget, MemberStatus, SubscriptionPolicy};
use posthouse_smtp_proto::Reply;

use super::{
    List, ListAction, ListError, ListRequest, MailingLists, Result, Trigger,
    notices::{DAY, Notice},
};
use crate::notices::Text;

/// The number of days for which a member's confirmation and a moderator's request are valid.
const CONFIRMATION_DAYS: u32 = 3;
pub(super) const MODERATION_DAYS: u32 = 30;

impl MailingLists {
    /// Asks the owner of an address to confirm a request that anybody can make on the web page.
    /// The result does not reveal whether the address is a member.
    pub async fn request_by_link(&self, list: &List, address: &str, subscribe: bool) -> Result<()> {
        match self.request_confirmation(list, self.new_trigger()?, address, subscribe).await {
            Ok(_) | Err(ListError::Ignored(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Accepts or rejects the request of a link. `by` names the client in the audit log.
    pub async fn confirm_link(&self, request: &ListRequest, accept: bool, by: &str) -> Result<()> {
        self.carry_out(request, self.new_trigger()?, accept, by).await
    }

    /// Approves or rejects a pending subscription, and tells the applicant.
    pub async fn decide_subscription(
        &self,
        list: &List,
        address: &str,
        accept: bool,
    ) -> Result<()> {
        let changes = self.admit(list, self.new_trigger()?, address, accept).await?;
        self.change(changes).await
    }

    pub(super) async fn request_confirmation(
        &self,
        list: &List,
        trigger: Trigger,
        address: &str,
        subscribe: bool,
    ) -> Result<String> {
        if subscribe && list.options.subscription == SubscriptionPolicy::Closed {
            return Err(ListError::Denied(Reply::ListClosed));
        }
        let address = list.canonical(address);
        let has_effect = match list.status(&address) {
            Some(MemberStatus::Subscribed | MemberStatus::Pending) => !subscribe,
            Some(MemberStatus::Suspended) => true,
            Some(MemberStatus::Unsubscribed) | None => subscribe,
        };
        // Otherwise any sender could make the list write to a group or to another list.
        let resolution = list.directory.resolve(&address);
        let is_person = !resolution.local_domain
            || matches!(resolution.targets[..], [] | [DeliveryTarget::Mailbox(_)])
            || list.directory.address_owner(&address).is_some_and(|one| one.user().is_some());
        if !has_effect || !is_person {
            return Err(ListError::Ignored("the request does not apply to the address"));
        }
        if !self.may_reply(list, trigger, &address).await? {
            return Err(ListError::Ignored("the daily limit on replies is reached"));
        }
        let (action, text) = match subscribe {
            true => (ListAction::Subscribe(address.clone()), Text::ListConfirmSubscribe),
            false => (ListAction::Unsubscribe(address.clone()), Text::ListConfirmUnsubscribe),
        };
        let token = self.store_request(list, trigger, action, DAY * CONFIRMATION_DAYS).await?;
        let values = [("address", address.as_str())];
        let notice = Notice::new(Text::ListConfirmSubject, text, &values).confirming(&token);
        self.send(list, trigger, std::slice::from_ref(&address), notice).await?;
        Ok("asked for confirmation".to_owned())
    }

    pub(super) async fn carry_out(
        &self,
        request: &ListRequest,
        trigger: Trigger,
        accept: bool,
        by: &str,
    ) -> Result<()> {
        let list = &self.list(request.list)?;
        let mut changes = match &request.action {
            ListAction::Subscribe(_) | ListAction::Unsubscribe(_) if !accept => Vec::new(),
            ListAction::Subscribe(address) => self.subscribe(list, trigger, address).await?,
            ListAction::Unsubscribe(address) => self.unsubscribe(list, trigger, address).await?,
            ListAction::Admit(address) => self.admit(list, trigger, address, accept).await?,
            ListAction::Moderate(mailbox, release) => {
                let held = self.held_post(*mailbox, *release).await?;
                self.moderate(list, &held, accept, by).await.map(|()| Vec::new())?
            }
        };
        changes.extend(request.consume());
        if changes.is_empty() { Ok(()) } else { self.change(changes).await }
    }

    async fn subscribe(&self, list: &List, trigger: Trigger, address: &str) -> Result<Vec<Change>> {
        match (list.status(address), list.options.subscription) {
            (Some(MemberStatus::Subscribed | MemberStatus::Pending), _) => Ok(Vec::new()),
            (_, SubscriptionPolicy::Closed) => Err(ListError::Denied(Reply::ListClosed)),
            (None, _) if list.is_full() => Err(ListError::Full),
            (_, SubscriptionPolicy::Open) => self.welcome(list, trigger, address).await,
            (_, SubscriptionPolicy::Moderated) => {
                let action = ListAction::Admit(address.to_owned());
                let token =
                    self.store_request(list, trigger, action, DAY * MODERATION_DAYS).await?;
                let values = [("address", address)];
                let notice =
                    Notice::new(Text::ListApprovalSubject, Text::ListAdmit, &values).about(address);
                self.notify_moderators(list, trigger, notice.confirming(&token)).await?;
                if list.options.notify_pending {
                    let notice = Notice::new(Text::ListRequestSubject, Text::ListJoinPending, &[]);
                    self.send(list, trigger, &[address.to_owned()], notice).await?;
                }
                Ok(list.set_status(address, "", MemberStatus::Pending))
            }
        }
    }

    async fn admit(
        &self,
        list: &List,
        trigger: Trigger,
        address: &str,
        accept: bool,
    ) -> Result<Vec<Change>> {
        if list.status(address) != Some(MemberStatus::Pending) {
            return Err(ListError::NoRequest);
        }
        if accept {
            return self.welcome(list, trigger, address).await;
        }
        let notice = Notice::new(Text::ListRequestSubject, Text::ListJoinRejected, &[]);
        self.send(list, trigger, &[address.to_owned()], notice).await?;
        Ok(list.set_status(address, "", MemberStatus::Unsubscribed))
    }

    async fn welcome(&self, list: &List, trigger: Trigger, address: &str) -> Result<Vec<Change>> {
        let unsubscribe = list.service_address("unsubscribe");
        let values = [("welcome", &*list.options.welcome_text), ("unsubscribe", &unsubscribe)];
        let notice = Notice::new(Text::ListWelcomeSubject, Text::ListWelcome, &values);
        self.send(list, trigger, &[address.to_owned()], notice).await?;
        self.record_membership(list, trigger, address, MemberStatus::Subscribed).await
    }

    /// The member gets no notice, because a one-click request asks for no further mail.
    async fn unsubscribe(
        &self,
        list: &List,
        trigger: Trigger,
        address: &str,
    ) -> Result<Vec<Change>> {
        if matches!(list.status(address), None | Some(MemberStatus::Unsubscribed)) {
            return Ok(Vec::new());
        }
        self.record_membership(list, trigger, address, MemberStatus::Unsubscribed).await
    }

    async fn record_membership(
        &self,
        list: &List,
        trigger: Trigger,
        address: &str,
        status: MemberStatus,
    ) -> Result<Vec<Change>> {
        let (text, verb) = match status {
            MemberStatus::Subscribed => (Text::ListJoined, "subscribed to"),
            _ => (Text::ListLeft, "unsubscribed from"),
        };
        if list.options.notify_membership {
            let values = [("address", address)];
            let notice = Notice::new(Text::ListMemberSubject, text, &values);
            self.notify_moderators(list, trigger, notice).await?;
        }
        let audit = Change::Audit(format!("{address} {verb} the mailing list {}", list.address));
        Ok([list.set_status(address, "", status), vec![audit]].concat())
    }
}
