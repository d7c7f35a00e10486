//! The HTTP side of the simulated phone. Each request uses a new connection.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use rustls::ClientConfig;

use super::{Element, wbxml};
use crate::{
    cluster::wait,
    node::{PASSWORD, TestNode},
    wire::{LineStream, tls_config},
};

/// The server, the user and the device of a phone's requests.
#[derive(Clone)]
pub struct Connection {
    pub address: SocketAddr,
    pub tls: Arc<ClientConfig>,
    pub timeout: Duration,
    pub user: String,
    pub password: String,
    pub device_id: String,
    pub device_type: String,
    pub version: &'static str,
    pub policy_key: String,
    /// Whether [`Self::send`] repeats a request after HTTP status 503, which a cluster may send
    /// during an election.
    pub repeats_requests: bool,
}

#[derive(Debug)]
pub struct HttpResponse {
    pub status: u16,
    /// The header lines in lower case.
    pub head: String,
    pub body: Vec<u8>,
}

impl HttpResponse {
    /// Reads the response to a request from [`Connection::start`].
    pub fn read(mut stream: LineStream) -> Result<Self> {
        let status = stream.line()?.split(' ').nth(1).context("no status")?.parse()?;
        let mut head = String::new();
        while let Some(line) = Some(stream.line()?).filter(|line| !line.is_empty()) {
            head += &format!("{}\n", line.to_lowercase());
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut body = Vec::new();
        match length {
            Some(length) => body = stream.bytes(length.parse()?)?,
            None => {
                while let size @ 1.. = usize::from_str_radix(&stream.line()?, 16)? {
                    body.extend(stream.bytes(size)?);
                    stream.line()?;
                }
            }
        }
        Ok(Self { status, head, body })
    }

    /// Returns the document of a successful response, or `None` if its body is empty.
    pub fn document(self) -> Result<Option<Element>> {
        ensure!(self.status == 200, "HTTP status {}", self.status);
        let decode =
            || wbxml::decode(self.body.clone().into()).map_err(|error| anyhow!("{error:?}"));
        (!self.body.is_empty()).then(decode).transpose()
    }
}

impl Connection {
    pub fn new(node: &TestNode, user: &str, device: &str) -> Result<Self> {
        Ok(Self::to(node.port("https"), tls_config(&node.ca())?, user, device))
    }

    pub fn to(address: SocketAddr, tls: Arc<ClientConfig>, user: &str, device: &str) -> Self {
        Self {
            address,
            tls,
            timeout: Duration::from_secs(60),
            user: format!("{user}@example.test"),
            password: PASSWORD.into(),
            device_id: device.into(),
            device_type: "iPhone".into(),
            version: "16.1",
            policy_key: "0".into(),
            repeats_requests: false,
        }
    }

    /// Sends a request without waiting for its response.
    pub fn start(&self, method: &str, command: &str, body: &[u8]) -> Result<LineStream> {
        let Self { user, password, device_id, device_type, version, policy_key, .. } = self;
        let head = format!(
            "{method} /Microsoft-Server-ActiveSync?Cmd={command}&User={user}&DeviceId={device_id}&DeviceType={device_type} HTTP/1.1\r\n\
             Host: localhost\r\nAuthorization: Basic {}\r\nMS-ASProtocolVersion: {version}\r\nX-MS-PolicyKey: {policy_key}\r\n\
             Content-Type: application/vnd.ms-sync.wbxml\r\nContent-Length: {}\r\n\r\n",
            STANDARD.encode(format!("{user}:{password}")),
            body.len()
        );
        let mut stream = LineStream::tls_with_timeout(self.address, &self.tls, self.timeout)?;
        stream.send(&[head.as_bytes(), body].concat())?;
        Ok(stream)
    }

    /// Sends a document without waiting for its response. Its root names the command.
    pub fn start_command(&self, request: &Element) -> Result<LineStream> {
        let name = format!("{:?}", request.tag);
        self.start("POST", name.rsplit(':').next().unwrap_or_default(), &wbxml::encode(request))
    }

    pub fn post(&self, command: &str, body: &[u8]) -> Result<HttpResponse> {
        HttpResponse::read(self.start("POST", command, body)?)
    }

    pub fn send(&self, request: &Element) -> Result<Option<Element>> {
        let attempt = || match self.start_command(request).and_then(HttpResponse::read) {
            Ok(response) if response.status == 503 && self.repeats_requests => {
                bail!("HTTP status 503")
            }
            result => Ok(result),
        };
        wait(self.timeout, attempt)??.document()
    }
}
