//! Converts inline attachments (RFC 5545 §3.8.1.1) to and from JSCalendar links.
//!
//! A link carries no content. Its `blobId` consists of the id of the calendar object, an underscore
//! and a digest of the content, so it stays valid when other attachments are added or removed.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine, engine::general_purpose::STANDARD};
use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};
use serde_json::{Value, json};

use super::{
    ValueResult,
    convert::{entries, set_non_empty, text},
};
use crate::{
    attachment::{
        CONTENT_ID, DIGEST_LEN, IS_DISPLAYED, digest, file_name, find, inline_line, is_inline,
    },
    calendar::Calendar,
    content_line::{Component, Property, set_parameter},
};

/// The total size of files that fits into an object after Base64 encoding and line folding.
pub const MAX_ATTACHMENT_BYTES: usize = 14 << 20;
/// The member of a link that holds the content of a new attachment.
const CONTENT: &str = "base64";
/// The member of a link whose file is displayed within the description (RFC 8984 §3.3).
pub const LINK_IS_DISPLAYED: &str = "posthouse.invalid:isDisplayed";

/// Splits the blob id of an attachment into the id of its calendar object and its digest. Returns
/// `None` for any other blob id.
pub fn split_attachment_id(blob_id: &str) -> Option<(&str, &str)> {
    let is_digest =
        |text: &str| text.len() == DIGEST_LEN && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    blob_id.rsplit_once('_').filter(|(_, suffix)| is_digest(suffix))
}

/// Returns the content of the attachment with the digest `wanted`.
pub fn attachment_content(calendar: &Calendar<'_>, wanted: &str) -> Option<Vec<u8>> {
    find(calendar, wanted).map(|file| file.content)
}

/// Adds the content to a link, so that an update can store it as an attachment.
pub fn embed_attachment(link: &mut Value, content: &[u8]) {
    link[CONTENT] = STANDARD.encode(content).into();
}

/// Adds the attachments of `item` to the links of `record`. `object_id` begins their blob ids.
pub(super) fn read(item: Component<'_>, object_id: &str, record: &mut Value) {
    for line in item.properties().filter(|line| is_inline(*line)) {
        let base64 = line.value();
        let (key, size) = (digest(&base64), base64.trim_end_matches('=').len() * 3 / 4);
        let blob_id = format!("{object_id}_{key}");
        let mut link =
            json!({ "@type": "Link", "rel": "enclosure", "blobId": blob_id, "size": size });
        set_non_empty(&mut link, "title", file_name(line));
        set_non_empty(&mut link, "contentType", line.parameter("FMTTYPE"));
        set_non_empty(&mut link, "cid", line.parameter(CONTENT_ID));
        if line.has_parameter(IS_DISPLAYED, "TRUE") {
            link[LINK_IS_DISPLAYED] = true.into();
        }
        record["links"][key] = link;
    }
}

/// Returns the digest of a link's content, or `None` if the link is not an inline attachment.
fn digest_of(link: &Value) -> Option<String> {
    let stored = || Some(split_attachment_id(link["blobId"].as_str()?)?.1.to_owned());
    link[CONTENT].as_str().map(digest).or_else(stored)
}

/// Returns a record that has only those links of `record` that are not inline attachments.
pub(super) fn other_links(record: &Value) -> Value {
    let Value::Object(all) = &record["links"] else { return json!({ "links": record["links"] }) };
    let others = all.iter().filter(|(_, link)| digest_of(link).is_none());
    let others = others.map(|(key, link)| (key.clone(), link.clone()));
    json!({ "links": Value::Object(others.collect()) })
}

/// Adds and removes attachments to match `links`. The lines of the others stay unchanged.
pub(super) fn write(part: &mut IcalCst<'_>, links: &Value) -> ValueResult {
    let all = entries(links)?.into_iter();
    let wanted: BTreeMap<String, &Value> =
        all.filter_map(|(_, link)| Some((digest_of(link)?, link))).collect();
    let mut stored = BTreeSet::new();
    part.items.retain(|item| match item {
        IcalItem::Prop(line) if is_inline(Property(line)) => {
            let key = digest(&Property(line).value());
            let is_wanted = wanted.contains_key(&key);
            stored.insert(key);
            is_wanted
        }
        _ => true,
    });
    for (key, link) in wanted {
        if !stored.contains(&key) {
            part.push_line(new_line(link)?);
        }
    }
    Ok(())
}

fn new_line(link: &Value) -> ValueResult<IcalLine<'static>> {
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
    let content = link[CONTENT].as_str().filter(|content| content.bytes().all(is_base64));
    let content = content.ok_or("refers to an attachment that does not exist")?;
    let mut line = inline_line(text(&link["title"])?, text(&link["contentType"])?, content);
    set_parameter(&mut line, CONTENT_ID, text(&link["cid"])?);
    set_parameter(
        &mut line,
        IS_DISPLAYED,
        if link[LINK_IS_DISPLAYED] == true { "TRUE" } else { "" },
    );
    Ok(line)
}
