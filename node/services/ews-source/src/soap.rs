//! The envelopes of requests and responses, and the errors that they report.

use std::time::Duration;

use posthouse_ews_types::xml::{
    Element, ElementExt, MESSAGES_NAMESPACE, TYPES_NAMESPACE, Xml, m, parse_bool, t,
};
use posthouse_import::SourceError;
use posthouse_net::xml::Node;

use crate::addresses::is_smtp;

pub(crate) const NOT_PRIMARY: &str = "ErrorNonPrimarySmtpAddress";
const SOAP_NAMESPACE: &str = "http://schemas.xmlsoap.org/soap/envelope/";
/// The response codes with which Exchange throttles a client.
const THROTTLED: [&str; 4] = [
    "ErrorExceededConnectionCount",
    "ErrorExceededFindCountLimit",
    "ErrorServerBusy",
    "ErrorTooManyObjectsOpened",
];
/// The response codes of failures that pass without intervention.
const TRANSIENT: [&str; 9] = [
    "ErrorADUnavailable",
    "ErrorConnectionFailed",
    "ErrorInsufficientResources",
    "ErrorInternalServerTransientError",
    "ErrorMailboxFailover",
    "ErrorMailboxMoveInProgress",
    "ErrorMailboxStoreUnavailable",
    "ErrorNoRespondingCASInDestinationSite",
    "ErrorTimeoutExpired",
];

/// The reason why a request, or one part of a batch, has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// The failure does not depend on what was requested.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The server asks the client to wait, possibly for a given time.
    #[error("the server is busy")]
    Throttled(Option<Duration>),
    /// The server has refused this request.
    #[error("{text} ({code})")]
    Refused { code: String, text: String },
    /// The server wants the mailbox to be named by this address.
    #[error("its primary address is {0}")]
    NotPrimary(String),
    /// The response is too large or malformed.
    #[error("{0}")]
    Unreadable(String),
}

pub(crate) type CallResult<T> = Result<T, CallError>;

impl CallError {
    pub(crate) fn has_code(&self, codes: &[&str]) -> bool {
        matches!(self, Self::Refused { code, .. } if codes.contains(&code.as_str()))
    }

    pub(crate) fn malformed(what: &str) -> Self {
        Self::Unreadable(format!("the server's response {what}"))
    }

    /// Returns the error for a request that concerns one folder.
    pub(crate) fn for_folder(self) -> SourceError {
        match self {
            Self::Source(error) => error,
            other => SourceError::FolderUnreadable(other.to_string()),
        }
    }

    /// Reads the `detail` of a fault, or a response message.
    fn parse(element: &Element, text: Option<String>) -> Self {
        let code = element.text_of("ResponseCode").unwrap_or_else(|| "SOAP fault".to_owned());
        let text = text.unwrap_or_default();
        let text = text.trim_end_matches('.').chars().take(200).collect();
        let detail = |name| {
            let is_wanted = |one: &&Element| one.attribute_named("Name") == Some(name);
            element.list("MessageXml").find(is_wanted).map(|one| one.text().trim().to_owned())
        };
        // An internal server error can wrap its cause.
        let cause = detail("InnerErrorResponseCode").unwrap_or_default();
        let is_among = |codes: &[&str]| codes.contains(&&*code) || codes.contains(&&*cause);
        if is_among(&THROTTLED) {
            let delay = detail("BackOffMilliseconds").and_then(|text| text.parse().ok());
            return Self::Throttled(delay.map(Duration::from_millis));
        }
        if is_among(&TRANSIENT) {
            return SourceError::Transient(Self::Refused { code, text }.to_string()).into();
        }
        match detail("Primary").filter(|address| code == NOT_PRIMARY && is_smtp(address)) {
            Some(address) => Self::NotPrimary(address),
            None => Self::Refused { code, text },
        }
    }
}

