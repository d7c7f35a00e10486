//! The mailing list service. Mail for a list is spooled like any other, and the queue hands it to
//! [`MailingLists::process`]. The id of everything that a message causes derives from its delivery
//! id, so processing can be repeated after a crash. See `docs/decisions/0033-mailing-lists.md`.

mod approval;
pub(crate) mod bounces;
mod commands;
mod distribution;
mod incoming;
mod list;
mod member_rules;
mod moderation;
mod notices;
mod public_folder;
mod rewrite;
mod subscriptions;
pub(crate) mod tokens;

use std::sync::Arc;

use posthouse_cluster::GroupId;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ListAddress, ListFunction, SubscriptionPolicy,
    UnreadableDocument,
};
use posthouse_smtp_proto::Reply;
use posthouse_store::{
    CallError, DeliveryId, Envelope, Message, NOTIFY_FAILURE, RelayRecipient, StoreError, Stores,
};

pub use list::List;
pub(crate) use rewrite::without_fields;
pub use tokens::{ListAction, ListRequest};

use self::{
    incoming::{Decision, Incoming, Origin},
    notices::DailyLimit,
};
use super::{
    Mta, Quarantine, QuarantineError, commit::STORE_TIMEOUT, hold::derive_id, mail::InboundMail,
};

/// The daily limit on one list's automatic posts that need no approval. It ends a loop with a
/// program that answers every post.
const AUTOMATIC_POSTS: usize = 200;

/// The reason why an operation on a mailing list failed.
#[derive(Debug, thiserror::Error)]
pub enum ListError {
    #[error("the mailing list does not exist")]
    NoList,
    #[error("the request has expired or has already been handled")]
    NoRequest,
    #[error("the public folder does not exist")]
    NoFolder,
    #[error("the mailing list has reached the limit of {} members", List::MAX_MEMBERS)]
    Full,
    #[error("{}", .0.parts().2)]
    Denied(Reply),
    /// The message has no effect, and must not be answered or bounced.
    #[error("the mailing list ignored the message, because {0}")]
    Ignored(&'static str),
    #[error(transparent)]
    Unreadable(#[from] UnreadableDocument),
    #[error(transparent)]
    Directory(#[from] ChangeError),
    #[error(transparent)]
    Quarantine(#[from] QuarantineError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<CallError> for ListError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(refusal) => unavailable(refusal.to_string()),
            CallError::Failed(error) => error.into(),
        }
    }
}

impl ListError {
    /// Returns the enhanced status code if a retry cannot succeed.
    pub(crate) fn permanent_status(&self) -> Option<&'static str> {
        match self {
            Self::NoList | Self::NoRequest | Self::Quarantine(QuarantineError::NotFound) => {
                Some("5.1.1")
            }
            Self::NoFolder | Self::Full => Some("5.2.0"),
            Self::Quarantine(QuarantineError::Infected(_)) => Some("5.7.1"),
            Self::Denied(reply) if reply.code() >= 500 => Some(reply.parts().1),
            _ => None,
        }
    }
}

type Result<T> = std::result::Result<T, ListError>;

fn unavailable(text: impl Into<String>) -> ListError {
    StoreError::Unavailable(text.into()).into()
}

/// The message or link that causes an action, with the store whose spool takes the resulting mail.
#[derive(Clone, Copy)]
pub(crate) struct Trigger {
    pub(crate) store: GroupId,
    pub(crate) delivery: DeliveryId,
}

impl Trigger {
    /// Returns the trigger for one of the consequences. It keeps the id of message tracking.
    fn derive(self, purpose: &str) -> Self {
        Self { delivery: derive_id(self.delivery, purpose), ..self }
    }
}

/// The mailing lists of all domains. Cloning is cheap.
#[derive(Clone)]
pub struct MailingLists {
    mta: Arc<Mta>,
    public_url: Arc<dyn Fn() -> String + Send + Sync>,
    /// Serialises this node's updates of the daily limits.
    counting: Arc<tokio::sync::Mutex<()>>,
}

impl MailingLists {
    /// Creates the service. `public_url` returns the origin of links.
    pub fn new(mta: Arc<Mta>, public_url: impl Fn() -> String + Send + Sync + 'static) -> Self {
        Self { mta, public_url: Arc::new(public_url), counting: Arc::default() }
    }

    pub fn list(&self, id: AccountId) -> Result<List> {
        List::load(&self.mta.directory, id)
    }

    pub fn quarantine(&self) -> Quarantine {
        Quarantine::new(self.mta.clone())
    }

    /// Handles a spooled message for one address, and returns the text for message tracking.
    pub(crate) async fn process(
        &self,
        (recipient, to): (&RelayRecipient, &ListAddress),
        trigger: Trigger,
        envelope: &Envelope,
        message: &Message,
    ) -> Result<String> {
        let trigger = trigger.derive(&format!("{} {:?} {}", to.group.0, to.function, to.detail));
        let mail = Incoming::new(envelope, &recipient.address, message);
        // Collected mail, for example, requests no bounce.
        let wants_bounce = recipient.notify() & NOTIFY_FAILURE != 0 && !envelope.sender.is_empty();
        let result = match to.function {
            ListFunction::Folder => self.file_unless_spam(to.group, trigger, &mail).await,
            // A bounce to a sender who may be forged would be backscatter.
            _ => self.dispatch(to, trigger, &mail, wants_bounce && mail.may_bounce()).await,
        };
        match result {
            Err(error @ (ListError::NoFolder | ListError::NoList))
                if !wants_bounce && !mail.has_passed(&recipient.address.to_lowercase()) =>
            {
                let postmaster = notices::without_dsn(&[list::postmaster_of(mail.recipient)]);
                self.forward(trigger, &mail, mail.recipient, postmaster).await?;
                Ok(format!("to postmaster, because {error}"))
            }
            result => result,
        }
    }

