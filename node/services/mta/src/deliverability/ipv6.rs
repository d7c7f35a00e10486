//! Decides whether mail may be sent over IPv6. A machine often gets an IPv6 address that nobody has
//! planned for, and providers refuse mail from an address without a reverse name.

use std::{net::IpAddr, time::Duration};

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_filter::{
    addresses::is_public,
    sender_auth::{AuthResult, check_spf},
};
use posthouse_net::dns::Resolver;
use tokio::time::{Instant, timeout_at};

use crate::reverse_dns::confirmed_name;

const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
const CACHE_TTL: Duration = Duration::from_mins(5);

/// The reason why an address is not used for sending.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnconfirmedIdentity {
    #[error("this server's address {0} has no confirmed reverse name (PTR record)")]
    ReverseName(IpAddr),
    #[error("the SPF record of {1} does not authorise this server's address {0}")]
    Spf(IpAddr, String),
}

/// Checks that `address` has a forward-confirmed reverse name, and that the SPF record of `domain`,
/// if there is one, authorises it. `host` is the name that is sent in EHLO.
pub async fn check_identity(
    resolver: &Resolver,
    address: IpAddr,
    host: &str,
    domain: &str,
) -> Result<(), UnconfirmedIdentity> {
    let (deadline, unnamed) =
        (Instant::now() + CHECK_TIMEOUT, UnconfirmedIdentity::ReverseName(address));
    // A private address is translated to one that this node does not know.
    let Some(dns) = resolver.first().filter(|_| is_public(address)) else { return Err(unnamed) };
    if !matches!(timeout_at(deadline, confirmed_name(resolver, address)).await, Ok(Ok(_))) {
        return Err(unnamed);
    }
    match check_spf(&dns, address, host, domain, deadline).await {
        AuthResult::Pass | AuthResult::None => Ok(()),
        _ => Err(UnconfirmedIdentity::Spf(address, domain.to_owned())),
    }
}

/// The monotonic time and the result of a check.
type Checked = (Duration, Result<(), UnconfirmedIdentity>);

/// The recent results of [`check_identity`] by address and domain.
#[derive(Default)]
pub(crate) struct Ipv6Identities(Mutex<Cache<(IpAddr, String), Checked, 256>>);

impl Ipv6Identities {
    /// Checks whether mail from the envelope sender may be sent on a connection from `address` to
    /// `to`. Only public IPv6 destinations need a check. `now` is the monotonic time.
    pub(crate) async fn check(
        &self,
        resolver: impl FnOnce() -> Resolver,
        (address, to): (IpAddr, IpAddr),
        (host, sender): (&str, &str),
        now: Duration,
    ) -> Result<(), UnconfirmedIdentity> {
        if !to.to_canonical().is_ipv6() || !is_public(to) {
            return Ok(());
        }
        let domain = sender.rsplit_once('@').map_or(host, |(_, domain)| domain);
        let key = (address, domain.to_owned());
        let cached = self.0.lock().get(&key).cloned();
        if let Some((_, result)) = cached.filter(|(at, _)| now.saturating_sub(*at) < CACHE_TTL) {
            return result;
        }
        let result = check_identity(&resolver(), address, host, domain).await;
        self.0.lock().insert(key, (now, result.clone()));
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_public_ipv6_destinations_need_an_identity() {
        // A private address is judged without a lookup.
        let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let resolver = || Resolver::with_server(silent.local_addr().unwrap()).unwrap();
        let (identities, own) = (Ipv6Identities::default(), "fd00::1".parse::<IpAddr>().unwrap());
        for (to, is_allowed) in
            [("192.0.2.1", true), ("::1", true), ("fd00::2", true), ("2001:db8::1", false)]
        {
            let ends = (own, to.parse().unwrap());
            let result = identities.check(resolver, ends, ("a.test", ""), Duration::ZERO).await;
            assert_eq!(result.is_ok(), is_allowed, "{to}");
        }
    }
}
