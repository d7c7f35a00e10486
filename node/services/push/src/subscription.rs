//! Creates, updates and removes push subscriptions.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{Identity, Service, StoredLogin, WebSessionId};
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, Directory, Document, DocumentSpace, new_id,
};
use posthouse_documents::MailboxDocuments;
use posthouse_mailbox::MailboxView;
use posthouse_store::{CallError, CallResult, Stores};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Endpoint, PushService};

const MAX_PER_USER: usize = 16;
const MAX_LIFETIME_SECONDS: u64 = 14 * 86_400;
/// The time after which a subscription ends unless the client has verified it.
const VERIFICATION_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const MAX_TYPES: usize = 64;
/// The maximum length of a type name and of a client id, in bytes.
const MAX_NAME_LEN: usize = 255;
/// The time for which a sign-out waits for the user's mailbox.
const SIGN_OUT_TIMEOUT: Duration = Duration::from_secs(1);
/// The ephemeral key space of web sessions whose subscriptions could not be removed.
const ENDED_SESSIONS: &str = "ended push session";
const SEAL_CONTEXT: &str = "push endpoint";

/// The account id and the subscription id.
pub type SubscriptionKey = (Uuid, Uuid);

#[derive(Debug, thiserror::Error)]
pub enum PushError {
    #[error("Web Push is disabled; an administrator can enable it with the setting http.web_push")]
    Disabled,
    #[error("the push subscription does not exist")]
    NotFound,
    #[error("a user can have at most {} push subscriptions", MAX_PER_USER)]
    TooMany,
    /// The name of a property in RFC 8620, and the requirement that its value does not meet.
    #[error("{1}")]
    Invalid(&'static str, &'static str),
    #[error(transparent)]
    Directory(#[from] ChangeError),
    #[error(transparent)]
    Store(#[from] CallError),
}

/// The authenticated client that manages its subscriptions.
pub struct Subscriber {
    pub identity: Identity,
    pub address: IpAddr,
    /// The web session of the request, if it has one.
    pub session: Option<WebSessionId>,
}

/// The properties that a client can change.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscriptionOptions {
    /// The subscribed types. `None` selects the state changes of all types.
    pub types: Option<Vec<String>>,
    /// The expiry time, which the service shortens to the maximum lifetime.
    pub expires: Timestamp,
    /// Whether messages include senders, subjects and titles. This requires encryption.
    pub include_details: bool,
    /// The time zone of all-day and floating times. The default is that of each calendar.
    pub time_zone: Option<String>,
    /// The shared and delegated mailboxes whose new mail is announced besides the user's own.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub mail_accounts: BTreeSet<AccountId>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    pub device_client_id: String,
    pub options: SubscriptionOptions,
    pub verification_code: String,
    pub is_verified: bool,
    /// The login that created or last updated the subscription.
    pub login: StoredLogin,
    /// The web session of that login. Signing out ends the subscription, but a timeout does not.
    session: Option<String>,
    created: Timestamp,
    /// The [`Endpoint`] as JSON, encrypted with the vault key and encoded in base64.
    endpoint: String,
}

impl Document for Subscription {
    const SPACE: DocumentSpace = DocumentSpace::PushSubscription;
    type Key = SubscriptionKey;
}

impl Subscription {
    /// Returns whether the client has listed a type by name.
    pub fn lists(&self, name: &str) -> bool {
        self.options.types.iter().flatten().any(|listed| listed == name)
    }

    pub(crate) fn ends_at(&self) -> Timestamp {
        match self.is_verified {
            true => self.options.expires,
            false => self.options.expires.min(self.created.after(VERIFICATION_TIMEOUT)),
        }
    }
}

impl PushService {
    /// Returns the valid subscriptions that were created with the subscriber's credential.
    pub async fn list(&self, subscriber: &Subscriber) -> CallResult<Vec<(Uuid, Subscription)>> {
        let mut all = self.valid_subscriptions(subscriber.identity.account.id).await?;
        all.retain(|(_, one)| one.login.has_credential_of(&subscriber.identity));
        Ok(all)
    }

