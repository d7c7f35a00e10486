//! Determines what the directory knows about the author of a message.

use posthouse_directory::{AccountId, PersonQuery};
use posthouse_filter::{bayes_training, spam_score::ScoreInputs};
use posthouse_mime::{Header, MailAddress, decode_words};

use crate::inbound::Mta;

/// Display names that match more entries than this are not looked up.
const MAX_QUERY_COST: usize = 2_000;
/// Shorter display names are too common to indicate impersonation.
const MIN_NAME_LEN: usize = 5;
/// Maximum number of `Reply-To` addresses that are looked up.
const MAX_REPLY_TO: usize = 4;

/// Formats an address as `local@domain` in lower case.
pub(in crate::inbound) fn format_address(address: &MailAddress) -> Option<String> {
    Some(format!("{}@{}", address.mailbox.as_deref()?, address.host.as_deref()?).to_lowercase())
}

/// Returns whether an address is in `domain` or one of its subdomains.
pub(super) fn is_in_domain(address: &str, domain: &str) -> bool {
    let host = address.rsplit_once('@').map_or(address, |(_, host)| host).to_lowercase();
    let rest = host.strip_suffix(&domain.to_lowercase()).map(str::to_owned);
    rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

impl Mta {
    pub(super) fn sender_reputation(
        &self,
        header: &Header<'_>,
        from: &[MailAddress],
    ) -> ScoreInputs {
        let is_local = |one: &MailAddress| {
            let host = one.host.as_deref().map(|host| host.trim_end_matches('.'));
            host.is_some_and(|host| self.directory.domain_by_name(host).is_some())
        };
        let first = from.first();
        let address = first.and_then(format_address).unwrap_or_default();
        let is_external = first.is_some_and(|one| !is_local(one));
        let namesake = first.filter(|_| is_external).and_then(|one| self.namesake(one, &address));
        ScoreInputs {
            is_known_correspondent: is_external
                && (bayes_training::is_known_correspondent(&self.directory, &address)
                    || self.is_contact(&address)),
            impersonates_colleague: namesake.is_some(),
            replies_to_colleague: namesake.is_some_and(|user| self.replies_go_to(user, header)),
            has_local_from: from.iter().any(is_local),
            ..ScoreInputs::default()
        }
    }

    fn is_contact(&self, address: &str) -> bool {
        let query = PersonQuery { addresses: vec![address.to_owned()], ..PersonQuery::default() };
        let mut found = false;
        self.directory.search_people(&query, &mut |_, _| {
            found = true;
            false
        });
        found
    }

    /// Returns whether the message has `Reply-To` addresses and all of them belong to `user`.
    fn replies_go_to(&self, user: AccountId, header: &Header<'_>) -> bool {
        let reply_to: Vec<_> = header.addresses("Reply-To").take(MAX_REPLY_TO + 1).collect();
        let is_own = |address: String| {
            self.directory.is_address_of(user, &address)
                || self.directory.may_send_as(user, &address)
        };
        (1..=MAX_REPLY_TO).contains(&reply_to.len())
            && reply_to.iter().all(|one| format_address(one).is_some_and(is_own))
    }

    /// Returns the person in the directory who has the sender's display name, unless the sender's
    /// address is a known one.
    fn namesake(&self, from: &MailAddress, address: &str) -> Option<AccountId> {
        let name = decode_words(from.name.as_deref().unwrap_or_default()).trim().to_lowercase();
        if name.chars().count() < MIN_NAME_LEN || !name.contains(' ') || self.is_contact(address) {
            return None;
        }
        let query = PersonQuery { contains_any: vec![name.clone()], ..PersonQuery::default() };
        if self.directory.search_cost(&query) > MAX_QUERY_COST {
            return None;
        }
        let mut found = None;
        self.directory.search_people(&query, &mut |_, account| {
            found = (account.display_name.to_lowercase() == name).then_some(account.id);
            found.is_none()
        });
        found
    }
}
