//! Sender allow and block lists: global, per domain and per user.

use std::net::IpAddr;

use posthouse_directory::{
    Change, Directory, Document, DocumentSpace, UnreadableDocument, name, parse_networks,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Tells the user which entries a list accepts.
const ENTRY_HELP: &str = "Enter an address (anna@example.com), a domain (example.com, @example.com or \
    *@example.com), an IP address or network (192.0.2.0/24), or an existing network group (@name). \
    Other wildcards are not supported.";

/// An allow list and a block list. Entries are addresses, domains (including their subdomains),
/// networks and network groups (`@name`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct SenderList {
    /// Senders whose mail is always accepted, provided that it is authenticated as coming from
    /// them.
    pub allow: Vec<String>,
    /// Senders whose mail is never accepted.
    pub block: Vec<String>,
}

impl Document for SenderList {
    const SPACE: DocumentSpace = DocumentSpace::SenderList;
    type Key = Uuid;
}

/// The list on which a sender was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListMatch {
    /// The sender is on the allow list.
    Allowed,
    /// The sender is on the block list.
    Blocked,
}

/// The identities of a sender that list entries are matched against.
#[derive(Clone, Copy, Debug)]
pub struct SenderIdentity<'a> {
    /// The client's IP address.
    pub client: IpAddr,
    /// The envelope sender and the addresses in `From`.
    pub addresses: &'a [String],
    /// The domain from which the message is authenticated to come.
    pub authenticated_domain: Option<&'a str>,
}

impl SenderList {
    /// Maximum number of entries in each of the two lists.
    pub const MAX: usize = 2_000;

    /// Validates the entries and returns them in their stored form. `@name` is a network group if
    /// `is_group` accepts the name. Otherwise it is a domain, as is `*@name`.
    ///
    /// An entry that could never match a sender is an error. The error holds the field name of the
    /// list and a message that names the entry.
    pub fn normalize(
        self,
        is_group: impl Fn(&str) -> bool,
    ) -> Result<Self, (&'static str, String)> {
        let tidy = |field: &'static str, list: Vec<String>| {
            let mut entries = Vec::new();
            for entry in list.iter().map(|entry| entry.trim()).filter(|entry| !entry.is_empty()) {
                let stored = match entry.strip_prefix('@').is_some_and(&is_group) {
                    true => Some(entry),
                    false => valid_entry(entry),
                };
                let invalid = || (field, format!("{entry:?} is not a valid entry. {ENTRY_HELP}"));
                entries.push(stored.ok_or_else(invalid)?.to_lowercase());
            }
            entries.sort_unstable();
            entries.dedup();
            match entries.len() > Self::MAX {
                true => Err((field, format!("a list can have at most {} entries", Self::MAX))),
                false => Ok(entries),
            }
        };
        Ok(Self { allow: tidy("allow", self.allow)?, block: tidy("block", self.block)? })
    }

    /// Expands network groups to their networks.
    pub fn resolved(mut self, directory: &Directory) -> Result<Self, UnreadableDocument> {
        let entries = self.allow.iter_mut().chain(&mut self.block);
        for entry in entries.filter(|one| one.starts_with('@')) {
            *entry = directory.try_expand_network_groups(entry)?;
        }
        Ok(self)
    }

    /// Looks up a sender. A sender that is on both lists is allowed.
    pub fn check(&self, identity: &SenderIdentity<'_>) -> Option<ListMatch> {
        let addresses: Vec<String> = identity.addresses.iter().map(|one| comparable(one)).collect();
        let is_authenticated = |address: &&String| {
            let host = address.rsplit_once('@').map(|(_, host)| host);
            host.zip(identity.authenticated_domain)
                .is_some_and(|(host, domain)| is_within_domain(host, domain))
        };
        let authenticated: Vec<String> =
            addresses.iter().filter(is_authenticated).cloned().collect();
        let is_client = |entry: &str| {
            entry.contains(|c: char| c.is_ascii_digit() || c == ':')
                && parse_networks(entry)
                    .is_ok_and(|all| all.iter().any(|net| net.contains(&identity.client)))
        };
        let matches = |list: &[String], addresses: &[String]| {
            list.iter().any(|entry| {
                // Earlier releases stored `*@domain` as it was typed.
                let entry = comparable(entry.strip_prefix("*@").unwrap_or(entry));
                addresses.iter().any(|address| covers(&entry, address)) || is_client(&entry)
            })
        };
        if matches(&self.allow, &authenticated) {
            return Some(ListMatch::Allowed);
        }
        matches(&self.block, &addresses).then_some(ListMatch::Blocked)
    }

    /// Returns whether an allow list entry covers one of the sender's addresses, but does not apply
    /// because that address is not authenticated.
    pub fn allows_only_if_authenticated(&self, identity: &SenderIdentity<'_>) -> bool {
        let is_allowed = |who: &SenderIdentity<'_>| self.check(who) == Some(ListMatch::Allowed);
        !is_allowed(identity)
            && identity.addresses.iter().any(|address| {
                let address = comparable(address);
                is_allowed(&SenderIdentity {
                    client: identity.client,
                    addresses: identity.addresses,
                    authenticated_domain: address.rsplit_once('@').map(|(_, host)| host),
                })
            })
    }
}