    pub async fn find(&self, subscriber: &Subscriber, id: Uuid) -> Result<Subscription, PushError> {
        let found = self.list(subscriber).await?.into_iter().find(|(other, _)| *other == id);
        found.map(|(_, subscription)| subscription).ok_or(PushError::NotFound)
    }

    /// Stores a new subscription, and returns its id and expiry time. Its watcher sends the
    /// verification code.
    pub async fn create(
        &self,
        subscriber: &Subscriber,
        device_client_id: String,
        endpoint: Endpoint,
        options: SubscriptionOptions,
    ) -> Result<(Uuid, Timestamp), PushError> {
        if !self.is_enabled() {
            return Err(PushError::Disabled);
        }
        if self.valid_subscriptions(subscriber.identity.account.id).await?.len() >= MAX_PER_USER {
            return Err(PushError::TooMany);
        }
        if !(1..=MAX_NAME_LEN).contains(&device_client_id.len()) {
            return Err(PushError::Invalid("deviceClientId", "the id must have 1 to 255 bytes"));
        }
        endpoint.validate()?;
        self.check_mail_accounts(subscriber, &BTreeSet::new(), &options.mail_accounts)?;
        let json = serde_json::to_vec(&endpoint).unwrap_or_default();
        let subscription = Subscription {
            device_client_id,
            options: self.check_options(options, &endpoint)?,
            verification_code: format!("{:032x}", self.calendar.env.random.u128()),
            is_verified: false,
            login: StoredLogin::new(&subscriber.identity, subscriber.address),
            session: subscriber.session.map(|session| session.to_string()),
            created: self.now(),
            endpoint: STANDARD.encode(self.auth.seal(SEAL_CONTEXT, &json)),
        };
        self.ensure_key().await?;
        let id = new_id();
        self.write((subscriber.identity.account.id.0, id), Some(&subscription)).await?;
        Ok((id, subscription.options.expires))
    }

    /// Replaces the options, verifies the code if one is given, and binds the subscription to the
    /// subscriber's current login. Returns the expiry time.
    pub async fn update(
        &self,
        subscriber: &Subscriber,
        id: Uuid,
        options: SubscriptionOptions,
        code: Option<String>,
    ) -> Result<Timestamp, PushError> {
        let old = self.find(subscriber, id).await?;
        if code.as_ref().is_some_and(|code| *code != old.verification_code) {
            return Err(PushError::Invalid("verificationCode", "the verification code is wrong"));
        }
        self.check_mail_accounts(subscriber, &old.options.mail_accounts, &options.mail_accounts)?;
        let endpoint = self.endpoint(&old).ok_or(PushError::NotFound)?;
        let new = Subscription {
            options: self.check_options(options, &endpoint)?,
            is_verified: old.is_verified || code.is_some(),
            login: StoredLogin::new(&subscriber.identity, subscriber.address),
            session: subscriber.session.map(|session| session.to_string()),
            ..old.clone()
        };
        if new != old {
            self.write((subscriber.identity.account.id.0, id), Some(&new)).await?;
        }
        Ok(new.options.expires)
    }

    pub async fn destroy(&self, subscriber: &Subscriber, id: Uuid) -> Result<(), PushError> {
        self.find(subscriber, id).await?;
        Ok(self.write((subscriber.identity.account.id.0, id), None).await?)
    }

    /// Returns the subscriber's identity, or `None` if the subscription or its login has ended.
    pub(crate) fn identity(&self, subscription: &Subscription) -> Option<Identity> {
        let identity = self.auth.validate_stored_login(&subscription.login, Service::Jmap);
        let has_ended =
            |id: &String| self.directory.ephemeral(ENDED_SESSIONS, id.as_bytes()).is_some();
        let is_signed_out = subscription.session.as_ref().is_some_and(has_ended);
        identity.filter(|_| self.now() < subscription.ends_at() && !is_signed_out)
    }

    pub(crate) fn endpoint(&self, subscription: &Subscription) -> Option<Endpoint> {
        let sealed = STANDARD.decode(&subscription.endpoint).ok()?;
        serde_json::from_slice(&self.auth.unseal(SEAL_CONTEXT, &sealed)?).ok()
    }

