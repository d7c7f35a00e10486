//! Fetches the remote images that messages refer to.

use std::{
    net::{IpAddr, SocketAddr},
    pin::Pin,
};

use bytes::Bytes;
use hyper::{Response, Uri};

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

pub(super) struct Web(pub(super) posthouse_smtp::Web);

impl posthouse_jmap::Web for Web {
    fn addresses<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Vec<IpAddr>> {
        Box::pin(self.0.addresses(host))
    }

    fn get(
        &self,
        address: SocketAddr,
        uri: Uri,
        most: usize,
    ) -> BoxFuture<'_, Option<Response<Bytes>>> {
        Box::pin(async move { self.0.get(address, &uri, most).await.ok() })
    }
}
