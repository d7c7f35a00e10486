//! The admin API operations of the load clients.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use rustls::ClientConfig;
use serde_json::{Value, json};

use crate::{node::PASSWORD, wire::LineStream};

/// An authenticated API session. It opens a new connection for each request.
pub struct ApiClient {
    address: SocketAddr,
    tls: Arc<ClientConfig>,
    timeout: Duration,
    cookie: String,
}

impl ApiClient {
    /// Logs in as the administrator.
    pub fn login(address: SocketAddr, tls: Arc<ClientConfig>, timeout: Duration) -> Result<Self> {
        Self::login_as(address, tls, timeout, "admin", PASSWORD)
    }

    /// Logs in as the given user.
    pub fn login_as(
        address: SocketAddr,
        tls: Arc<ClientConfig>,
        timeout: Duration,
        name: &str,
        password: &str,
    ) -> Result<Self> {
        let mut web = Self { address, tls, timeout, cookie: String::new() };
        let credentials = json!({"name": name, "password": password});
        let (status, head, text) = web.request("POST", "/api/v1/session", Some(&credentials))?;
        ensure!(status == 200 || status == 204, "{status} {text}");
        web.keep_cookie(&head)?;
        Ok(web)
    }

    /// Continues with the session that the headers of a response have set.
    pub fn keep_cookie(&mut self, head: &str) -> Result<()> {
        let line = head.lines().find(|line| line.to_lowercase().starts_with("set-cookie:"));
        let value = line.and_then(|line| line.split_once(':')).context("no cookie")?.1;
        value.trim().split(';').next().unwrap_or("").clone_into(&mut self.cookie);
        Ok(())
    }

    /// Sends a request and returns the status, headers and body of the response.
    pub fn request(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(u16, String, String)> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let head = format!(
            "{method} {path} HTTP/1.1\r\nX-Posthouse-Request: 1\r\nCookie: {}\r\nContent-Type: application/json\r\n",
            self.cookie
        );
        http_request(self.address, &self.tls, self.timeout, &head, &body)
    }

    /// Changes a setting and returns the status and body of the response.
    pub fn set(&self, name: &str, value: u64) -> Result<(u16, String)> {
        let path = format!("/api/v1/settings/{name}");
        let (status, _, text) = self.request("PUT", &path, Some(&json!({"value": value})))?;
        Ok((status, text))
    }

    /// Returns the value of a setting.
    pub fn setting(&self, name: &str) -> Result<u64> {
        let (status, _, text) = self.request("GET", "/api/v1/settings", None)?;
        ensure!(status == 200, "{status} {text}");
        let begin = text.find('[').context("no list")?;
        let end = text.rfind(']').context("a cut list")?;
        let all: Vec<Value> = serde_json::from_str(&text[begin..=end])?;
        let one = all.iter().find(|setting| setting["name"] == name).context("no such setting")?;
        one["value"].as_u64().context("not a number")
    }
}

/// Sends one request on a new connection, and returns the status, headers and body of the response.
/// The Host, Connection and Content-Length headers are appended to `head`.
pub(super) fn http_request(
    address: SocketAddr,
    tls: &Arc<ClientConfig>,
    timeout: Duration,
    head: &str,
    body: &str,
) -> Result<(u16, String, String)> {
    let mut lines = LineStream::tls_with_timeout(address, tls, timeout)?;
    let length = body.len();
    let request = format!(
        "{head}Host: localhost\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    lines.send(request.as_bytes())?;
    let mut response = String::new();
    let first = lines.line()?;
    while let Ok(line) = lines.line() {
        response += &line;
        response.push('\n');
    }
    let status = first.split(' ').nth(1).context("no status")?.parse()?;
    let (head, text) = response.split_once("\n\n").context("a cut answer")?;
    Ok((status, head.to_owned(), text.to_owned()))
}