    pub(crate) async fn write(
        &self,
        key: SubscriptionKey,
        subscription: Option<&Subscription>,
    ) -> CallResult<()> {
        let change = Change::put_or_remove::<Subscription>(key, subscription);
        let owner = AccountId(key.0);
        self.documents(owner).change(Actor::Account(owner), change).await
    }

    pub(crate) fn documents(&self, owner: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.directory, &self.calendar.stores, owner)
    }

    async fn valid_subscriptions(
        &self,
        account: AccountId,
    ) -> CallResult<Vec<(Uuid, Subscription)>> {
        let stored = self.documents(account).load(Subscription::SPACE).await?;
        let all = stored.get_all::<Subscription>().into_iter();
        let valid = all.filter(|(_, subscription)| self.identity(subscription).is_some());
        Ok(valid.map(|((_, id), subscription)| (id, subscription)).collect())
    }

    /// Checks only the added mailboxes, so that a withdrawn share does not prevent a renewal.
    fn check_mail_accounts(
        &self,
        subscriber: &Subscriber,
        old: &BTreeSet<AccountId>,
        new: &BTreeSet<AccountId>,
    ) -> Result<(), PushError> {
        let user = subscriber.identity.account.id;
        let is_available = |owner: &AccountId| {
            MailboxView::shared(&self.directory, user, *owner).is_some_and(|view| view.has_inbox())
        };
        let invalid = |reason| Err(PushError::Invalid("mailAccountIds", reason));
        if !new.difference(old).all(is_available) {
            return invalid("each account must be a mailbox that is shared with you");
        }
        Ok(())
    }

    fn check_options(
        &self,
        mut options: SubscriptionOptions,
        endpoint: &Endpoint,
    ) -> Result<SubscriptionOptions, PushError> {
        let types = options.types.as_deref().unwrap_or_default();
        if types.len() > MAX_TYPES || types.iter().any(|name| name.len() > MAX_NAME_LEN) {
            return Err(PushError::Invalid("types", "at most 64 types of 255 bytes are allowed"));
        }
        if options.expires <= self.now() {
            return Err(PushError::Invalid("expires", "the expiry time must be in the future"));
        }
        if options.include_details && endpoint.keys.is_none() {
            return Err(PushError::Invalid("includeDetails", "details require encryption keys"));
        }
        let zones = &self.calendar.zones;
        if options.time_zone.as_deref().is_some_and(|name| zones.by_name(name).is_none()) {
            return Err(PushError::Invalid("timeZone", "the time zone is unknown"));
        }
        let latest = Timestamp((self.now().seconds() + MAX_LIFETIME_SECONDS) * 1000);
        options.expires = options.expires.min(latest);
        Ok(options)
    }
}

/// Removes the subscriptions of a web session that the user or an administrator has ended. If the
/// mailbox is unreachable, the directory records that they are invalid. A failure of that too is only
/// logged, because it must not prevent the sign-out.
pub async fn remove_session_subscriptions(
    directory: &Directory,
    stores: &Stores,
    account: AccountId,
    session: WebSessionId,
) {
    let stores = stores.with_timeout(SIGN_OUT_TIMEOUT);
    let documents = MailboxDocuments::new(directory, &stores, account);
    let session = session.to_string();
    let remove = async {
        let stored = documents.load(Subscription::SPACE).await?;
        for (key, subscription) in stored.get_all::<Subscription>() {
            if subscription.session.as_ref() == Some(&session) {
                let change = Change::remove::<Subscription>(key);
                documents.change(Actor::Account(account), change).await?;
            }
        }
        CallResult::Ok(())
    };
    if remove.await.is_ok() {
        return;
    }
    let ended = Change::PutEphemeral {
        space: ENDED_SESSIONS.to_owned(),
        key: session.into_bytes(),
        value: Some(Vec::new()),
        expires: directory
            .environment()
            .clock
            .now()
            .after(Duration::from_secs(MAX_LIFETIME_SECONDS)),
        only_new: false,
    };
    if let Err(error) = directory.change(Actor::Account(account), ended).await {
        tracing::warn!(target: "warning", account = %account.0, %error,
            "cannot remove the push subscription of a web session that has ended");
    }
}