/// Returns an address, domain or network as it is stored, or `None` if it could never match.
fn valid_entry(entry: &str) -> Option<&str> {
    let entry = match entry.strip_prefix("*@").or_else(|| entry.strip_prefix('@')) {
        // A name without a dot is rejected, because it is probably a misspelled network group
        // rather than a domain.
        Some(domain) if !domain.contains('.') || domain.contains('@') => return None,
        domain => domain.unwrap_or(entry),
    };
    if let Ok(all) = parse_networks(entry) {
        // IPv4-mapped IPv6 networks are rejected, because IPv4 clients are compared in IPv4 form
        // and would never match them.
        let is_canonical = all.iter().all(|net| net.addr().to_canonical() == net.addr());
        return (is_canonical && !all.is_empty()).then_some(entry);
    }
    let (local, host) = entry.rsplit_once('@').map_or((None, entry), |(l, host)| (Some(l), host));
    let is_special =
        |c: char| c.is_whitespace() || c.is_control() || "*?<>()[],;:@\\\"".contains(c);
    let domain = name::domain(host).filter(|_| !host.contains(char::is_whitespace))?;
    let is_valid = match local {
        Some(local) => !local.contains(is_special),
        None => domain.contains('.') || is_top_level_domain(&domain),
    };
    // A numeric last label belongs to a mistyped IP address.
    let is_numeric = domain.rsplit('.').next()?.bytes().all(|byte| byte.is_ascii_digit());
    (is_valid && !is_numeric).then_some(entry)
}

fn is_top_level_domain(label: &str) -> bool {
    const SPECIAL_USE: [&str; 6] = ["example", "internal", "invalid", "local", "localhost", "test"];
    // The lookup prepends `co.`, because the public suffix list has some country codes only with a
    // second level, such as `co.za`.
    SPECIAL_USE.contains(&label)
        || psl::suffix(format!("co.{label}").as_bytes()).is_some_and(|suffix| suffix.is_known())
}

/// Returns an address or domain in lower case, with an internationalised domain as A-labels.
fn comparable(text: &str) -> String {
    let text = text.to_lowercase();
    let (local, host) = text.split_at(text.rfind('@').map_or(0, |at| at + 1));
    let ascii = (!host.is_ascii()).then(|| name::domain(host)).flatten();
    format!("{local}{}", ascii.as_deref().unwrap_or(host))
}

/// Returns whether a list entry, which is an address or a domain, matches the address. Both
/// arguments must be in the form that [`comparable`] returns.
fn covers(entry: &str, address: &str) -> bool {
    match entry.contains('@') {
        true => address == entry,
        // A network group without networks expands to an empty entry, which matches nothing.
        false if entry.is_empty() => false,
        false => address.rsplit_once('@').is_some_and(|(_, host)| is_within_domain(host, entry)),
    }
}

