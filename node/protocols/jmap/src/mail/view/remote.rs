//! Proxies remote images for a user who reads a message that refers to them.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use ammonia::{Url, url::Host};
use axum::{
    body::Bytes,
    extract::{Path, State},
    http::{self, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use futures_util::future::BoxFuture;
use posthouse_filter::addresses::is_public;

use super::{pictures, survey};
use crate::{
    mail::{
        Mail, blobs,
        message::{Letter, shown_type},
        transfer::{INERT, PATIENCE},
        work::apart,
    },
    serve::{Context, Viewer, problem},
};

const TIME: Duration = Duration::from_secs(10);
const MAX_BYTES: usize = 10_000_000;
const REDIRECTS: usize = 3;

/// The HTTP client for remote images. It performs no access checks; this module does.
pub trait Web: Send + Sync {
    /// Resolves a host name to its IP addresses.
    fn addresses<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Vec<IpAddr>>;

    /// Sends a GET request to exactly this address. The client follows no redirects and aborts
    /// after `max_bytes` bytes.
    fn get(
        &self,
        address: SocketAddr,
        uri: Uri,
        most: usize,
    ) -> BoxFuture<'_, Option<http::Response<Bytes>>>;
}

pub(crate) async fn picture(
    State(context): State<Arc<Context>>,
    viewer: Viewer,
    Path((account, blob, mark)): Path<(String, String, String)>,
) -> Response {
    let _turn = context.shared.turns.take(viewer.id(), ("pictures", 8), PATIENCE).await;
    let fetching = async {
        let mail = Mail::named(&context, &viewer, &account)
            .await
            .ok()
            .filter(|mail| _turn.is_some() && mail.allows_remote())?;
        let bytes = blobs::read(&mail, &blob).await.ok()??;
        let named = apart(&context, &viewer, move || {
            let letter = Letter::read(bytes);
            let key = pictures::key(&letter);
            survey(&letter).remote.into_iter().find(|url| pictures::mark(&key, url) == mark)
        });
        let bytes =
            tokio::time::timeout(TIME, fetch(&context, named.await.ok()??)).await.ok()??;
        Some((shown_type(&bytes).filter(|kind| kind.starts_with("image/"))?, bytes))
    };
    // All failures return the same response, so that the proxy cannot be used to probe addresses.
    let Some((kind, bytes)) = fetching.await else {
        return problem(StatusCode::NOT_FOUND, "the picture is not available");
    };
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CACHE_CONTROL, "private, max-age=86400"),
        (header::CONTENT_SECURITY_POLICY, INERT),
    ];
    (headers, bytes).into_response()
}

async fn fetch(context: &Context, mut url: Url) -> Option<Bytes> {
    for _ in 0..=REDIRECTS {
        let answer = ask(context, &url).await?;
        if !answer.status().is_redirection() {
            return (answer.status() == StatusCode::OK).then(|| answer.into_body());
        }
        url = url.join(answer.headers().get(header::LOCATION)?.to_str().ok()?).ok()?;
    }
    None
}

/// Fetches a URL without following redirects. The host name is resolved once, and connections are
/// made only to the addresses that were checked.
async fn ask(context: &Context, url: &Url) -> Option<http::Response<Bytes>> {
    let port = url.port_or_known_default()?;
    let has_user = !url.username().is_empty() || url.password().is_some();
    if !matches!((url.scheme(), port), ("http", 80) | ("https", 443)) || has_user {
        return None;
    }
    let mut addresses = match url.host()? {
        Host::Domain(name) => context.web.addresses(name).await,
        Host::Ipv4(address) => vec![address.into()],
        Host::Ipv6(address) => vec![address.into()],
    };
    addresses.retain(|address| is_public(*address));
    if !addresses.is_empty() {
        let ours = ours(context).await;
        addresses.retain(|address| !ours.contains(&address.to_canonical()));
    }
    // IPv4 is tried first, because more networks lack outbound IPv6.
    addresses.sort_by_key(IpAddr::is_ipv6);
    let uri: Uri = url.as_str().split('#').next()?.parse().ok()?;
    for address in addresses.into_iter().take(3) {
        if let Some(answer) =
            context.web.get(SocketAddr::new(address, port), uri.clone(), MAX_BYTES).await
        {
            return Some(answer);
        }
    }
    None
}

/// Returns the addresses of the cluster's nodes, which may be public addresses.
async fn ours(context: &Context) -> Vec<IpAddr> {
    let mut hosts = std::collections::BTreeSet::from([context.host.clone()]);
    for node in context.directory.nodes() {
        let links = node.links.iter().filter_map(|link| link.rsplit_once(':'));
        hosts.extend(links.map(|(host, _)| host.trim_matches(['[', ']']).to_owned()));
        hosts.insert(node.host);
    }
    let mut all = Vec::new();
    for host in hosts {
        match host.parse() {
            Ok(address) => all.push(address),
            Err(_) => all.extend(context.web.addresses(&host).await),
        }
    }
    all
}
