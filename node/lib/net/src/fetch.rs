//! Sends requests to URLs that an administrator has configured.
//!
//! Any address is allowed, so a URL from another source must not be passed here. Redirects are not
//! followed.

use std::{
    error::Error,
    sync::{Arc, LazyLock},
    time::Duration,
};

use hyper::{
    Request, Response,
    body::{Bytes, Incoming},
    header,
};
use tokio::net::lookup_host;

use crate::{
    http::{self, HttpEndpoint},
    percent, tls,
};

const MAX_RESPONSE_SIZE: usize = 1 << 20;

pub type FetchError = Box<dyn Error + Send + Sync>;

/// Sends a request whose target is an absolute URL. The server is verified with the CAs in `ca`, or
/// with the system's CAs if `ca` is empty. The caller sets the timeout.
pub async fn send(
    mut request: Request<String>,
    ca: &str,
) -> Result<Response<Incoming>, FetchError> {
    // The configuration is built once, because loading the system's CAs is slow.
    static SYSTEM: LazyLock<Result<Arc<rustls::ClientConfig>, String>> =
        LazyLock::new(|| tls::verifying(""));
    let url = request.uri().clone();
    let authority = url.authority().ok_or("the URL has no host")?;
    let (tls, default_port) = match url.scheme_str() {
        Some("http") => (None, 80),
        _ if ca.is_empty() => (Some((*SYSTEM).clone()?), 443),
        _ => (Some(tls::verifying(ca)?), 443),
    };
    let server_name = authority.host().trim_matches(['[', ']']);
    let port = authority.port_u16().unwrap_or(default_port);
    let addresses: Vec<_> = lookup_host((server_name, port)).await?.collect();
    http::set_origin_form(&mut request, authority.as_str().parse()?);
    let endpoint = HttpEndpoint { addresses: &addresses, connect_timeout: None, server_name, tls };
    Ok(endpoint.send(request).await?)
}

/// Posts `form` or, if it is empty, sends a GET request. Returns a response of at most 1 MiB.
pub async fn read(
    url: &str,
    form: &[(&str, &str)],
    ca: &str,
    timeout: Duration,
) -> Result<Response<Bytes>, FetchError> {
    let request = match form {
        [] => Request::get(url),
        _ => Request::post(url).header(header::CONTENT_TYPE, "application/x-www-form-urlencoded"),
    };
    let request = request.body(percent::encode_pairs(form))?;
    let exchange = async {
        let response = send(request, ca).await?;
        Ok::<_, FetchError>(http::read_body(response, MAX_RESPONSE_SIZE, None).await?)
    };
    tokio::time::timeout(timeout, exchange).await?
}
