//! Evaluates SPF (RFC 7208).
//!
//! SPF is implemented here because the available crates failed dozens of cases of the OpenSPF test
//! suite, or panicked.

mod dns;
mod macros;
mod record;

use std::{net::IpAddr, pin::Pin};

use self::{
    macros::MacroString,
    record::{CidrLengths, Directive, Mechanism, is_spf_record},
};
pub use record::Record;

use super::AuthResult;

/// Maximum number of terms that cause DNS lookups, across all records (§4.6.4).
const MAX_DNS_LOOKUPS: usize = 10;
/// Maximum number of lookups that return no records.
const MAX_VOID_LOOKUPS: usize = 2;
/// Maximum number of MX hosts of a domain, and of PTR names of an address.
const MAX_HOSTS: usize = 10;
/// Maximum length of a domain name.
const MAX_NAME: usize = 253;

/// The records that a lookup returns. An error ends the SPF check and becomes its result.
type LookupResult<T> = Result<Vec<T>, AuthResult>;

/// The DNS lookups that SPF needs. A name that does not exist yields no records.
pub(super) trait SpfResolver: Sync {
    fn lookup_txt(&self, name: &str) -> impl Future<Output = LookupResult<Vec<u8>>> + Send;
    /// Looks up AAAA records if `v6` is true, and otherwise A records.
    fn lookup_addresses(
        &self,
        name: &str,
        v6: bool,
    ) -> impl Future<Output = LookupResult<IpAddr>> + Send;
    fn lookup_mx(&self, name: &str) -> impl Future<Output = LookupResult<String>> + Send;
    fn lookup_ptr(&self, address: IpAddr) -> impl Future<Output = LookupResult<String>> + Send;
}

/// Checks a MAIL FROM or HELO identity.
pub(super) async fn check<N: SpfResolver>(
    resolver: &N,
    client: IpAddr,
    helo: &str,
    identity: &str,
) -> AuthResult {
    let (local, domain) = identity.rsplit_once('@').unwrap_or(("", identity));
    let local = if local.is_empty() { "postmaster" } else { local };
    let mut evaluator = SpfEvaluator {
        resolver,
        client: client.to_canonical(),
        helo,
        local,
        domain,
        lookups: 0,
        void_lookups: 0,
        validated_names: None,
    };
    evaluator.check_host(domain.to_owned()).await.unwrap_or_else(|outcome| outcome)
}

struct SpfEvaluator<'a, N> {
    resolver: &'a N,
    client: IpAddr,
    helo: &'a str,
    local: &'a str,
    /// The sender's domain.
    domain: &'a str,
    lookups: usize,
    void_lookups: usize,
    /// The client's forward-confirmed PTR names, once they have been looked up.
    validated_names: Option<Vec<String>>,
}

type CheckHostFuture<'a> =
    Pin<Box<dyn Future<Output = Result<AuthResult, AuthResult>> + Send + 'a>>;

