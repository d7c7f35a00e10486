//! Network building blocks that protocols and services share. They know nothing of accounts or
//! mail.
#![forbid(unsafe_code)]

mod bind_diagnosis;
pub mod der;
pub mod descriptors;
pub mod dns;
pub mod egress;
pub mod fetch;
pub mod http;
pub mod http_proxy;
mod listener;
pub mod oauth;
pub mod percent;
mod proxy_header;
pub mod tls;
pub mod xml;

use tokio::io::{AsyncRead, AsyncWrite};

pub use bind_diagnosis::BindDiagnosis;
pub use listener::{ClientSocket, Endpoints, ListenSocket, Listener, Route, ServerFuture};
#[doc(hidden)]
pub use proxy_header::fuzz_proxy_header;

/// A bidirectional byte stream, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}
