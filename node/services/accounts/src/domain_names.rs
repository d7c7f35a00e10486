//! Finds what still uses a name of a domain, so that it is not removed unnoticed.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountKind, AccountOrigin, AccountRule, Directory,
    DocumentKey, DocumentSpace, Domain, FormerDomainName, RuleDomain, RuleTemplate, key, name,
};

use crate::{AccountError, AdminContext, Conflict, account, forwards::Scripts};

/// The number of accounts that are named for each kind of use.
const MAX_EXAMPLES: usize = 3;

/// The documents that store addresses as text, each with the phrase that precedes its owner.
/// Legal holds and archive rules are absent, because they keep matching after a removal.
const DOCUMENTS: [(DocumentSpace, &str); 9] = [
    (DocumentSpace::Forwarding, "the forwarding of"),
    (DocumentSpace::LeaverPolicy, "the forward after offboarding of"),
    (DocumentSpace::MailingList, "the mailing list options of"),
    (DocumentSpace::ListMember, "a member of the mailing list"),
    (DocumentSpace::SieveScript, "a Sieve script of"),
    (DocumentSpace::MailRules, "the mail flow rules of"),
    (DocumentSpace::AlertChannel, "an alert channel of"),
    (DocumentSpace::CollectionAccount, "a collection account of"),
    (DocumentSpace::Journaling, "the journal address of"),
];
/// The owner of what belongs to no account or domain.
const CLUSTER: &str = "the cluster";

/// Fails if the update removes a domain alias that is in use.
pub async fn check_update(
    context: &AdminContext,
    before: &Domain,
    after: &Domain,
) -> Result<(), AccountError> {
    let kept: Vec<_> = names(after).filter_map(|one| name::domain(one)).collect();
    let remedy = format!(
        "Confirm the removal (posthouse domain remove-alias --force). Stored addresses then change \
         to {}, and mail to the removed name is rejected.",
        after.name
    );
    let lost = before.aliases.iter().filter(|one| !kept.contains(one)).collect();
    check(context, before, lost, remedy).await
}

/// Fails if other domains still refer to a domain. The directory itself refuses to remove one that
/// has accounts.
pub async fn check_removal(context: &AdminContext, domain: &Domain) -> Result<(), AccountError> {
    if count(&context.directory, domain, None) > 0 {
        return Ok(());
    }
    let remedy = "Change these addresses and rules, or confirm the removal (--force).";
    check(context, domain, names(domain).collect(), remedy.to_owned()).await
}

fn names(domain: &Domain) -> impl Iterator<Item = &String> {
    std::iter::once(&domain.name).chain(&domain.aliases)
}

fn count(directory: &Directory, domain: &Domain, kind: Option<&'static str>) -> usize {
    let domain = Some(domain.id);
    directory.list(&AccountFilter { domain, kind, limit: 1, ..AccountFilter::default() }).1
}

async fn check(
    context: &AdminContext,
    domain: &Domain,
    hosts: Vec<&String>,
    remedy: String,
) -> Result<(), AccountError> {
    if hosts.is_empty() {
        return Ok(());
    }
    let users: Vec<_> = context.directory.users().map(|user| user.id).collect();
    let scripts = Scripts::of(context, &users).await;
    let describe = |host: &String| {
        let uses = uses(&context.directory, &scripts, domain, host);
        (!uses.is_empty()).then(|| format!("{host} is still in use: {}", uses.join("; ")))
    };
    let mut found: Vec<_> = hosts.into_iter().filter_map(describe).collect();
    if scripts.incomplete {
        found.push("the rules of some users were not checked: a store did not respond".to_owned());
    }
    match found.is_empty() {
        true => Ok(()),
        false => Err(AccountError::conflict(Conflict::DomainNameInUse, found.join(". "), remedy)),
    }
}

/// Returns one phrase for each kind of use.
fn uses(directory: &Directory, scripts: &Scripts, domain: &Domain, host: &str) -> Vec<String> {
    let mut users = BTreeMap::<&str, BTreeSet<String>>::new();
    for account in directory.list_all(&AccountFilter::default()) {
        for kind in uses_by(directory, &account, host) {
            users.entry(kind).or_default().insert(account::qualified_name(directory, &account));
        }
    }
    for (space, kind) in DOCUMENTS {
        for (key, text) in directory.documents(space, &[]) {
            if has_address_in(&text, host) {
                users.entry(kind).or_default().insert(owner_name(directory, &key));
            }
        }
    }
    for (owner, rules) in &scripts.by_owner {
        if rules.stored().iter().any(|script| has_address_in(&script.text, host)) {
            users.entry("the rules of").or_default().insert(owner_name(directory, &owner.encode()));
        }
    }
    if has_address_in(&directory.text(key::ATTACHMENTS_EXEMPT), host) {
        users.entry("the attachment exemptions of").or_default().insert(CLUSTER.to_owned());
    }
    for source in directory.sources() {
        let rules = directory.site_rules(source.id);
        if rules.stored().rules.iter().any(|rule| is_used_by(directory, rule, domain, host)) {
            users.entry("the account rules of").or_default().insert(source.name.clone());
        }
    }
    let describe = |(kind, names): (&str, BTreeSet<String>)| {
        let examples: Vec<_> = names.iter().take(MAX_EXAMPLES).map(String::as_str).collect();
        match names.len() - examples.len() {
            0 => format!("{kind} {}", examples.join(", ")),
            more => format!("{kind} {} and {more} more", examples.join(", ")),
        }
    };
    let mut uses: Vec<_> = users.into_iter().map(describe).collect();
    let former = directory.get::<FormerDomainName>(host.to_owned()).ok().flatten();
    if former.is_some_and(|one| one.allows_login) && count(directory, domain, Some("user")) > 0 {
        uses.push("it is a former name, with which users can still sign in".to_owned());
    }
    uses
}

