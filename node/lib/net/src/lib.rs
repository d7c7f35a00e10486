//! Network building blocks that protocols and services share. They know nothing of accounts or
//! mail.
#![forbid(unsafe_code)]

pub mod dns;
pub mod http;
mod listener;
pub mod oauth;
pub mod percent;
pub mod tls;
pub mod xml;

use tokio::io::{AsyncRead, AsyncWrite};

pub use listener::Listener;

/// A bidirectional byte stream, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}
