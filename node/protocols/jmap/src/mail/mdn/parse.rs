//! `MDN/parse` (RFC 9007 §2.2), which converts received read receipts to MDN objects.

use posthouse_mime::Header;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    codec::{MethodError, Object, limits, parse_arguments},
    mail::{
        MailAccount, blobs,
        blocking::run_blocking,
        message::{LeafPart, ParsedMessage},
    },
    server::{MethodCall, MethodResult},
};

/// The maximum size in bytes of the report, and the length at which longer texts are truncated.
const MAX_PART_SIZE: usize = 32 << 10;
/// The fields of RFC 8098 §3.2, each with its property.
const FIELDS: [(&str, &str); 7] = [
    ("Reporting-UA", "reportingUA"),
    ("MDN-Gateway", "mdnGateway"),
    ("Original-Recipient", "originalRecipient"),
    ("Final-Recipient", "finalRecipient"),
    ("Original-Message-ID", "originalMessageId"),
    ("Disposition", "disposition"),
    ("Error", "error"),
];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ParseRequest {
    blob_ids: Vec<String>,
}

pub(crate) async fn parse(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let ParseRequest { blob_ids } = parse_arguments(&arguments)?;
    if blob_ids.len() > limits::MAX_OBJECTS_IN_GET {
        return Err(MethodError::new("requestTooLarge", "too many blobs"));
    }
    let mail = MailAccount::from_call(call).await?;
    let (mut parsed, mut not_parsable, mut not_found) = (Value::Null, Vec::new(), Vec::new());
    for id in blob_ids {
        let Some(bytes) = blobs::read(&mail, &id).await? else {
            not_found.push(id);
            continue;
        };
        let read = move || to_object(&ParsedMessage::parse(bytes));
        match run_blocking(&mail.context, &mail.viewer, read).await? {
            Some(mdn) => parsed[id] = mdn.into(),
            None => not_parsable.push(id),
        }
    }
    let list = |ids: Vec<String>| Some(ids).filter(|ids| !ids.is_empty());
    Ok(json!({ "parsed": parsed, "notParsable": list(not_parsable), "notFound": list(not_found) }))
}

pub(super) fn is_standard_field(name: &str) -> bool {
    FIELDS.iter().any(|(field, _)| field.eq_ignore_ascii_case(name))
}

/// Returns the MDN object for a message, or `None` if the message is not an MDN.
pub(crate) fn to_object(message: &ParsedMessage) -> Option<Object> {
    let lists = message.part_lists();
    let index = lists.all.iter().position(is_report)?;
    let content = message.content(lists.all[index].part);
    if content.len() > MAX_PART_SIZE {
        return None;
    }
    let report = Header::from_bytes(content.trim_ascii_start());
    let values = |name: &str| report.all(name).map(|one| report.text(&one)).collect::<Vec<_>>();
    let extensions = report.fields().filter(|field| !is_standard_field(field.name));
    let extensions: Object =
        extensions.map(|field| (field.name.to_owned(), json!(report.text(&field)))).collect();
    let truncate = |text: String| text[..text.floor_char_boundary(MAX_PART_SIZE)].to_owned();
    let mut mdn = json!({
        "forEmailId": null,
        "subject": message.header(&message.structure.root).subject().map(truncate),
        "textBody": lists.text.first().map(|leaf| truncate(message.text(leaf.part))),
        "includeOriginalMessage": index + 1 < lists.all.len(),
        "extensionFields": (!extensions.is_empty()).then_some(extensions),
    });
    for (field, property) in FIELDS {
        let all = values(field);
        mdn[property] = match property {
            "disposition" => parse_disposition(all.first()?)?,
            "error" if !all.is_empty() => json!(all),
            _ => json!(all.first()),
        };
    }
    mdn.as_object().cloned()
}

fn is_report(leaf: &LeafPart<'_>) -> bool {
    leaf.part.kind == "message" && leaf.part.subtype.ends_with("disposition-notification")
}

/// Parses the Disposition field, and ignores the modifiers that may follow its type.
fn parse_disposition(value: &str) -> Option<Value> {
    let value = value.to_ascii_lowercase();
    let (modes, rest) = value.split_once(';')?;
    let (action, sending) = modes.split_once('/')?;
    let kind = rest.trim_start().split(['/', ' ', '(']).next()?;
    Some(json!({ "actionMode": action.trim(), "sendingMode": sending.trim(), "type": kind }))
}

#[cfg(test)]
mod tests {
    use posthouse_mta::message::{MdnSpec, build_mdn};
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn random_texts_cannot_change_the_report_of_an_mdn() {
        let pieces = ["\r\n", "\n\n", "--", "ü", ";", " ", "\0", "=?", "Disposition: a/b; deleted"];
        let mut random = StdRng::seed_from_u64(9007);
        let mut text =
            || (0..6).map(|_| pieces[random.random_range(0..9_usize)]).collect::<String>();
        for _ in 0..200 {
            let spec = MdnSpec {
                name: text(),
                from: "anna@example.test".into(),
                to: vec!["carla@far.example".into()],
                disposition_mode: "manual-action/MDN-sent-manually".into(),
                disposition_type: "displayed".into(),
                subject: Some(text()),
                text: Some(text()),
                reporting_ua: Some(format!("a{}z", text())),
                ..MdnSpec::default()
            };
            let message = build_mdn(&spec, b"Message-ID: <1@far.example>\r\n\r\n");
            let mdn = to_object(&ParsedMessage::parse(message.into())).unwrap();
            assert_eq!(mdn["disposition"]["type"], "displayed", "{spec:?}");
            assert_eq!(mdn["finalRecipient"], "rfc822; anna@example.test", "{spec:?}");
            assert_eq!(mdn["originalMessageId"], "<1@far.example>", "{spec:?}");
            assert_eq!(mdn["extensionFields"], Value::Null, "{spec:?}");
        }
    }
}
