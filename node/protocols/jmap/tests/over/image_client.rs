//! A mock HTTP client for remote images, so that no test opens a connection.

use std::net::{IpAddr, SocketAddr};

use axum::{
    body::Bytes,
    http::{Response, StatusCode, Uri},
};
use futures_util::future::BoxFuture;

pub const GIF: &str = "GIF89a as far as anybody looks";

/// Serves an image from every address, so that only the proxy's own checks can block one.
pub struct MockImageClient;

impl posthouse_jmap::RemoteImageClient for MockImageClient {
    fn resolve<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Vec<IpAddr>> {
        let all: &[&str] = match host {
            "pictures.example" => &["192.0.2.1"],
            "both.example" => &["10.0.0.1", "192.0.2.1"],
            "inside.example" => &["10.0.0.1", "::ffff:127.0.0.1"],
            "mail.example.test" | "us.example" => &["192.0.2.25"],
            _ => &[],
        };
        Box::pin(async { all.iter().map(|one| one.parse().unwrap()).collect() })
    }

    fn get(
        &self,
        address: SocketAddr,
        uri: Uri,
        _: usize,
    ) -> BoxFuture<'_, Option<Response<Bytes>>> {
        let response = Response::builder().header("content-type", "image/gif");
        let response = match uri.path() {
            "/to" => response.status(302).header("location", uri.query().unwrap()).body("".into()),
            "/circle" => response.status(302).header("location", "/circle").body("".into()),
            "/drawing" => response.body("<svg onload='alert(1)'/>".into()),
            "/missing" => response.status(404).body(GIF.into()),
            _ => response.body(format!("{GIF} from {address}").into()),
        };
        Box::pin(async { response.ok() })
    }

    fn post_form(
        &self,
        _: SocketAddr,
        uri: Uri,
        form: &'static str,
    ) -> BoxFuture<'_, Option<StatusCode>> {
        assert_eq!((uri.scheme_str(), form), (Some("https"), "List-Unsubscribe=One-Click"));
        let status = if uri.path() == "/to" { StatusCode::FOUND } else { StatusCode::OK };
        Box::pin(async move { Some(status) })
    }
}
