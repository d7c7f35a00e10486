//! Fetches the remote images that messages refer to.

use std::{
    net::{IpAddr, SocketAddr},
    pin::Pin,
};

use bytes::Bytes;
use hyper::{Response, StatusCode, Uri};

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

pub(super) struct RemoteImageFetcher(pub(super) posthouse_mta::HttpClient);

impl posthouse_jmap::RemoteImageClient for RemoteImageFetcher {
    fn resolve<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Vec<IpAddr>> {
        Box::pin(self.0.addresses(host))
    }

    fn get(
        &self,
        address: SocketAddr,
        uri: Uri,
        max_bytes: usize,
    ) -> BoxFuture<'_, Option<Response<Bytes>>> {
        Box::pin(async move { self.0.get(address, &uri, max_bytes).await.ok() })
    }

    fn post_form(
        &self,
        address: SocketAddr,
        uri: Uri,
        form: &'static str,
    ) -> BoxFuture<'_, Option<StatusCode>> {
        Box::pin(async move { self.0.post_form(address, &uri, form).await.ok() })
    }
}
