//! Routes mail for leavers, which is kept, forwarded or rejected, and for users whose source
//! forwards their mail.
//!
//! A forward is expanded like an alias, so it can lead to another leaver. If a forward loops or
//! yields no target, the forwarding user's mailbox keeps the mail. Mail is therefore never lost and
//! never loops.

use posthouse_cluster::Timestamp;
use uuid::Uuid;

use super::{Walk, Way};
use crate::{
    AccountId, AccountView, DomainId, Forward, ForwardTo, LeaverMail, LeaverPolicy, Resolution,
    Space, Target, Waiting,
    claim::{DomainNames, Place, place},
    index::Index,
    name,
};

/// The maximum number of consecutive forwards.
const MAX_FORWARDS: usize = 8;

impl Index {
    /// Returns the leaver policy of a domain.
    pub(crate) fn leaver_policy(&self, domain: DomainId) -> LeaverPolicy {
        let text = self.document(Space::LeaverPolicy, domain.0.as_bytes());
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Returns whether mail already accepted for a mailbox stays there even though new mail for its
    /// owner would be redirected.
    pub(crate) fn is_settled(&self, account: AccountId, now: Timestamp) -> bool {
        let forwards = self.said(account).is_some_and(|said| said.forward.is_some());
        forwards || self.view(account).is_some_and(|account| account.has_left(now))
    }

    /// Returns the user's override of the domain's leaver policy.
    pub(crate) fn leaver_mail(&self, account: AccountId) -> Option<LeaverMail> {
        let text = self.document(Space::LeaverPolicy, account.0.as_bytes());
        text.and_then(|text| serde_json::from_str(&text).ok())
    }

    /// Resolves mail that was accepted for the mailbox of the user with this address. Aliases were
    /// expanded on acceptance, and the leaver policy was applied too if `policy_applied` is set.
    /// There are no targets if the user has been removed.
    pub(crate) fn resolve_user(
        &self,
        address: &str,
        Waiting { settled, named }: Waiting,
        now: Timestamp,
    ) -> Resolution {
        let mut walk = Walk::new(self, now);
        let found = name::split(address).and_then(|(local, host)| {
            let domain = self.domain_named(&host)?;
            match named {
                true => {
                    let id = AccountId(Uuid::try_parse(&local).ok()?);
                    self.view(id).filter(|account| account.user().is_some())
                }
                false => self.user_at(domain, &local),
            }
        });
        walk.out.local_domain = true;
        match found {
            Some(account) if settled => _ = walk.add(Target::Mailbox(account.id)),
            Some(account) => _ = walk.user(&account),
            None => {}
        }
        walk.out
    }
}

impl Walk<'_> {
    /// Routes mail for a user. Returns false once the target limit is exceeded.
    pub(super) fn user(&mut self, account: &AccountView<'_>) -> bool {
        let index = self.index;
        let there = index.said(account.id).and_then(|said| said.forward.as_ref());
        if !account.has_left(self.now) {
            return match there {
                Some(forward) if !self.plain => self.forward(account, "forwarded", forward, true),
                _ => self.add(Target::Mailbox(account.id)),
            };
        }
        let policy = index.leaver_policy(account.domain);
        let mail = match (index.leaver_mail(account.id), there) {
            // The source's forward applies to a leaver unless the domain's policy specifies another
            // action.
            (None, Some(forward)) if policy.mail == LeaverMail::Keep => {
                return self.forward(account, "has left", forward, policy.outside);
            }
            (own, _) => own.unwrap_or(policy.mail),
        };
        match mail {
            LeaverMail::Keep => self.add(Target::Mailbox(account.id)),
            LeaverMail::Reject => {
                self.tell(account.name, "has left, mail is refused".into());
                self.out.left = true;
                true
            }
            LeaverMail::Forward { to, copy } => {
                let forward = Forward { to: ForwardTo::Address(to), copy };
                self.forward(account, "has left", &forward, policy.outside)
            }
        }
    }

    fn forward(
        &mut self,
        account: &AccountView<'_>,
        why: &str,
        Forward { to, copy }: &Forward,
        outside: bool,
    ) -> bool {
        if self.followed.contains(&(self.way, account.id)) {
            self.arrived += 1;
            return true;
        }
        // The forwards form a loop.
        if !self.leavers.insert(account.id) {
            return true;
        }
        let index = self.index;
        let other = match to {
            ForwardTo::Account(id) => index.view(*id),
            ForwardTo::Address(_) => None,
        };
        let name = match (to, &other) {
            (ForwardTo::Address(address), _) => address,
            (_, Some(other)) => other.name,
            (_, None) => "nobody",
        };
        self.tell(account.name, format!("{why} → {name}"));
        let before = self.arrived;
        let way = Way { forwarded: true, inside: self.way.inside || !outside };
        let came = std::mem::replace(&mut self.way, way);
        self.forwards += 1;
        match (to, other) {
            _ if self.forwards > MAX_FORWARDS => {}
            (_, Some(other)) => self.deliver_to(other.name, &other, self.path.len()),
            (ForwardTo::Address(to), _) => match place(to, account.domain, index) {
                Some(Place::Ours(domain, local)) => self.visit(domain, local),
                Some(Place::Elsewhere(address)) => self.remote(address),
                None => {}
            },
            (ForwardTo::Account(_), None) => {}
        }
        self.forwards -= 1;
        self.way = came;
        self.leavers.remove(&account.id);
        self.followed.insert((self.way, account.id));
        let nowhere = self.arrived == before;
        if nowhere {
            self.tell(account.name, "the forward leads to nobody, the mailbox keeps it".into());
        }
        !(*copy || nowhere) || self.add(Target::Mailbox(account.id))
    }
}
