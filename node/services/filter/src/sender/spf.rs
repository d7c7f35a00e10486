//! Evaluates SPF (RFC 7208).
//!
//! SPF is implemented here because the available crates failed dozens of cases of the OpenSPF test
//! suite, or panicked.

mod dns;
mod macros;
mod record;

use std::{net::IpAddr, pin::Pin};

use self::{
    macros::Text,
    record::{Bits, Directive, Mechanism, is_record},
};
pub use record::Record;

use super::Outcome;

/// Maximum number of terms that cause DNS lookups, across all records (§4.6.4).
const MAX_QUESTIONS: usize = 10;
/// Maximum number of lookups that return no records.
const MAX_EMPTY: usize = 2;
/// Maximum number of MX hosts of a domain, and of PTR names of an address.
const MAX_HOSTS: usize = 10;
/// Maximum length of a domain name.
const MAX_NAME: usize = 253;

/// The records that a lookup returns. An error is the result of the whole check.
type Found<T> = Result<Vec<T>, Outcome>;

/// The DNS lookups that SPF needs. A name that does not exist yields no records.
pub(super) trait Names: Sync {
    fn texts(&self, name: &str) -> impl Future<Output = Found<Vec<u8>>> + Send;
    /// Looks up AAAA records if `v6` is true, and otherwise A records.
    fn addresses(&self, name: &str, v6: bool) -> impl Future<Output = Found<IpAddr>> + Send;
    fn exchanges(&self, name: &str) -> impl Future<Output = Found<String>> + Send;
    fn names_of(&self, address: IpAddr) -> impl Future<Output = Found<String>> + Send;
}

/// Checks a MAIL FROM or HELO identity.
pub(super) async fn check<N: Names>(
    names: &N,
    client: IpAddr,
    helo: &str,
    identity: &str,
) -> Outcome {
    let (local, domain) = identity.rsplit_once('@').unwrap_or(("", identity));
    let local = if local.is_empty() { "postmaster" } else { local };
    let mut check = Check {
        names,
        client: client.to_canonical(),
        helo,
        local,
        domain,
        questions: 0,
        empty: 0,
        proven: None,
    };
    check.host(domain.to_owned()).await.unwrap_or_else(|outcome| outcome)
}

struct Check<'a, N> {
    names: &'a N,
    client: IpAddr,
    helo: &'a str,
    local: &'a str,
    /// The sender's domain.
    domain: &'a str,
    questions: usize,
    empty: usize,
    /// The client's forward-confirmed PTR names, once they have been looked up.
    proven: Option<Vec<String>>,
}

type Checked<'a> = Pin<Box<dyn Future<Output = Result<Outcome, Outcome>> + Send + 'a>>;