    /// Handles a post or a command. If it fails and must not bounce, the moderators receive it.
    async fn dispatch(
        &self,
        to: &ListAddress,
        trigger: Trigger,
        mail: &Incoming<'_>,
        may_bounce: bool,
    ) -> Result<String> {
        let list = Some(self.list(to.group)?).filter(|list| !list.address.is_empty());
        let list = &list.ok_or(ListError::NoList)?;
        let is_post = to.function == ListFunction::Post;
        let result = match is_post {
            true => self.post(list, trigger, mail).await,
            false => self.command(list, to, trigger, mail).await,
        };
        let result = match result {
            Err(error) if error.permanent_status().is_some() && !may_bounce => {
                let reason = format!("it was refused and cannot be returned ({error})");
                match is_post {
                    true => self.hold(list, trigger, mail, &reason).await?,
                    false => self.refer_to_moderators(list, trigger, mail, &reason).await?,
                }
            }
            result => result?,
        };
        tracing::debug!(target: "debug", list = list.address, function = ?to.function, result,
            "mailing list processing");
        Ok(format!("to the mailing list {}, which {result}", list.address))
    }

    async fn post(&self, list: &List, trigger: Trigger, mail: &Incoming<'_>) -> Result<String> {
        if let Some(delivery) = mail.approval(list.id) {
            return self.distribute(list, Trigger { delivery, ..trigger }, mail).await;
        }
        match mail.decide(list) {
            Decision::Ignore(reason) => Err(ListError::Ignored(reason)),
            Decision::Deny(reply) => Err(ListError::Denied(reply)),
            Decision::Hold(reason) => self.hold(list, trigger, mail, reason).await,
            Decision::Distribute => {
                let limit = || {
                    [DailyLimit::new(list, &format!("automatic {}", list.id.0), AUTOMATIC_POSTS)]
                };
                if mail.origin() == Origin::Application && !self.count(trigger, limit).await? {
                    let reason = "the daily limit on automatic posts is reached";
                    return self.hold(list, trigger, mail, reason).await;
                }
                self.distribute(list, trigger, mail).await
            }
        }
    }

    /// Returns the trigger for an action that does not come from the queue.
    fn new_trigger(&self) -> Result<Trigger> {
        let store = self.mta.choose_store(&Default::default(), &Default::default());
        let store = store.ok_or_else(|| unavailable("no store is available"))?;
        Ok(Trigger { store, delivery: DeliveryId(self.mta.env.random.u128()) })
    }

    fn stores(&self) -> Stores {
        self.mta.stores.with_timeout(STORE_TIMEOUT)
    }

    async fn change(&self, changes: Vec<Change>) -> Result<()> {
        let actor = Actor::System("mailing lists".to_owned());
        Ok(self.mta.directory.change(actor, Change::All(changes)).await?)
    }
}

impl Mta {
    /// Rejects a message in the SMTP dialogue if all its destinations are lists that deny it. If it
    /// has other destinations, the queue applies the same rules later.
    pub(super) fn check_list_rules(
        &self,
        mail: &InboundMail<'_>,
        message: Vec<u8>,
    ) -> std::result::Result<Vec<u8>, Reply> {
        // Collected mail has already been accepted by the provider, so the queue holds it instead.
        if mail.collected.is_some()
            || !mail.plan.local.is_empty()
            || !self.relays_only_to_lists(&mail.plan)
        {
            return Ok(message);
        }
        let envelope = super::commit::envelope(&mail.transaction, &message);
        let message = Message(message.into());
        let incoming =
            mail.plan.relay.iter().map(|to| Incoming::new(&envelope, &to.address, &message));
        let denials = incoming.map(|mail| self.list_denial(&mail));
        match denials.collect::<Option<Vec<_>>>().as_deref() {
            Some([reply, ..]) => Err(*reply),
            _ => Ok(message.0.into()),
        }
    }

    /// Returns whether the plan spools the message, and only for the mailing list service.
    pub(super) fn relays_only_to_lists(&self, plan: &super::delivery_plan::DeliveryPlan) -> bool {
        !plan.relay.is_empty()
            && plan.relay.iter().all(|to| self.directory.list_address(&to.address).is_some())
    }

    fn list_denial(&self, mail: &Incoming<'_>) -> Option<Reply> {
        let to = self.directory.list_address(mail.recipient)?;
        let list = List::load(&self.directory, to.group).ok()?;
        match to.function {
            ListFunction::Subscribe if list.options.subscription == SubscriptionPolicy::Closed => {
                Some(Reply::ListClosed)
            }
            ListFunction::Post => match mail.decide(&list) {
                Decision::Deny(reply) => Some(reply),
                Decision::Hold(_) if moderation::is_at_limit(&list, mail) => {
                    Some(Reply::ListModerationLimit)
                }
                _ => None,
            },
            _ => None,
        }
    }
}
