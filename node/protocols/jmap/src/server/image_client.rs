//! The interface to the HTTP client that fetches remote images.

use std::net::{IpAddr, SocketAddr};

use axum::{
    body::Bytes,
    http::{self, Uri},
};
use futures_util::future::BoxFuture;

/// The HTTP client for remote images. It performs no access checks; the image proxy does.
pub trait RemoteImageClient: Send + Sync {
    /// Resolves a host name to its IP addresses.
    fn resolve<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Vec<IpAddr>>;

    /// Sends a GET request to exactly this address. The client follows no redirects and aborts
    /// after `max_bytes` bytes.
    fn get(
        &self,
        address: SocketAddr,
        uri: Uri,
        max_bytes: usize,
    ) -> BoxFuture<'_, Option<http::Response<Bytes>>>;

    /// Posts a URL-encoded form to exactly this address, without cookies, and returns the status of
    /// the response. The client follows no redirects.
    fn post_form(
        &self,
        address: SocketAddr,
        uri: Uri,
        form: &'static str,
    ) -> BoxFuture<'_, Option<http::StatusCode>>;
}