/// Searches the whole text, so that conditions, scripts and fields of any type are covered.
fn has_address_in(text: &str, host: &str) -> bool {
    let ends_host = |c: char| !c.is_alphanumeric() && c != '-' && c != '.';
    let mut hosts = text.split('@').skip(1).filter_map(|rest| rest.split(ends_host).next());
    hosts.any(|one| name::domain(one.trim_end_matches('.')).as_deref() == Some(host))
}

/// Names the account or domain with whose id the key of a document starts.
fn owner_name(directory: &Directory, key: &[u8]) -> String {
    let id = key.get(..size_of::<AccountId>()).and_then(AccountId::decode);
    let Some(id) = id else { return CLUSTER.to_owned() };
    if let Some(owner) = directory.account(id) {
        return account::qualified_name(directory, &owner);
    }
    let domain = directory.domains().into_iter().find(|domain| domain.id.0 == id.0);
    domain.map_or_else(|| CLUSTER.to_owned(), |domain| format!("the domain {}", domain.name))
}

/// A rule refers to a domain by its id, so only its template can depend on a domain alias.
fn is_used_by(directory: &Directory, rule: &AccountRule, domain: &Domain, host: &str) -> bool {
    let names_domain = rule.domain == Some(RuleDomain::Fixed(domain.id))
        || rule.addresses.iter().any(|pattern| pattern.domain == Some(domain.id));
    let is_there = |pattern: &String| {
        let own = pattern.trim().rsplit_once('@').and_then(|(_, own)| name::domain(own));
        own.as_deref() == Some(host)
    };
    let template = rule.template.and_then(|id| directory.get::<RuleTemplate>(id).ok().flatten());
    (names_domain && host == domain.name)
        || template.is_some_and(|template| template.addresses.iter().any(is_there))
}

fn uses_by(directory: &Directory, account: &Account, host: &str) -> Vec<&'static str> {
    let is_there = |address: &String| name::split(address).is_some_and(|(_, one)| one == host);
    let mut uses = Vec::new();
    if account.addresses.iter().any(is_there) {
        let is_mapped = account.origin != AccountOrigin::Local;
        uses.push(if directory.address_of(account).as_ref().is_some_and(is_there) {
            "the primary address of"
        } else if is_mapped && directory.entry_addresses(account).iter().any(is_there) {
            "an address in the directory entry of"
        } else {
            "an additional address of"
        });
    }
    if let AccountKind::Alias(alias) = &account.kind
        && alias.targets.iter().any(is_there)
    {
        uses.push("a target of the alias");
    }
    uses
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{Change, LeaverMail, LeaverPolicy, ListMember, MemberStatus};
    use posthouse_testkit::TestNode;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn only_the_whole_host_of_an_address_matches() {
        for (text, expected) in [
            (r#"{"to":"a@old.test"}"#, true),
            ("a@new.test, B@OLD.test.", true),
            (r#"redirect \"a@old.test\";"#, true),
            ("a@sub.old.test", false),
            ("a@old.test.example", false),
            ("old.test", false),
        ] {
            assert_eq!(has_address_in(text, "old.test"), expected, "{text}");
        }
    }

    #[tokio::test]
    async fn stored_addresses_are_uses_of_their_host() {
        let node = TestNode::builder().users(&["anna"]).start().await;
        let directory = &node.directory;
        let domain = directory.domain_by_name("example.test").unwrap();
        let anna = AccountId(node.mailbox("anna").0);
        let mail = |to: &str| LeaverMail::Forward { to: to.to_owned(), copy: false };
        let policy = LeaverPolicy { mail: mail("x@b.test"), outside: false };
        let address = "x@c.test".to_owned();
        let member = ListMember { address, name: String::new(), status: MemberStatus::Subscribed };
        let rules = Change::PutDocument {
            space: DocumentSpace::MailRules,
            key: Uuid::nil().encode(),
            value: Some(r#"[{"name":"Copy","decision":"copy","address":"x@d.test"}]"#.to_owned()),
        };
        let journal = Change::PutDocument {
            space: DocumentSpace::Journaling,
            key: Uuid::nil().encode(),
            value: Some(r#"{"address":"x@e.test"}"#.to_owned()),
        };
        let scripts = Scripts::default();
        for (host, change, expected) in [
            ("a.test", Change::put(anna, &mail("x@a.test")), "offboarding of anna@example.test"),
            ("b.test", Change::put(domain.id, &policy), "offboarding of the domain example.test"),
            ("c.test", Change::put(ListMember::key(anna, "x@c.test"), &member), "list anna@"),
            ("d.test", rules, "the mail flow rules of the cluster"),
            ("e.test", journal, "the journal address of the cluster"),
        ] {
            assert!(uses(directory, &scripts, &domain, host).is_empty(), "{host}");
            node.change(change).await;
            let found = uses(directory, &scripts, &domain, host).join("; ");
            assert!(found.contains(expected), "{host}: {found}");
        }
    }
}
