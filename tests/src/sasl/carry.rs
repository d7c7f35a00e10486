//! Runs a SASL exchange over each of the protocols.

use anyhow::{Result, bail};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::Service;

use super::{Channel, Client, Tls, http, ldap};
use crate::node::TestNode;

/// The number of rounds after which an exchange counts as endless.
const LEGS: usize = 8;
/// The maximum length of an initial response that fits into a command line in every protocol.
const SHORT: usize = 300;

/// A server reply in a line-based protocol.
enum Said {
    Challenge(Vec<u8>),
    Done,
    Refused(String),
}

/// Authenticates to a service of a node over TLS and disconnects. The inner error is the server's
/// rejection.
pub fn attempt(
    node: &TestNode,
    service: Service,
    tls: &Tls,
    mechanism: &str,
    make: &dyn Fn(&Channel) -> Result<Box<dyn Client>>,
) -> Result<Result<(), String>> {
    Ok(sign_on(node, service, tls, mechanism, make)?.map(drop))
}

/// Works like [`try_login`], but returns the open connection.
pub fn sign_on(
    node: &TestNode,
    service: Service,
    tls: &Tls,
    mechanism: &str,
    make: &dyn Fn(&Channel) -> Result<Box<dyn Client>>,
) -> Result<Result<Channel, String>> {
    let port = match service {
        Service::Imap => "imaps",
        Service::Pop3 => "pop3s",
        Service::Submission => "submissions",
        Service::Ldap => "ldaps",
        Service::Http | Service::Dav | Service::Jmap => "https",
    };
    let mut channel = Channel::open(node.port(port), tls)?;
    let mut client = make(&channel)?;
    let outcome = match service {
        Service::Ldap => by_ldap(&mut channel, mechanism, &mut *client),
        Service::Http | Service::Dav | Service::Jmap => {
            by_http(&mut channel, mechanism, &mut *client)
        }
        _ => by_lines(&mut channel, service, mechanism, &mut *client),
    };
    Ok(outcome?.map(|()| channel))
}

fn by_lines(
    channel: &mut Channel,
    service: Service,
    mechanism: &str,
    client: &mut dyn Client,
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
    let first = client.first()?;
    let text = first.as_ref().map(|first| match first.as_slice() {
        [] => "=".to_owned(),
        bytes => STANDARD.encode(bytes),
    });
    let mut waiting = None;
    let line = match text {
        Some(text) if text.len() <= SHORT => format!("{command} {mechanism} {text}\r\n"),
        _ => {
            waiting = first;
            format!("{command} {mechanism}\r\n")
        }
    };
    channel.send(line.as_bytes())?;
    for _ in 0..LEGS {
        let challenge = match heard(service, &channel.line()?)? {
            Said::Challenge(challenge) => challenge,
            Said::Done => return Ok(Ok(())),
            Said::Refused(text) => return Ok(Err(text)),
        };
        let answer = match waiting.take() {
            Some(first) => first,
            None => client.next(&challenge)?,
        };
        channel.send(format!("{}\r\n", STANDARD.encode(answer)).as_bytes())?;
    }
    bail!("the exchange does not end")
}

fn heard(service: Service, line: &str) -> Result<Said> {
    let (challenge, done) = match service {
        Service::Imap => ("+ ", "a OK"),
        Service::Pop3 => ("+ ", "+OK"),
        _ => ("334 ", "235"),
    };
    Ok(match line.strip_prefix(challenge) {
        Some(text) => Said::Challenge(STANDARD.decode(text.trim())?),
        None if line.starts_with(done) => Said::Done,
        None => Said::Refused(line.to_owned()),
    })
}

fn by_ldap(
    channel: &mut Channel,
    mechanism: &str,
    client: &mut dyn Client,
) -> Result<Result<(), String>> {
    let mut token = client.first()?;
    for id in 1..=LEGS {
        match ldap::bind(channel, u8::try_from(id)?, mechanism, token.as_deref())? {
            ldap::Answer::Done => return Ok(Ok(())),
            ldap::Answer::Refused(text) => return Ok(Err(text)),
            ldap::Answer::Challenge(challenge) => token = Some(client.next(&challenge)?),
        }
    }
    bail!("the exchange does not end")
}

fn by_http(
    channel: &mut Channel,
    scheme: &str,
    client: &mut dyn Client,
) -> Result<Result<(), String>> {
    let mut token = client.first()?.unwrap_or_default();
    for _ in 0..LEGS {
        match http::ask(channel, scheme, &token)? {
            (200..=299, _) => return Ok(Ok(())),
            (401, Some(challenge)) => token = client.next(&challenge)?,
            (status, _) => return Ok(Err(status.to_string())),
        }
    }
    bail!("the exchange does not end")
}
