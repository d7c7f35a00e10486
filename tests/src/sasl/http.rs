//! Negotiate, NTLM and Basic over HTTP/1.1 (RFC 4559, MS-NTHT, RFC 7617).

use anyhow::{Context, Result};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::Service;

use super::TlsChannel;

/// An EWS request that succeeds for every user.
const GET_FOLDER: &str = "<Envelope xmlns='http://schemas.xmlsoap.org/soap/envelope/'><Body>\
    <GetFolder xmlns='http://schemas.microsoft.com/exchange/services/2006/messages' \
    xmlns:t='http://schemas.microsoft.com/exchange/services/2006/types'>\
    <FolderShape><t:BaseShape>IdOnly</t:BaseShape></FolderShape>\
    <FolderIds><t:DistinguishedFolderId Id='inbox'/></FolderIds></GetFolder></Body></Envelope>";

/// An HTTP response. The body is read only if the response has a `Content-Length`.
#[derive(Debug)]
pub struct HttpResponse {
    pub status: u16,
    headers: Vec<(String, String)>,
    pub body: String,
}

impl HttpResponse {
    /// Returns the values of a header, in order.
    pub fn header(&self, name: &str) -> Vec<&str> {
        let matching = self.headers.iter().filter(|(found, _)| found.eq_ignore_ascii_case(name));
        matching.map(|(_, value)| value.as_str()).collect()
    }

    /// Returns the names of the authentication schemes that the server offers.
    pub fn schemes(&self) -> Vec<&str> {
        self.header("www-authenticate")
            .into_iter()
            .filter_map(|value| value.split(' ').next())
            .collect()
    }

    /// Returns the server's token for a scheme.
    pub fn token(&self, scheme: &str) -> Result<Option<Vec<u8>>> {
        let mut values = self.header("www-authenticate").into_iter();
        let token = values.find_map(|value| value.strip_prefix(scheme)?.strip_prefix(' '));
        Ok(token.filter(|_| scheme != "Basic").map(|token| STANDARD.decode(token)).transpose()?)
    }
}

/// Returns the header line that carries a token.
pub fn authorization(scheme: &str, token: &[u8]) -> String {
    format!("Authorization: {scheme} {}", STANDARD.encode(token))
}

/// Sends a request such as `GET /jmap/session`, and leaves the connection open.
pub fn http_request(
    channel: &mut TlsChannel,
    request: &str,
    headers: &[&str],
    body: &str,
) -> Result<HttpResponse> {
    let headers: String = headers.iter().flat_map(|line| [line, "\r\n"]).collect();
    let length = body.len();
    let head =
        format!("{request} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n{headers}");
    channel.send(format!("{head}\r\n{body}").as_bytes())?;
    let status = channel.line()?.split(' ').nth(1).context("no status")?.parse()?;
    let mut response = HttpResponse { status, headers: Vec::new(), body: String::new() };
    while let Some((name, value)) = channel.line()?.split_once(": ") {
        response.headers.push((name.to_owned(), value.to_owned()));
    }
    let length =
        response.header("content-length").first().map_or(Ok(0), |length| length.parse())?;
    response.body = String::from_utf8(channel.bytes(length)?)?;
    Ok(response)
}

/// Sends an authenticated request. Returns the status and the server's token for this scheme.
pub(super) fn send_token(
    channel: &mut TlsChannel,
    service: Service,
    scheme: &str,
    token: &[u8],
) -> Result<(u16, Option<Vec<u8>>)> {
    let request = match service {
        Service::Dav => "PROPFIND /dav/",
        Service::Jmap => "GET /jmap/session",
        Service::ActiveSync => "OPTIONS /Microsoft-Server-ActiveSync",
        Service::Ews => "POST /EWS/Exchange.asmx",
        // In the API, Basic works on any request, while the other schemes have their own endpoint.
        _ if scheme == "Basic" => "GET /api/v1/session",
        _ => "GET /api/v1/session/negotiate",
    };
    let (header, body) = match service {
        Service::Ews => ("Content-Type: text/xml", GET_FOLDER),
        _ => ("Depth: 0", ""),
    };
    let response = http_request(channel, request, &[&authorization(scheme, token), header], body)?;
    Ok((response.status, response.token(scheme)?))
}
