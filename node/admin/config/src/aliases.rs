//! Finds the targets of aliases that are nobody's address. They are not errors, because a server can
//! have such an alias, and its export must apply.

use std::collections::BTreeSet;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::{
    claims::{addresses, has_addresses},
    compare::Run,
    errors::{shown, suggestion},
    interface::get,
    model::Key,
    names::fold_address,
    plan::Plan,
    values::{items, text},
};

/// The number of targets about which the server is asked.
const MAX_LOOKUPS: usize = 100;

/// The names that every domain accepts.
const BUILT_IN: [&str; 3] = ["postmaster", "abuse", "security"];

impl Run<'_> {
    /// `known` has the addresses of the file's accounts.
    pub(crate) async fn check_alias_targets(&self, mut known: BTreeSet<String>, plan: &mut Plan) {
        let is_alias = |key: &&Key| self.state.model.of(key).kind.section == "aliases";
        let aliases: Vec<_> = plan.writes.iter().map(|step| &step.key).filter(is_alias).collect();
        if aliases.is_empty() || self.awaits_accounts {
            return;
        }
        for (key, object) in &self.state.objects {
            let subject = self.subject(key);
            if has_addresses(&subject) && !self.file.entries.contains_key(key) {
                known.extend(addresses(&subject, &object.fields.unpack()));
            }
        }
        known.extend(self.state.by_mail.keys().cloned());
        let closed = self.closed_domains(&known);
        let mut lookups = 0..MAX_LOOKUPS;
        for subject in aliases.into_iter().map(|key| self.subject(key)) {
            let own_domain = subject.key.name.rsplit('@').next().unwrap_or_default();
            let fields = subject.entry.fields.unpack();
            for target in items(&fields["targets"]).iter().map(|one| fold_address(text(one))) {
                let (local, domain) = target.rsplit_once('@').unwrap_or((&target, own_domain));
                let name = local.split('+').next().unwrap_or_default();
                let address = format!("{local}@{domain}");
                if !closed.contains(domain)
                    || BUILT_IN.contains(&name)
                    || known.contains(&address)
                    || known.contains(&format!("{name}@{domain}"))
                    || lookups.next().is_none()
                    || self.is_accepted(&address).await
                {
                    continue;
                }
                plan.warnings.add(|| {
                    let message = format!("no account has the address {}", shown(&address));
                    let remedy = suggestion(&address, known.iter().map(String::as_str));
                    subject.error("targets", message, remedy)
                });
            }
        }
    }

    /// Returns the local domains to which the file gives neither a pattern nor another server.
    fn closed_domains(&self, known: &BTreeSet<String>) -> BTreeSet<&str> {
        let in_section =
            |name: &'static str| move |key: &&Key| self.state.model.of(key).kind.section == name;
        let all = self.state.objects.keys().chain(self.file.entries.keys());
        let mut closed: BTreeSet<_> =
            all.filter(in_section("domains")).map(|key| key.name.as_str()).collect();
        let split = self.file.entries.keys().filter(in_section("domains.split_domain"));
        let patterns = known.iter().filter(|address| address.contains(['*', '?']));
        for name in split.map(|key| &key.name).chain(patterns) {
            closed.remove(name.rsplit('@').next().unwrap_or_default());
        }
        closed
    }

    /// Only the server knows the addresses that a directory supplies.
    async fn is_accepted(&self, address: &str) -> bool {
        let path = format!("/resolve?address={}", utf8_percent_encode(address, NON_ALPHANUMERIC));
        let Ok(response) = get(self.state.api, path).await else { return true };
        response.body["local_domain"] == true && response.body["accepted"] == true
    }
}
