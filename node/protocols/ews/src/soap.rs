//! The SOAP 1.1 envelope of requests and responses.

use crate::{
    error::{Error, Result},
    xml::{Element, ElementExt, MESSAGES_NAMESPACE, TYPES_NAMESPACE, Xml, t},
};

pub(crate) const CONTENT_TYPE: &str = "text/xml; charset=utf-8";
const DECLARATION: &[u8] = b"<?xml version=\"1.0\" encoding=\"utf-8\"?>";
const SOAP_NAMESPACE: &str = "http://schemas.xmlsoap.org/soap/envelope/";
const NAMESPACES: [(&str, &str); 3] =
    [("xmlns:s", SOAP_NAMESPACE), ("xmlns:m", MESSAGES_NAMESPACE), ("xmlns:t", TYPES_NAMESPACE)];
const ERRORS_NAMESPACE: &str = "http://schemas.microsoft.com/exchange/services/2006/errors";

/// Returns the element of the operation.
pub(crate) fn operation(envelope: &Element) -> Result<&Element> {
    let operation = envelope.required("Body")?.children().next();
    operation.ok_or_else(|| Error::invalid_request("The request names no operation."))
}

/// Serialises an envelope with an XML declaration.
pub(crate) fn document(body: Xml) -> Vec<u8> {
    serialise(DECLARATION, Xml::new("s:", "Envelope"), body)
}

/// Serialises one envelope of a stream. Its root has no prefix, because Evolution and
/// ews-javascript-api split the stream by searching for `</Envelope>`.
pub(crate) fn stream_envelope(body: Xml) -> Vec<u8> {
    serialise(b"", Xml::new("", "Envelope").attribute("xmlns", SOAP_NAMESPACE), body)
}

fn serialise(declaration: &[u8], root: Xml, body: Xml) -> Vec<u8> {
    let version = t("ServerVersionInfo")
        .attribute("MajorVersion", 15)
        .attribute("MinorVersion", 1)
        .attribute("MajorBuildNumber", 2507)
        .attribute("MinorBuildNumber", 0)
        .attribute("Version", "Exchange2016");
    let mut out = Vec::with_capacity(body.size() + 1024);
    out.extend_from_slice(declaration);
    let mut envelope =
        root.with(Xml::new("s:", "Header").with(version)).with(Xml::new("s:", "Body").with(body));
    envelope.attributes.extend(NAMESPACES.map(|(name, uri)| (name, uri.to_owned())));
    envelope.write(&mut out);
    out
}

/// Returns the body of the response to a request whose operation is not known.
pub(crate) fn fault(error: &Error) -> Xml {
    let detail = |name| Xml::new("e:", name).attribute("xmlns:e", ERRORS_NAMESPACE);
    let details = [detail("ResponseCode").text(error.code), detail("Message").text(&error.text)];
    Xml::new("s:", "Fault")
        .with(Xml::new("", "faultcode").text(format!("t:{}", error.code)))
        .with(Xml::new("", "faultstring").text(&error.text))
        .with(Xml::new("", "detail").with_all(details))
}
