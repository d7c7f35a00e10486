//! Runs a SASL exchange over each of the protocols.

use anyhow::{Result, bail};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::Service;

use super::{SaslClient, TlsChannel, TlsClientConfig, http, ldap};
use crate::node::TestNode;

/// The number of rounds after which an exchange counts as endless.
pub(super) const MAX_ROUNDS: usize = 8;
/// The maximum length of an initial response that fits into a command line in every protocol.
const MAX_INITIAL_RESPONSE: usize = 300;

/// A server reply in a line-based protocol.
enum ServerReply {
    Challenge(Vec<u8>),
    Success,
    Failure(String),
}

/// Authenticates to a service of a node over TLS and disconnects. The inner error is the server's
/// rejection.
pub fn try_login(
    node: &TestNode,
    service: Service,
    tls: &TlsClientConfig,
    mechanism: &str,
    make: &dyn Fn(&TlsChannel) -> Result<Box<dyn SaslClient>>,
) -> Result<Result<(), String>> {
    let mut outcome = login(node, service, tls, mechanism, make)?;
    // Only the response to QUIT shows that the maildrop is unlocked for the next login.
    if let (Service::Pop3, Ok(channel)) = (service, &mut outcome) {
        channel.send(b"QUIT\r\n")?;
        channel.line()?;
    }
    Ok(outcome.map(drop))
}

/// Works like [`try_login`], but returns the open connection.
pub fn login(
    node: &TestNode,
    service: Service,
    tls: &TlsClientConfig,
    mechanism: &str,
    make: &dyn Fn(&TlsChannel) -> Result<Box<dyn SaslClient>>,
) -> Result<Result<TlsChannel, String>> {
    let port = match service {
        Service::Imap => "imaps",
        Service::Pop3 => "pop3s",
        Service::Submission => "submissions",
        Service::Ldap => "ldaps",
        Service::Nntp => bail!("NNTP has no SASL mechanisms"),
        Service::Http | Service::Dav | Service::Jmap | Service::ActiveSync | Service::Ews => {
            "https"
        }
    };
    let mut channel = TlsChannel::open(node.port(port), tls)?;
    let mut client = make(&channel)?;
    let outcome = match service {
        Service::Ldap => authenticate_ldap(&mut channel, mechanism, &mut *client),
        Service::Http | Service::Dav | Service::Jmap | Service::ActiveSync | Service::Ews => {
            authenticate_http(&mut channel, service, mechanism, &mut *client)
        }
        _ => authenticate_line_based(&mut channel, service, mechanism, &mut *client),
    };
    Ok(outcome?.map(|()| channel))
}

fn authenticate_line_based(
    channel: &mut TlsChannel,
    service: Service,
    mechanism: &str,
    client: &mut dyn SaslClient,
) -> Result<Result<(), String>> {
    channel.line()?;
    let command = match service {
        Service::Imap => "a AUTHENTICATE",
        Service::Submission => {
            channel.send(b"EHLO client.example\r\n")?;
            while channel.line()?.as_bytes().get(3) == Some(&b'-') {}
            "AUTH"
        }
        _ => "AUTH",
    };
    let first = client.initial_response()?;
    let text = first.as_ref().map(|first| match first.as_slice() {
        [] => "=".to_owned(),
        bytes => STANDARD.encode(bytes),
    });
    let mut waiting = None;
    let line = match text {
        Some(text) if text.len() <= MAX_INITIAL_RESPONSE => {
            format!("{command} {mechanism} {text}\r\n")
        }
        _ => {
            waiting = first;
            format!("{command} {mechanism}\r\n")
        }
    };
    channel.send(line.as_bytes())?;
    for _ in 0..MAX_ROUNDS {
        let challenge = match parse_reply(service, &channel.line()?)? {
            ServerReply::Challenge(challenge) => challenge,
            ServerReply::Success => return Ok(Ok(())),
            ServerReply::Failure(text) => return Ok(Err(text)),
        };
        let response = match waiting.take() {
            Some(first) => first,
            None => client.respond(&challenge)?,
        };
        channel.send(format!("{}\r\n", STANDARD.encode(response)).as_bytes())?;
    }
    bail!("the exchange does not end")
}

fn parse_reply(service: Service, line: &str) -> Result<ServerReply> {
    let (challenge, done) = match service {
        Service::Imap => ("+ ", "a OK"),
        Service::Pop3 => ("+ ", "+OK"),
        _ => ("334 ", "235"),
    };
    Ok(match line.strip_prefix(challenge) {
        Some(text) => ServerReply::Challenge(STANDARD.decode(text.trim())?),
        None if line.starts_with(done) => ServerReply::Success,
        None => ServerReply::Failure(line.to_owned()),
    })
}

fn authenticate_ldap(
    channel: &mut TlsChannel,
    mechanism: &str,
    client: &mut dyn SaslClient,
) -> Result<Result<(), String>> {
    let mut token = client.initial_response()?;
    for id in 1..=MAX_ROUNDS {
        match ldap::bind(channel, u8::try_from(id)?, mechanism, token.as_deref())? {
            ldap::BindResult::Success => return Ok(Ok(())),
            ldap::BindResult::Failure(text) => return Ok(Err(text)),
            ldap::BindResult::Challenge(challenge) => token = Some(client.respond(&challenge)?),
        }
    }
    bail!("the exchange does not end")
}

fn authenticate_http(
    channel: &mut TlsChannel,
    service: Service,
    scheme: &str,
    client: &mut dyn SaslClient,
) -> Result<Result<(), String>> {
    let mut token = client.initial_response()?.unwrap_or_default();
    for _ in 0..MAX_ROUNDS {
        match http::send_token(channel, service, scheme, &token)? {
            (200..=299, _) => return Ok(Ok(())),
            (401, Some(challenge)) => token = client.respond(&challenge)?,
            (status, _) => return Ok(Err(status.to_string())),
        }
    }
    bail!("the exchange does not end")
}
