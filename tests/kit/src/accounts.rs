//! Creates domains and accounts, changes settings, and signs users in.

use std::net::Ipv4Addr;

use futures_util::future::BoxFuture;
use posthouse_auth::{Identity, LoginOrigin, Service};
use posthouse_cluster::LEVEL;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountState, Actor, Change, Domain, DomainId, SettingChange,
    User, new_id,
};
use posthouse_store::MailboxId;

use crate::{PASSWORD, TestNode};

/// Returns the actor under which tests change the directory.
pub fn actor() -> Actor {
    Actor::System("test".into())
}

/// Returns an enabled account that receives mail under `name`. Its display name is `name` in upper
/// case, so that a test can tell the two apart.
pub fn account(domain: DomainId, name: &str, kind: AccountKind) -> Account {
    let is_name_an_address = matches!(kind, AccountKind::User(_) | AccountKind::Alias(_));
    Account {
        display_name: name.to_uppercase(),
        addresses: if is_name_an_address { Vec::new() } else { vec![name.into()] },
        ..Account::new(AccountId(new_id()), domain, name, kind)
    }
}

impl TestNode {
    /// Applies a change that must be accepted. The documents of a mailbox go to its store.
    pub fn change(&self, change: Change) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            match self.mailbox_of(&change) {
                Some(owner) => self.change_documents(owner, change).await,
                None => self.directory.change(actor(), change).await.unwrap(),
            }
        })
    }

    /// Ends the effect of [`crate::NodeBuilder::previous_data`].
    pub fn raise_level(&self) -> BoxFuture<'_, ()> {
        self.change(Change::SetLevel(LEVEL))
    }

    /// Changes a setting.
    pub fn set(&self, name: &str, value: &str) -> BoxFuture<'_, ()> {
        self.change(Change::Set(SettingChange { name: name.into(), value: Some(value.into()) }))
    }

    /// Creates or replaces a domain.
    pub fn put_domain(&self, id: DomainId, name: &str, aliases: &[&str]) -> BoxFuture<'_, ()> {
        self.change(Change::PutDomain(Domain {
            id,
            name: name.into(),
            aliases: aliases.iter().map(ToString::to_string).collect(),
            primary: id == self.domain,
            description: String::new(),
        }))
    }

    /// Creates or replaces an account, without creating its mailbox.
    pub fn put_account(&self, account: Account) -> BoxFuture<'_, AccountId> {
        Box::pin(async move {
            let id = account.id;
            self.change(Change::PutAccount(Box::new(account))).await;
            id
        })
    }

    /// Creates an [`account`] in the primary domain, without a mailbox.
    pub fn add_account(
        &self,
        name: &str,
        kind: AccountKind,
        state: AccountState,
    ) -> BoxFuture<'_, AccountId> {
        self.put_account(Account { state, ..account(self.domain, name, kind) })
    }

    /// Returns the account kind for `user` with the password [`PASSWORD`].
    pub fn with_password(&self, user: User) -> BoxFuture<'_, AccountKind> {
        Box::pin(async move {
            let verifier = self.verifier.get_or_init(|| self.auth.hash_password(PASSWORD)).await;
            AccountKind::User(User { password: Some(verifier.clone()), ..user })
        })
    }

    /// Creates a user with a mailbox and the password [`PASSWORD`].
    pub fn add_user<'a>(&'a self, name: &'a str, user: User) -> BoxFuture<'a, AccountId> {
        Box::pin(async move {
            let quota_bytes = user.quota_bytes;
            let kind = self.with_password(user).await;
            let id = self.add_account(name, kind, AccountState::Enabled).await;
            self.create_mailbox(id, quota_bytes).await;
            id
        })
    }

    /// Creates a user whose display name is `name`, and leaves it to the first login or delivery to
    /// create the mailbox.
    pub fn add_user_without_mailbox<'a>(
        &'a self,
        name: &'a str,
        user: User,
    ) -> BoxFuture<'a, AccountId> {
        Box::pin(async move {
            let account = account(self.domain, name, self.with_password(user).await);
            self.put_account(Account { display_name: name.into(), ..account }).await
        })
    }

    /// Disables the owner of a mailbox.
    pub fn disable(&self, mailbox: MailboxId) -> BoxFuture<'_, ()> {
        let state = AccountState::Disabled("left the company".into());
        self.change(Change::SetState { account: AccountId(mailbox.0), state })
    }

    /// Authenticates a user as a client that has connected over TLS from the loopback address.
    pub fn sign_in<'a>(&'a self, name: &'a str, service: Service) -> BoxFuture<'a, Identity> {
        Box::pin(async move {
            let mut origin = LoginOrigin::new(service, Ipv4Addr::LOCALHOST.into());
            origin.tls = true;
            self.auth.verify_password(name, PASSWORD, &origin).await.unwrap()
        })
    }
}