impl<N: SpfResolver> SpfEvaluator<'_, N> {
    /// Evaluates the record of a domain (`check_host()`, §4). An error ends the whole check.
    fn check_host(&mut self, domain: String) -> CheckHostFuture<'_> {
        Box::pin(async move {
            if !is_valid_domain(&domain) {
                return Ok(AuthResult::None);
            }
            let mut texts = self.resolver.lookup_txt(&domain).await?;
            texts.retain(|text| is_spf_record(text));
            let record = match texts.as_slice() {
                [] => return Ok(AuthResult::None),
                [text] => Record::parse(text).ok_or(AuthResult::PermError)?,
                _ => return Err(AuthResult::PermError),
            };
            for Directive { outcome, mechanism } in &record.directives {
                if self.matches(mechanism, &domain).await? {
                    return Ok(*outcome);
                }
            }
            let Some(other) = &record.redirect else { return Ok(AuthResult::Neutral) };
            self.count_lookup()?;
            let other = self.expand_domain(Some(other), &domain).await?;
            match self.check_host(other).await? {
                AuthResult::None => Err(AuthResult::PermError),
                outcome => Ok(outcome),
            }
        })
    }

    async fn matches(&mut self, mechanism: &Mechanism, domain: &str) -> Result<bool, AuthResult> {
        if !matches!(mechanism, Mechanism::All | Mechanism::Ip(..)) {
            self.count_lookup()?;
        }
        match mechanism {
            Mechanism::All => Ok(true),
            Mechanism::Ip(network, bits) => Ok(is_in_network(self.client, *network, *bits)),
            Mechanism::Include(name) => {
                let name = self.expand_domain(Some(name), domain).await?;
                match self.check_host(name).await? {
                    AuthResult::Pass => Ok(true),
                    AuthResult::None => Err(AuthResult::PermError),
                    _ => Ok(false),
                }
            }
            Mechanism::A(name, bits) => {
                let name = self.expand_domain(name.as_ref(), domain).await?;
                let addresses =
                    self.resolver.lookup_addresses(&name, self.client.is_ipv6()).await?;
                self.count_void_lookup(&addresses)?;
                Ok(self.is_one_of(&addresses, *bits))
            }
            Mechanism::Mx(name, bits) => {
                let name = self.expand_domain(name.as_ref(), domain).await?;
                let hosts = self.resolver.lookup_mx(&name).await?;
                self.count_void_lookup(&hosts)?;
                if hosts.len() > MAX_HOSTS {
                    return Err(AuthResult::PermError);
                }
                for host in hosts {
                    let addresses =
                        self.resolver.lookup_addresses(&host, self.client.is_ipv6()).await?;
                    if self.is_one_of(&addresses, *bits) {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Mechanism::Ptr(name) => {
                let name = self.expand_domain(name.as_ref(), domain).await?;
                Ok(self.validated_names().await.iter().any(|one| is_within_domain(one, &name)))
            }
            Mechanism::Exists(name) => {
                let name = self.expand_domain(Some(name), domain).await?;
                let addresses = self.resolver.lookup_addresses(&name, false).await?;
                self.count_void_lookup(&addresses)?;
                Ok(!addresses.is_empty())
            }
        }
    }

    fn count_lookup(&mut self) -> Result<(), AuthResult> {
        self.lookups += 1;
        if self.lookups > MAX_DNS_LOOKUPS { Err(AuthResult::PermError) } else { Ok(()) }
    }

    fn count_void_lookup<T>(&mut self, found: &[T]) -> Result<(), AuthResult> {
        self.void_lookups += usize::from(found.is_empty());
        if self.void_lookups > MAX_VOID_LOOKUPS { Err(AuthResult::PermError) } else { Ok(()) }
    }

    fn is_one_of(&self, addresses: &[IpAddr], bits: CidrLengths) -> bool {
        let bits = if self.client.is_ipv4() { bits.v4 } else { bits.v6 };
        addresses.iter().any(|address| is_in_network(self.client, *address, bits))
    }

    /// Expands the macros in a domain-spec. Returns `domain` if there is no domain-spec.
    async fn expand_domain(
        &mut self,
        text: Option<&MacroString>,
        domain: &str,
    ) -> Result<String, AuthResult> {
        let Some(text) = text else { return Ok(domain.to_owned()) };
        let mut client_name = "unknown".to_owned();
        if text.needs_validated_name() {
            let validated_names = self.validated_names().await;
            let same = validated_names.iter().find(|name| name.eq_ignore_ascii_case(domain));
            let below = || validated_names.iter().find(|name| is_within_domain(name, domain));
            client_name =
                same.or_else(below).or(validated_names.first()).cloned().unwrap_or(client_name);
        }
        let mut name = text.expand(|letter| match letter {
            's' => format!("{}@{}", self.local, self.domain),
            'l' => self.local.to_owned(),
            'o' => self.domain.to_owned(),
            'd' => domain.to_owned(),
            'i' => dot_format(self.client),
            'p' => client_name.clone(),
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

    /// Returns the client's forward-confirmed PTR names, which are looked up only once.
    async fn validated_names(&mut self) -> Vec<String> {
        if let Some(validated_names) = &self.validated_names {
            return validated_names.clone();
        }
        let validated_names = confirmed_names(self.resolver, self.client).await;
        self.validated_names.insert(validated_names).clone()
    }
}

/// Returns the client's forward-confirmed PTR names. A name whose lookup fails is not confirmed.
async fn confirmed_names<N: SpfResolver>(resolver: &N, client: IpAddr) -> Vec<String> {
    let mut names = Vec::new();
    let all = resolver.lookup_ptr(client).await.unwrap_or_default();
    for name in all.into_iter().take(MAX_HOSTS) {
        let addresses = resolver.lookup_addresses(&name, client.is_ipv6()).await;
        if addresses.is_ok_and(|addresses| addresses.contains(&client)) {
            names.push(name.trim_end_matches('.').to_owned());
        }
    }
    names
}

/// Returns whether the name can have an SPF record: it must have several labels, none of them empty
/// or too long (§4.3).
fn is_valid_domain(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    name.len() <= MAX_NAME
        && name.contains('.')
        && !name.starts_with('[')
        && name.split('.').all(|label| matches!(label.len(), 1..=63))
}

fn is_within_domain(name: &str, domain: &str) -> bool {
    let (name, domain) = (name.to_ascii_lowercase(), domain.to_ascii_lowercase());
    let rest = name.strip_suffix(domain.trim_end_matches('.'));
    rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

fn is_in_network(client: IpAddr, network: IpAddr, bits: u8) -> bool {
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
fn dot_format(address: IpAddr) -> String {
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
