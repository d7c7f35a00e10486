//! Compares the server with the model.

use std::collections::BTreeSet;

use anyhow::Result;

use super::{Run, items, text};
use crate::{
    lifecycle::{
        Credentials,
        model::{Address, Model},
        script::Who,
    },
    load::message,
};

/// The beginning of the Message-IDs of the test's own messages.
const MARKER: &str = "lifecycle-";

/// A sign-in, and what it must show.
struct Attempt {
    who: Who,
    credentials: Credentials,
    /// `None` if it must be refused.
    markers: Option<Vec<String>>,
}

fn own_markers(mut ids: Vec<String>) -> Vec<String> {
    ids.retain(|id| id.starts_with(MARKER));
    ids.sort_unstable();
    ids
}

fn label(who: Who) -> String {
    format!("person {who}")
}

impl Run<'_> {
    pub(super) fn check(&mut self, before: &Model) -> Result<()> {
        self.round += 1;
        self.check_accounts()?;
        let addresses = self.model.seen.clone();
        let turn = self.round % addresses.len();
        for (position, address) in addresses.iter().enumerate() {
            self.check_resolution(address)?;
            let has_changed = self.model.recipients(address) != before.recipients(address);
            if (has_changed || position == turn) && !self.model.may_bounce(address) {
                self.send_marker(address)?;
            }
        }
        let attempts = self.attempts(before);
        self.check_attempts(&attempts)
    }

    /// Each person has exactly the original account, and it has no address of anybody else.
    fn check_accounts(&mut self) -> Result<()> {
        let users = self.users()?;
        for id in self.unknown_users()? {
            self.differences.push(format!("account: {} belongs to nobody", users[&id]["name"]));
        }
        for (who, account) in &self.accounts {
            let Some(user) = users.get(&account.id) else {
                self.differences.push(format!("account: that of person {who} is gone"));
                continue;
            };
            for address in items(&user["addresses"]) {
                let mut address = text(address)?;
                if !address.contains('@') {
                    address = format!("{address}@{}", text(&user["domain_name"])?);
                }
                if !self.model.parse(&address).is_some_and(|one| self.model.owns(*who, &one)) {
                    self.differences.push(format!("account: person {who} must not have {address}"));
                }
            }
        }
        Ok(())
    }

    /// Describes the targets of an address, as the address lookup reports them.
    pub(super) fn resolve(&self, address: &str) -> Result<BTreeSet<String>> {
        let resolution = self.get(&format!("resolve?address={address}"))?;
        let describe = |target: &serde_json::Value| {
            let owner = self.accounts.iter().find(|(_, account)| target["user"] == account.id);
            owner.map_or_else(|| target.to_string(), |(who, _)| label(*who))
        };
        Ok(items(&resolution["targets"]).iter().map(describe).collect())
    }

    /// Returns an address under all names that its domain has had.
    fn spellings(&self, address: &Address) -> Vec<String> {
        let hosts = self.model.domain_names(address.domain).into_iter();
        hosts.map(|host| format!("{}@{host}", address.local)).collect()
    }

    fn check_resolution(&mut self, address: &Address) -> Result<()> {
        let expected: BTreeSet<_> = self.model.recipients(address).into_iter().map(label).collect();
        for spelling in self.spellings(address) {
            let found = self.resolve(&spelling)?;
            let is_allowed = found.is_empty() && self.model.may_bounce(address);
            if found != expected && !is_allowed {
                let difference = format!("address: {spelling} reaches {found:?}, not {expected:?}");
                self.differences.push(difference);
            }
        }
        Ok(())
    }

    fn send_marker(&mut self, address: &Address) -> Result<()> {
        self.sent += 1;
        let spellings = self.spellings(address);
        let to = &spellings[self.round % spellings.len()];
        let marker = format!("{MARKER}{:04}-{to}", self.sent);
        let reply = self.installation.deliver(to, &message(&marker))?;
        let recipients = self.model.recipients(address);
        let expected = if recipients.is_empty() { "5" } else { "250" };
        if !reply.starts_with(expected) {
            self.differences.push(format!("delivery: to {to}: {reply}"));
        }
        for who in recipients {
            self.accounts.entry(who).and_modify(|account| account.markers.push(marker.clone()));
        }
        Ok(())
    }

    /// A person whose access has changed tries every login name, and the others one in turn.
    fn attempts(&self, before: &Model) -> Vec<Attempt> {
        let mut attempts = Vec::new();
        for (&who, account) in &self.accounts {
            let access = self.model.access(who);
            let has_changed = !before.people().contains(&who) || before.access(who) != access;
            let markers = access.is_admitted.then(|| account.markers.clone());
            let mut add = |login: &str, password: &str, markers: Option<Vec<String>>| {
                let credentials = Credentials { login: login.into(), password: password.into() };
                attempts.push(Attempt { who, credentials, markers });
            };
            let in_turn = &access.logins[self.round % access.logins.len()];
            for login in access.logins.iter().filter(|login| has_changed || *login == in_turn) {
                add(login, &access.password, markers.clone());
            }
            if let Some(password) = &account.app_password {
                add(in_turn, password, markers);
            }
            if let Some(former) = access.former.as_ref().filter(|_| has_changed) {
                add(&former.login, &former.password, None);
                add(in_turn, &former.password, None);
            }
        }
        attempts
    }

    /// Checks only that nobody who has left can sign in.
    pub(super) fn check_refusals(&mut self) -> Result<()> {
        let mut attempts = self.attempts(&self.model);
        attempts.retain(|attempt| attempt.markers.is_none());
        self.check_attempts(&attempts)
    }

    fn check_attempts(&mut self, attempts: &[Attempt]) -> Result<()> {
        let credentials: Vec<_> = attempts.iter().map(|one| one.credentials.clone()).collect();
        let inboxes = self.installation.inboxes(&credentials)?;
        for (Attempt { who, credentials, markers }, inbox) in attempts.iter().zip(inboxes) {
            let attempt =
                format!("person {who} as {} with {}", credentials.login, credentials.password);
            self.differences.extend(match (inbox.map(own_markers), markers) {
                (Ok(found), None) => Some(format!("admitted: {attempt} sees {found:?}")),
                (Ok(found), Some(expected)) if found != *expected => {
                    Some(format!("mail: {attempt} sees {found:?}, not {expected:?}"))
                }
                (Err(response), Some(_)) => Some(format!("refused: {attempt}: {response}")),
                _ => None,
            });
        }
        Ok(())
    }

    /// Until the administrator has decided, a new entry opens at most an empty mailbox.
    pub(super) fn check_has_no_mail(&mut self, who: Who) -> Result<()> {
        let access = self.model.access(who);
        let credentials =
            Credentials { login: access.logins[0].clone(), password: access.password };
        let found = self.installation.inboxes(&[credentials])?.into_iter().flatten().flatten();
        let found = own_markers(found.collect());
        if !found.is_empty() {
            self.differences
                .push(format!("inherited: the new entry of person {who} sees {found:?}"));
        }
        Ok(())
    }
}
