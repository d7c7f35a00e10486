//! Clients of the administration API and of SCIM.

use std::{path::PathBuf, process::Command};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::node::PASSWORD;
use ring::hmac;
use serde_json::{Value, json};

use super::server::Server;

const TOTP_STEP_SECONDS: u64 = 30;
const BASE32_ALPHABET: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// Keeps one web session for each user.
pub(super) struct ApiClient<'a> {
    pub(super) server: &'a Server,
    pub(super) user: &'a str,
}

impl ApiClient<'_> {
    /// Sends `METHOD PATH [BODY]`.
    pub(super) fn request(&self, line: &str) -> Result<Value> {
        if !self.cookie_file().exists() {
            self.sign_in("")?;
        }
        self.send(line)
    }

    /// Uses the code of the next time step, because enrolment may have used the current one.
    pub(super) fn sign_in_with_totp(&self, secret: &str) -> Result<Value> {
        self.sign_in(&totp_code(secret, self.server.machine.now() + TOTP_STEP_SECONDS)?)
    }

    fn sign_in(&self, code: &str) -> Result<Value> {
        let body = json!({ "name": self.user, "password": PASSWORD, "code": code });
        self.send(&format!("POST /session {body}"))
    }

    fn cookie_file(&self) -> PathBuf {
        self.server.node.scratch().join(format!("{}.cookies", self.user))
    }

    fn send(&self, line: &str) -> Result<Value> {
        let file = self.cookie_file().display().to_string();
        send(self.server, "/api/v1", &["--cookie", &file, "--cookie-jar", &file], line)
    }
}

/// Sends `METHOD PATH [BODY]` with an API token.
pub(super) fn with_token(server: &Server, token: &str, line: &str) -> Result<Value> {
    send(server, "/api/v1", &["--oauth2-bearer", token], line)
}

/// Sends `METHOD PATH [BODY]` with the cookie of an existing session.
pub(super) fn with_cookie(server: &Server, cookie: &str, line: &str) -> Result<Value> {
    send(server, "/api/v1", &["--cookie", cookie], line)
}

/// Sends `METHOD PATH [BODY]` to the SCIM endpoint.
pub(super) fn scim(server: &Server, token: &str, line: &str) -> Result<Value> {
    send(server, "/scim/v2", &["--oauth2-bearer", token], line)
}

/// Sends a request with the given curl options. A response that is not JSON is returned in base64.
fn send(server: &Server, base: &str, options: &[&str], line: &str) -> Result<Value> {
    let (method, rest) = line.split_once(' ').context("no path")?;
    let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
    let node = &server.node;
    let mut curl = Command::new("env");
    curl.args(&server.machine.command_prefix).arg("curl");
    curl.args(["-sS", "--fail-with-body", "--noproxy", "*", "--max-time", "60", "-X", method]);
    curl.args(["-H", "X-Posthouse-Request: 1", "-H", "Content-Type: application/json"]);
    curl.args(options);
    curl.args(["--data-raw", body, "--cacert"]).arg(node.ca());
    let url = format!("https://localhost:{}{base}{path}", node.port("https").port());
    let output = curl.arg(url).output()?;
    ensure!(output.status.success(), "{method} {path}: {output:?}");
    let bytes = output.stdout;
    Ok(serde_json::from_slice(&bytes).unwrap_or_else(|_| STANDARD.encode(bytes).into()))
}

/// Returns the code of a base32 secret at a Unix time (RFC 6238).
pub(super) fn totp_code(secret: &str, time: u64) -> Result<String> {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &decode_base32(secret)?);
    let tag = hmac::sign(&key, &(time / TOTP_STEP_SECONDS).to_be_bytes());
    let offset = usize::from(tag.as_ref()[19] & 0xf);
    let number = u32::from_be_bytes(tag.as_ref()[offset..offset + 4].try_into()?);
    Ok(format!("{:06}", (number & 0x7fff_ffff) % 1_000_000))
}

fn decode_base32(text: &str) -> Result<Vec<u8>> {
    let mut bits = Vec::new();
    for letter in text.chars() {
        let value = BASE32_ALPHABET.find(letter).context("invalid base32")?;
        bits.extend((0..5).rev().map(|shift| u8::from((value >> shift) & 1 == 1)));
    }
    Ok(bits.chunks(8).map(|byte| byte.iter().fold(0, |sum, bit| (sum << 1) | bit)).collect())
}
