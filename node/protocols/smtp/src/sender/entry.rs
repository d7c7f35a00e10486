//! Groups the recipients of a spool entry by destination and dispatches them to local or remote
//! delivery.

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::join_all;
use parking_lot::Mutex;
use posthouse_cluster::GroupId;
use posthouse_directory::{Account, Target};
use posthouse_store::{RelayRecipient, SpoolEntry, SpoolRecipient};

use super::{
    SenderContext,
    outcome::{Failure, Outcome},
    sorting::srs_key,
    transaction::Job,
    work::Work,
};
use crate::{
    codec::Address,
    message::srs,
    serve::{MAILBOX, is_local},
};

/// Recipients of one entry that are delivered together.
enum Group<'a> {
    Here(Vec<&'a SpoolRecipient>),
    Domain(String, Vec<&'a SpoolRecipient>),
    Malformed(&'a SpoolRecipient),
}

/// Attempts delivery to all recipients of an entry and records each result as soon as it is known.
pub(super) async fn process(context: &SenderContext, store: GroupId, entry: SpoolEntry) {
    let work = Work::new(context, store, &entry);
    let groups = groups(context, &entry).into_iter().map(|group| run(&work, group));
    tokio::select! {
        _ = join_all(groups) => {}
        () = work.keep() => {}
    }
    work.leave().await;
}

fn groups<'a>(context: &SenderContext, entry: &'a SpoolEntry) -> Vec<Group<'a>> {
    let mut domains: BTreeMap<String, Vec<&SpoolRecipient>> = BTreeMap::new();
    let (mut groups, mut here) = (Vec::new(), Vec::new());
    for state in &entry.recipients {
        match Address::parse(&state.recipient.address) {
            Some(path) if is_local(&context.directory, path.address.domain()) => {
                match context.is_elsewhere(&state.recipient) {
                    true => {
                        let domain = path.address.domain().to_owned();
                        domains.entry(domain).or_default().push(state);
                    }
                    false => here.push(state),
                }
            }
            Some(path) => domains.entry(path.address.domain().to_owned()).or_default().push(state),
            None => groups.push(Group::Malformed(state)),
        }
    }
    if !here.is_empty() {
        groups.push(Group::Here(here));
    }
    groups.extend(domains.into_iter().map(|(domain, states)| Group::Domain(domain, states)));
    groups
}

async fn run(work: &Work<'_>, group: Group<'_>) {
    match group {
        Group::Here(states) => {
            let context = work.context;
            let room = context.room(work.entry.size).await;
            let results = match work.message().await {
                Ok(message) => context.deliver_here(work.store, work.entry, states, &message).await,
                Err(unread) => {
                    let outcome = Outcome::from(unread);
                    states.into_iter().map(|state| (state, outcome.clone())).collect()
                }
            };
            drop(room);
            work.settle(&results).await;
        }
        Group::Malformed(state) => {
            let failure = Failure::own("5.1.3", "the address is malformed");
            work.settle(&vec![(state, Outcome::Failed(failure))]).await;
        }
        Group::Domain(domain, states) => {
            let place = Mutex::default();
            let sender = work.context.sender_for(&work.entry.envelope.sender).await;
            let job = Job { work, domain: &domain, states: &states, sender, place };
            work.context.attempt(&job).await;
        }
    }
}

const DAY: u64 = 24 * 3_600_000;

impl SenderContext {
    /// Returns whether a recipient in a local domain is hosted on the other server of a split
    /// domain.
    fn is_elsewhere(&self, recipient: &RelayRecipient) -> bool {
        let host = recipient.address.rsplit_once('@').map(|(_, host)| host);
        let domain = host.and_then(|host| self.directory.domain_named(host));
        recipient.notify & MAILBOX == 0
            && domain.is_some_and(|domain| self.directory.elsewhere(domain.id).is_some())
            && {
                let found = self.directory.resolve(&recipient.address);
                (found.targets.is_empty() && !found.left && found.limit.is_none())
                    || self.is_not_switched(&recipient.address)
            }
    }

    /// Returns whether `address` is exactly the one that [`Self::redirect_if_unmigrated`] returns.
    /// Such an address is not resolved again, because its aliases have already been expanded.
    fn is_not_switched(&self, address: &str) -> bool {
        let there = |user: Arc<Account>| self.directory.not_switched(user.id);
        self.directory.holder_of(address).and_then(there).is_some_and(|there| there == address)
    }

    /// Replaces the mailbox of a user who has not been cut over yet with the user's address on the
    /// old server.
    pub(super) fn or_there(&self, target: Target) -> Target {
        match target {
            Target::Mailbox(user) => {
                self.directory.not_switched(user).map_or(target, Target::Remote)
            }
            remote => remote,
        }
    }

    /// Returns the envelope sender for the next hop. An external sender is rewritten with SRS,
    /// because the next hop checks SPF for the sender's domain.
    async fn sender_for(&self, sender: &str) -> String {
        let host = sender.rsplit_once('@').map_or("", |(_, host)| host);
        if host.is_empty() || is_local(&self.directory, host) {
            return sender.to_owned();
        }
        let key = self.auth.as_ref().and_then(srs_key);
        let wrapped = key.and_then(|key| {
            let day = self.env.clock.now().0 / DAY;
            srs::wrap(&key, day, sender, &self.directory.cluster_name())
        });
        wrapped.unwrap_or_else(|| sender.to_owned())
    }
}
