//! Obtains the certificate revocation lists (CRLs, RFC 5280 §5) that the certificates of trusted CAs
//! refer to.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::FutureExt;
use parking_lot::Mutex;
use posthouse_directory::SourceKind;
use posthouse_net::egress::read_only;
use posthouse_net::{fetch, percent};
use x509_parser::{prelude::FromDer, revocation_list::CertificateRevocationList};

use crate::context::AuthContext;

const TIMEOUT: Duration = Duration::from_secs(5);
/// How long a list is used before it is fetched again.
const MAX_AGE: Duration = Duration::from_secs(15 * 60);
/// The delay before a failed fetch is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// What the CA of a certificate says about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RevocationStatus {
    NotRevoked,
    Revoked,
    /// No trusted CA has issued the certificate, it has expired, or it names no usable list.
    Unchecked,
}

/// A list in DER, whose signature has not been verified, or the reason why there is none.
type Fetched = Result<Arc<[u8]>, String>;

/// The last result for a URL, and the monotonic time until which it is used.
type Slot = tokio::sync::Mutex<Option<(Fetched, Duration)>>;

/// The lists that this node has fetched. Concurrent logins share one fetch.
#[derive(Default)]
pub(super) struct RevocationLists(Mutex<HashMap<String, Arc<Slot>>>);

impl RevocationLists {
    /// Returns the list at `url`, which must come from a certificate of a trusted CA. If the fetch
    /// fails, the previous list is returned; it is accepted until its `nextUpdate`.
    pub(super) async fn get(&self, ctx: &AuthContext, url: &str) -> Fetched {
        let slot = self.0.lock().entry(url.to_owned()).or_default().clone();
        let mut slot = slot.lock().await;
        if let Some((known, _)) = slot.as_ref().filter(|(_, until)| ctx.clock.monotonic() < *until)
        {
            return known.clone();
        }
        // The future is boxed, because it would otherwise enlarge that of every connection.
        let fetched = tokio::time::timeout(TIMEOUT, download(ctx, url).boxed()).await;
        let fetched = fetched.unwrap_or_else(|_| Err("the request timed out".to_owned()));
        let max_age = if fetched.is_ok() { MAX_AGE } else { RETRY_DELAY };
        let result = fetched.or_else(|error| {
            tracing::warn!(target: "warning", url, error, "cannot fetch a certificate revocation list");
            slot.take().and_then(|(previous, _)| previous.ok()).ok_or(error)
        });
        *slot = Some((result.clone(), ctx.clock.monotonic() + max_age));
        result
    }

    /// Makes the next login fetch each list again.
    #[cfg(test)]
    pub(super) fn expire(&self) {
        for slot in self.0.lock().values() {
            slot.try_lock().unwrap().iter_mut().for_each(|(_, until)| *until = Duration::ZERO);
        }
    }
}

async fn download(ctx: &AuthContext, url: &str) -> Fetched {
    let list = match url.split_once("://") {
        Some(("http" | "https", _)) => read_over_http(url).await?,
        Some(("ldap", rest)) => read_from_active_directory(ctx, &entry_name(rest)).await?,
        _ => return Err("only HTTP and LDAP are supported".to_owned()),
    };
    CertificateRevocationList::from_der(&list).map_err(|_| "it is not a list in DER format")?;
    Ok(list.into())
}

async fn read_over_http(url: &str) -> Result<Vec<u8>, String> {
    let response = read_only(fetch::read(url, &[], "", TIMEOUT)).await;
    let response = response.map_err(|error| error.to_string())?;
    match response.status() {
        status if status.is_success() => Ok(response.into_body().to_vec()),
        status => Err(format!("the server responded with {status}")),
    }
}

/// Returns the DN in what follows the scheme of an LDAP URL (RFC 4516 §2).
fn entry_name(url: &str) -> String {
    let path = url.split_once('/').map_or("", |(_, path)| path);
    percent::decode(path.split('?').next().unwrap_or_default()).into_owned()
}

/// Active Directory Certificate Services publish only there by default, with a URL that has no host.
async fn read_from_active_directory(ctx: &AuthContext, dn: &str) -> Result<Vec<u8>, String> {
    let mut problem = "no Active Directory connection has this entry".to_owned();
    let sources = ctx.directory.sources();
    for spec in sources.iter().filter(|it| it.enabled && it.kind == SourceKind::ActiveDirectory) {
        let read = async {
            let mut lookup = ctx.open_lookup(spec).await?;
            lookup.revocation_list(dn).await.map_err(|error| error.to_string())
        };
        match read.await {
            Ok(Some(list)) => return Ok(list),
            Ok(None) => {}
            Err(error) => problem = error,
        }
    }
    Err(problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ldap_url_names_an_entry() {
        for (url, dn) in [
            ("/CN=Public%20Key,DC=ad?certificateRevocationList?base?x=y", "CN=Public Key,DC=ad"),
            ("dc1.ad.test/CN=ca,DC=ad", "CN=ca,DC=ad"),
            ("dc1.ad.test", ""),
        ] {
            assert_eq!(entry_name(url), dn);
        }
    }
}