impl<N: Names> Check<'_, N> {
    /// Evaluates the record of a domain (`check_host()`, §4). An error ends the whole check.
    fn host(&mut self, domain: String) -> Checked<'_> {
        Box::pin(async move {
            if !is_domain(&domain) {
                return Ok(Outcome::None);
            }
            let mut texts = self.names.texts(&domain).await?;
            texts.retain(|text| is_record(text));
            let record = match texts.as_slice() {
                [] => return Ok(Outcome::None),
                [text] => Record::parse(text).ok_or(Outcome::PermError)?,
                _ => return Err(Outcome::PermError),
            };
            for Directive { outcome, mechanism } in &record.directives {
                if self.matches(mechanism, &domain).await? {
                    return Ok(*outcome);
                }
            }
            let Some(other) = &record.redirect else { return Ok(Outcome::Neutral) };
            self.ask()?;
            let other = self.name(Some(other), &domain).await?;
            match self.host(other).await? {
                Outcome::None => Err(Outcome::PermError),
                outcome => Ok(outcome),
            }
        })
    }

    async fn matches(&mut self, mechanism: &Mechanism, domain: &str) -> Result<bool, Outcome> {
        if !matches!(mechanism, Mechanism::All | Mechanism::Ip(..)) {
            self.ask()?;
        }
        match mechanism {
            Mechanism::All => Ok(true),
            Mechanism::Ip(network, bits) => Ok(is_in(self.client, *network, *bits)),
            Mechanism::Include(name) => {
                let name = self.name(Some(name), domain).await?;
                match self.host(name).await? {
                    Outcome::Pass => Ok(true),
                    Outcome::None => Err(Outcome::PermError),
                    _ => Ok(false),
                }
            }
            Mechanism::A(name, bits) => {
                let name = self.name(name.as_ref(), domain).await?;
                let addresses = self.names.addresses(&name, self.client.is_ipv6()).await?;
                self.count(&addresses)?;
                Ok(self.is_one_of(&addresses, *bits))
            }
            Mechanism::Mx(name, bits) => {
                let name = self.name(name.as_ref(), domain).await?;
                let hosts = self.names.exchanges(&name).await?;
                self.count(&hosts)?;
                if hosts.len() > MAX_HOSTS {
                    return Err(Outcome::PermError);
                }
                for host in hosts {
                    let addresses = self.names.addresses(&host, self.client.is_ipv6()).await?;
                    if self.is_one_of(&addresses, *bits) {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Mechanism::Ptr(name) => {
                let name = self.name(name.as_ref(), domain).await?;
                Ok(self.proven().await.iter().any(|one| is_below(one, &name)))
            }
            Mechanism::Exists(name) => {
                let name = self.name(Some(name), domain).await?;
                let addresses = self.names.addresses(&name, false).await?;
                self.count(&addresses)?;
                Ok(!addresses.is_empty())
            }
        }
    }

    fn ask(&mut self) -> Result<(), Outcome> {
        self.questions += 1;
        if self.questions > MAX_QUESTIONS { Err(Outcome::PermError) } else { Ok(()) }
    }

    fn count<T>(&mut self, found: &[T]) -> Result<(), Outcome> {
        self.empty += usize::from(found.is_empty());
        if self.empty > MAX_EMPTY { Err(Outcome::PermError) } else { Ok(()) }
    }

    fn is_one_of(&self, addresses: &[IpAddr], bits: Bits) -> bool {
        let bits = if self.client.is_ipv4() { bits.v4 } else { bits.v6 };
        addresses.iter().any(|address| is_in(self.client, *address, bits))
    }

    /// Expands the macros in a domain-spec. Returns `domain` if there is no domain-spec.
    async fn name(&mut self, text: Option<&Text>, domain: &str) -> Result<String, Outcome> {
        let Some(text) = text else { return Ok(domain.to_owned()) };
        let mut own = "unknown".to_owned();
        if text.wants_name() {
            let proven = self.proven().await;
            let same = proven.iter().find(|name| name.eq_ignore_ascii_case(domain));
            let below = || proven.iter().find(|name| is_below(name, domain));
            own = same.or_else(below).or(proven.first()).cloned().unwrap_or(own);
        }
        let mut name = text.filled(|letter| match letter {
            's' => format!("{}@{}", self.local, self.domain),
            'l' => self.local.to_owned(),
            'o' => self.domain.to_owned(),
            'd' => domain.to_owned(),
            'i' => dotted(self.client),
            'p' => own.clone(),
            'v' if self.client.is_ipv4() => "in-addr".to_owned(),
            'v' => "ip6".to_owned(),
            _ => self.helo.to_owned(),
        });
        // A name that is too long is truncated by removing labels from the left (§7.3).
        while name.trim_end_matches('.').len() > MAX_NAME {
            let Some((_, rest)) = name.split_once('.') else { break };
            name = rest.to_owned();
        }
        Ok(name)
    }

    /// Returns the client's forward-confirmed PTR names. A name whose lookup fails is not
    /// confirmed.
    async fn proven(&mut self) -> Vec<String> {
        if let Some(proven) = &self.proven {
            return proven.clone();
        }
        let mut proven = Vec::new();
        let all = self.names.names_of(self.client).await.unwrap_or_default();
        for name in all.into_iter().take(MAX_HOSTS) {
            let addresses = self.names.addresses(&name, self.client.is_ipv6()).await;
            if addresses.is_ok_and(|addresses| addresses.contains(&self.client)) {
                proven.push(name.trim_end_matches('.').to_owned());
            }
        }
        self.proven.insert(proven).clone()
    }
}

/// Returns whether the name can have an SPF record: it must have several labels, none of them empty
/// or too long (§4.3).
fn is_domain(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    name.len() <= MAX_NAME
        && name.contains('.')
        && !name.starts_with('[')
        && name.split('.').all(|word| matches!(word.len(), 1..=63))
}

fn is_below(name: &str, domain: &str) -> bool {
    let (name, domain) = (name.to_ascii_lowercase(), domain.to_ascii_lowercase());
    let rest = name.strip_suffix(domain.trim_end_matches('.'));
    rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

fn is_in(client: IpAddr, network: IpAddr, bits: u8) -> bool {
    // With a prefix length of zero, every address matches.
    let is_same = |differing: u128, width: u32| {
        differing.checked_shr(width.saturating_sub(bits.into())).unwrap_or_default() == 0
    };
    match (client, network) {
        (IpAddr::V4(one), IpAddr::V4(other)) => {
            is_same(u128::from(u32::from(one) ^ u32::from(other)), 32)
        }
        (IpAddr::V6(one), IpAddr::V6(other)) => is_same(u128::from(one) ^ u128::from(other), 128),
        _ => false,
    }
}

/// Formats an address for macro expansion. An IPv6 address becomes dot-separated nibbles.
fn dotted(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => {
            let digits = format!("{:032x}", u128::from(address));
            digits.chars().map(String::from).collect::<Vec<_>>().join(".")
        }
    }
}

#[cfg(test)]
mod suite;
#[cfg(test)]
mod tests;
