//! Proxies remote images for a user who reads a message that refers to them.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use ammonia::Url;
use axum::{
    body::Bytes,
    extract::{Path, State},
    http::{self, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use posthouse_filter::public_host::public_addresses;

use super::{find_image_references, images};
use crate::{
    mail::{
        MailAccount, PERMIT_TIMEOUT,
        blob_download::SANDBOX_CSP,
        blobs,
        blocking::run_blocking,
        message::{ParsedMessage, sniff_inline_type},
    },
    server::{JmapContext, Viewer, problem_response},
};

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_IMAGE_SIZE: usize = 10_000_000;
const MAX_REDIRECTS: usize = 3;

pub(crate) async fn handle_remote_image(
    State(context): State<Arc<JmapContext>>,
    viewer: Viewer,
    Path((account, blob, token)): Path<(String, String, String)>,
) -> Response {
    let _permit =
        context.shared.limiter.acquire(viewer.id(), ("pictures", 8), PERMIT_TIMEOUT).await;
    let fetching = async {
        let mail = MailAccount::from_id(&context, &viewer, &account)
            .await
            .ok()
            .filter(|mail| _permit.is_some() && mail.allows_remote_images())?;
        let bytes = blobs::read(&mail, &blob).await.ok()??;
        let image_url = run_blocking(&context, &viewer, move || {
            let message = ParsedMessage::parse(bytes);
            let key = images::message_key(&message);
            find_image_references(&message)
                .remote
                .into_iter()
                .find(|url| images::image_token(&key, url) == token)
        });
        let bytes = tokio::time::timeout(FETCH_TIMEOUT, fetch(&context, image_url.await.ok()??))
            .await
            .ok()??;
        Some((sniff_inline_type(&bytes).filter(|kind| kind.starts_with("image/"))?, bytes))
    };
    // All failures return the same response, so that the proxy cannot be used to probe addresses.
    let Some((kind, bytes)) = fetching.await else {
        return problem_response(StatusCode::NOT_FOUND, "the image is not available");
    };
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CACHE_CONTROL, "private, max-age=86400"),
        (header::CONTENT_SECURITY_POLICY, SANDBOX_CSP),
    ];
    (headers, bytes).into_response()
}

async fn fetch(context: &JmapContext, mut url: Url) -> Option<Bytes> {
    for _ in 0..=MAX_REDIRECTS {
        let response = fetch_once(context, &url).await?;
        if !response.status().is_redirection() {
            return (response.status() == StatusCode::OK).then(|| response.into_body());
        }
        url = url.join(response.headers().get(header::LOCATION)?.to_str().ok()?).ok()?;
    }
    None
}

/// Fetches a URL without following redirects.
async fn fetch_once(context: &JmapContext, url: &Url) -> Option<http::Response<Bytes>> {
    let (addresses, uri) = allowed_targets(context, url).await?;
    for address in addresses {
        if let Some(response) = context.image_client.get(address, uri.clone(), MAX_IMAGE_SIZE).await
        {
            return Some(response);
        }
    }
    None
}

/// Returns the addresses that the server may contact for a URL, and the URI to request. The host
/// name is resolved once, and connections must be made only to these addresses.
pub(crate) async fn allowed_targets(
    context: &JmapContext,
    url: &Url,
) -> Option<(Vec<SocketAddr>, Uri)> {
    let port = url.port_or_known_default()?;
    let has_user = !url.username().is_empty() || url.password().is_some();
    if !matches!((url.scheme(), port), ("http", 80) | ("https", 443)) || has_user {
        return None;
    }
    let resolve = |name: String| async move { context.image_client.resolve(&name).await };
    let addresses =
        public_addresses(&context.directory, &context.host, url.host_str()?, resolve).await;
    let uri: Uri = url.as_str().split('#').next()?.parse().ok()?;
    let addresses = addresses.into_iter().take(3).map(|address| SocketAddr::new(address, port));
    Some((addresses.collect(), uri))
}