/// Returns whether the host is the domain or one of its subdomains.
fn is_within_domain(host: &str, domain: &str) -> bool {
    let host = host.to_lowercase();
    let rest = host.strip_suffix(&domain.to_lowercase());
    rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

/// Returns the sender list of a domain, or the global list for the nil UUID.
pub fn sender_list(directory: &Directory, owner: Uuid) -> Result<SenderList, UnreadableDocument> {
    Ok(directory.get(owner)?.unwrap_or_default())
}

/// Returns the same list as [`sender_list`], with network groups expanded to their networks.
pub fn resolved_sender_list(
    directory: &Directory,
    owner: Uuid,
) -> Result<SenderList, UnreadableDocument> {
    sender_list(directory, owner)?.resolved(directory)
}

/// Returns the change that replaces the owner's sender list.
pub fn set_sender_list(owner: Uuid, list: &SenderList) -> Change {
    Change::put_unless_default(owner, list)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allow_list_requires_authentication_but_block_list_does_not() {
        let list = |allow: &[&str], block: &[&str]| {
            let own = |list: &[&str]| list.iter().map(|one| (*one).to_owned()).collect();
            SenderList { allow: own(allow), block: own(block) }.normalize(|_| false).unwrap()
        };
        let stored = |entry: &str| SenderList { allow: vec![], block: vec![entry.to_owned()] };
        let from = ["Anna@News.x.test".to_owned()];
        let authenticated = SenderIdentity {
            client: [192, 0, 2, 7].into(),
            addresses: &from,
            authenticated_domain: Some("x.test"),
        };
        let forged = SenderIdentity { authenticated_domain: None, ..authenticated };
        use ListMatch::{Allowed, Blocked};
        for (list, if_authenticated, if_forged) in [
            (list(&["x.test"], &[]), Some(Allowed), None),
            (list(&["@X.test"], &["x.test"]), Some(Allowed), Some(Blocked)),
            (list(&["anna@news.x.test"], &[]), Some(Allowed), None),
            (list(&["192.0.2.0/24"], &[]), Some(Allowed), Some(Allowed)),
            (list(&[], &["192.0.2.7"]), Some(Blocked), Some(Blocked)),
            (list(&["*@X.test"], &["*@x.test"]), Some(Allowed), Some(Blocked)),
            (stored("*@x.test"), Some(Blocked), Some(Blocked)),
            (stored("*@y.test"), None, None),
            (list(&[], &["ru", "za", "2001:db8::/32"]), None, None),
            (list(&["ax.test"], &["news.x"]), None, None),
            (list(&[], &["bob@news.x.test"]), None, None),
        ] {
            assert_eq!(
                (list.check(&authenticated), list.check(&forged)),
                (if_authenticated, if_forged),
                "{list:?}"
            );
        }
        for (entry, address) in
            [("bücher.test", "a@xn--bcher-kva.test"), ("a@xn--bcher-kva.test", "a@Bücher.test")]
        {
            let identity = SenderIdentity { addresses: &[address.to_owned()], ..forged };
            assert_eq!(list(&[], &[entry]).check(&identity), Some(Blocked), "{entry}");
        }
    }

    #[test]
    fn entry_that_can_never_match_is_rejected_and_named() {
        let addresses = ["a b@x.test", "news*@x.test", "?@x.test", "mailto:a@x.test", "a@b@x.test"];
        let domains = ["two words", "x..test", "*", "*@*", "*.x.test", "*@", "@", "newsletter"];
        let networks = ["@office", "192.0.2", "192.0.2.300", "192.0.2.*", "::ffff:192.0.2.1", ","];
        for bad in [&addresses[..], &domains, &networks, &["a@x.test,b@x.test"]].concat() {
            let list = SenderList { allow: vec![], block: vec!["x.test".into(), bad.into()] };
            let (field, message) = list.normalize(|_| false).expect_err(bad);
            assert_eq!(field, "block");
            assert!(
                message.starts_with(&format!("{bad:?}")) && message.ends_with(ENTRY_HELP),
                "{bad}"
            );
        }
    }
}