/// Serialises a request.
pub(crate) fn envelope(version: &str, impersonated: Option<&str>, operation: Xml) -> Vec<u8> {
    let impersonation = impersonated.map(|address| {
        t("ExchangeImpersonation").with(t("ConnectingSID").with(t("SmtpAddress").text(address)))
    });
    let header = Xml::new("s:", "Header")
        .with(t("RequestServerVersion").attribute("Version", version))
        .with_all(impersonation);
    let mut out = b"<?xml version=\"1.0\" encoding=\"utf-8\"?>".to_vec();
    Xml::new("s:", "Envelope")
        .attribute("xmlns:s", SOAP_NAMESPACE)
        .attribute("xmlns:m", MESSAGES_NAMESPACE)
        .attribute("xmlns:t", TYPES_NAMESPACE)
        .with(header)
        .with(Xml::new("s:", "Body").with(operation))
        .write(&mut out);
    out
}

/// Returns a shape with a base and these `FieldURI`s, which are separated by spaces.
pub(crate) fn shape(name: &'static str, base: &str, fields: &str, extended: Vec<Xml>) -> Xml {
    let fields = fields.split_whitespace().map(|uri| t("FieldURI").attribute("FieldURI", uri));
    m(name)
        .with(t("BaseShape").text(base))
        .with_all(t("AdditionalProperties").list(fields.chain(extended)))
}

/// Exchange writes each character of a user's text that XML forbids as a reference, such as a NUL
/// or half of a surrogate pair.
fn without_invalid_references(document: &[u8]) -> String {
    let document = String::from_utf8_lossy(document);
    let mut parts = document.split("&#x");
    let mut repaired = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (digits, rest) = part.split_once(';').unwrap_or_default();
        match u32::from_str_radix(digits, 16) {
            Ok(0..=8 | 0xb | 0xc | 0xe..=0x1f | 0xd800..=0xdfff | 0xfffe | 0xffff) => {
                repaired.push_str(rest);
            }
            _ => repaired.extend(["&#x", part]),
        }
    }
    repaired
}

/// Parses an envelope, and returns the content of its body.
pub(crate) fn parse_body(document: &[u8]) -> CallResult<Element> {
    let parse = |bytes: &[u8]| Element::parse_up_to(bytes, usize::MAX);
    let repaired = |_| parse(without_invalid_references(document).as_bytes());
    let envelope = parse(document).or_else(repaired);
    let envelope = envelope.map_err(|error| {
        CallError::malformed(&format!("cannot be parsed: {}", error.reason().trim_end_matches('.')))
    })?;
    let content = into_list(envelope, "Body").next();
    let content = content.ok_or_else(|| CallError::malformed("is not a SOAP message"))?;
    match content.local_name() {
        "Fault" => {
            let detail = content.child_named("detail").unwrap_or(&content);
            Err(CallError::parse(detail, content.text_of("faultstring")))
        }
        _ => Ok(content),
    }
}

/// Returns a response message unless it reports an error. Some operations keep the status in a
/// child, beside their results.
pub(crate) fn check(message: Element) -> CallResult<Element> {
    let status = message.child_named("ResponseMessage").unwrap_or(&message);
    let is_stopped = status.text_of("ResponseCode").as_deref() == Some(BATCH_STOPPED);
    match status.attribute_named("ResponseClass") {
        Some("Success" | "Warning") if !is_stopped => Ok(message),
        _ => Err(CallError::parse(status, status.text_of("MessageText"))),
    }
}

/// The response code for the parts of a batch that follow a failed one.
pub(crate) const BATCH_STOPPED: &str = "ErrorBatchProcessingStopped";

fn into_children(element: Element) -> impl Iterator<Item = Element> {
    element.nodes.into_iter().filter_map(|node| match node {
        Node::Element(child) => Some(child),
        Node::Text(_) => None,
    })
}

/// Works like [`ElementExt::list`] without copying, because the children can be large.
pub(crate) fn into_list(element: Element, name: &str) -> impl Iterator<Item = Element> + use<> {
    into_children(element).find(|one| one.local_name() == name).into_iter().flat_map(into_children)
}

/// Returns the `Id` of a child such as `ItemId`.
pub(crate) fn id_of<'e>(element: &'e Element, child: &str) -> Option<&'e str> {
    element.child_named(child)?.attribute_named("Id")
}

pub(crate) fn flag(element: &Element, child: &str) -> Option<bool> {
    parse_bool(&element.child_named(child)?.text())
}

pub(crate) fn number(element: &Element, child: &str) -> Option<u64> {
    element.child_named(child)?.value().ok()
}

pub(crate) fn time(element: &Element, child: &str) -> Option<i64> {
    element.child_named(child)?.time_value().ok()
}
