//! Message disposition notifications (RFC 8098), which users know as read receipts.

use std::collections::BTreeMap;

use posthouse_filter::auth_results::strip_internal;
use posthouse_mime::{
    Header,
    compose::{MimeWriter, TransferEncoding, format_mailbox, single_line},
    parse_addresses,
    privacy::is_private,
};

use super::{strip_delivery_fields, with_sensitivity};
use crate::notices::{Catalogue, Text};

/// The maximum number of characters of the original subject that an MDN quotes.
const MAX_SUBJECT_CHARS: usize = 200;

/// The input for building an MDN.
#[derive(Clone, Debug, Default)]
pub struct MdnSpec {
    /// A random number, from which the MIME boundary is formed.
    pub id: u128,
    /// The display name of the user who issues the MDN.
    pub name: String,
    /// The address of that user, which is also the final recipient.
    pub from: String,
    /// The addresses that [`mdn_recipients`] returned.
    pub to: Vec<String>,
    /// The action mode and the sending mode, such as `manual-action/MDN-sent-manually`.
    pub disposition_mode: String,
    /// The disposition type in lower case, such as `displayed`.
    pub disposition_type: String,
    /// The subject, if it is not to be taken from `texts`.
    pub subject: Option<String>,
    /// The human-readable part, if it is not to be taken from `texts`.
    pub text: Option<String>,
    pub texts: Catalogue,
    pub reporting_ua: Option<String>,
    /// Further fields of the report. The caller must validate their names.
    pub extension_fields: BTreeMap<String, String>,
    /// Whether the MDN returns the original message.
    pub include_original: bool,
}

/// Returns the addresses for which a message requests an MDN. The list is empty if the message is
/// itself an MDN (RFC 8098 §2.1).
pub fn mdn_recipients(header: &Header<'_>) -> Vec<String> {
    let last = |name: &str| header.all(name).last().map(|field| header.text(&field));
    let content_type = last("Content-Type").unwrap_or_default().to_ascii_lowercase();
    if content_type.contains("disposition-notification") {
        return Vec::new();
    }
    let all = parse_addresses(&last("Disposition-Notification-To").unwrap_or_default(), usize::MAX);
    all.into_iter().filter_map(|one| Some(format!("{}@{}", one.mailbox?, one.host?))).collect()
}

/// Builds the MDN for `original`. It has no Date and no Message-ID, because submission adds them.
pub fn build_mdn(spec: &MdnSpec, original: &[u8]) -> Vec<u8> {
    let header = Header::parse(original);
    let quoted: String = single_line(&header.subject().unwrap_or_default())
        .chars()
        .take(MAX_SUBJECT_CHARS)
        .collect();
    let values = [("subject", quoted.as_str()), ("recipient", spec.from.as_str())];
    let (subject, text) = match spec.disposition_type.as_str() {
        "displayed" => (Text::MdnDisplayedSubject, Text::MdnDisplayed),
        _ => (Text::MdnProcessedSubject, Text::MdnProcessed),
    };
    let subject = spec.subject.clone().unwrap_or_else(|| spec.texts.format(subject, &values));
    let text = spec.text.clone().unwrap_or_else(|| spec.texts.format(text, &values));
    let report = report_fields(spec, &header);
    // RFC 6533 §5 defines a separate media type for a report that contains UTF-8.
    let prefix = if report.is_ascii() { "" } else { "global-" };
    let report_type = format!("{prefix}disposition-notification");
    let part = |media_type: &str| MimeWriter::new().field("Content-Type", media_type);
    let mut parts = vec![
        part("text/plain; charset=utf-8").body(TransferEncoding::QuotedPrintable, text.as_bytes()),
        part(&format!("message/{report_type}")).body(TransferEncoding::identity(&report), &report),
    ];
    if spec.include_original {
        let stripped = strip_internal(original);
        let returned = strip_delivery_fields(stripped.as_deref().unwrap_or(original));
        parts.push(part("message/rfc822").body(TransferEncoding::identity(returned), returned));
    }
    let to: Vec<_> = spec.to.iter().map(|address| format_mailbox("", address)).collect();
    let media_type = format!("multipart/report; report-type={report_type}");
    let mdn = MimeWriter::new()
        .field("From", &format_mailbox(&spec.name, &spec.from))
        .field("To", &to.join(", "))
        .text_field("Subject", &subject)
        .field("Auto-Submitted", "auto-replied")
        .field("MIME-Version", "1.0")
        .multipart(&media_type, &format!("=_{:032x}", spec.id), parts);
    with_sensitivity(mdn, is_private(original))
}

/// Builds the machine-readable part, with its fields in the order of RFC 8098 §3.1.
fn report_fields(spec: &MdnSpec, original: &Header<'_>) -> Vec<u8> {
    let copied = |name: &str| original.all(name).next().map(|field| original.text(&field));
    let address_type = if spec.from.is_ascii() { "rfc822" } else { "utf-8" };
    let standard = [
        ("Reporting-UA", spec.reporting_ua.clone()),
        ("Original-Recipient", copied("Original-Recipient")),
        ("Final-Recipient", Some(format!("{address_type}; {}", spec.from))),
        ("Original-Message-ID", copied("Message-ID")),
        ("Disposition", Some(format!("{}; {}", spec.disposition_mode, spec.disposition_type))),
    ];
    let standard = standard.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let mut writer = MimeWriter::new();
    for (name, value) in standard.chain(spec.extension_fields.clone()) {
        writer = writer.field(&name, &single_line(&value));
    }
    writer.verbatim_body(&[])
}
