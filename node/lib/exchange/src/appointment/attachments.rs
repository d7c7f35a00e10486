//! The files of an appointment, including the images of its formatted description.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_groupware::{
    attachment::{digest, find},
    js::{LINK_IS_DISPLAYED, MAX_ATTACHMENT_BYTES, embed_attachment},
};
use serde_json::{Value, json};

use super::{AppointmentError, Event};
use crate::{merge::text, message::NewAttachment};

/// The number of hexadecimal digits of a digest that make up a key.
const KEY_DIGITS: usize = 16;

/// The description of an attached file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventAttachment {
    /// Identifies the file by its content, so it stays valid when the event changes.
    pub key: u64,
    pub name: String,
    pub media_type: String,
    pub size: usize,
    pub content_id: Option<String>,
    /// Whether the file is displayed within the description.
    pub is_inline: bool,
}

impl EventAttachment {
    fn new(key: u64, name: &str, media_type: &str, size: usize) -> Self {
        let name = if name.is_empty() { "attachment" } else { name };
        let media_type = stated_or_guessed(media_type, name);
        Self { key, name: name.to_owned(), media_type, size, content_id: None, is_inline: false }
    }

    /// Returns the key that a file has once it is attached.
    pub fn key_of(content: &[u8]) -> u64 {
        parse_key(&digest(&STANDARD.encode(content))).unwrap_or_default()
    }
}

fn stated_or_guessed(media_type: &str, name: &str) -> String {
    match media_type.split(';').next().unwrap_or_default().trim() {
        "" => mime_guess::from_path(name).first_or_octet_stream().to_string(),
        stated => stated.to_owned(),
    }
}

/// The id of a file's link is its digest. Other links have short numbers.
fn parse_key(link_id: &str) -> Option<u64> {
    u64::from_str_radix(link_id.get(..KEY_DIGITS)?, 16).ok()
}

pub(super) fn read(record: &Value) -> Vec<EventAttachment> {
    let links = record["links"].as_object().into_iter().flatten();
    let files = links.filter_map(|(id, link)| {
        let size = usize::try_from(link["size"].as_u64()?).ok()?;
        let name = text(&link["title"]);
        Some(EventAttachment {
            content_id: link["cid"].as_str().map(Into::into),
            is_inline: link[LINK_IS_DISPLAYED] == true,
            ..EventAttachment::new(parse_key(id)?, name, text(&link["contentType"]), size)
        })
    });
    files.collect()
}

impl Event<'_> {
    /// Returns a file of the series or of one of its occurrences, with its content.
    pub fn attachment(&self, key: u64) -> Option<(EventAttachment, Vec<u8>)> {
        let file = find(self.calendar, &format!("{key:0KEY_DIGITS$x}"))?;
        let description = EventAttachment {
            content_id: file.content_id,
            is_inline: file.is_displayed,
            ..EventAttachment::new(key, &file.name, &file.media_type, file.content.len())
        };
        Some((description, file.content))
    }
}

/// The files to add and to remove. Applying it a second time changes nothing.
#[derive(Clone, Debug, Default)]
pub struct AttachmentPatch {
    pub added: Vec<NewAttachment>,
    /// The [keys](EventAttachment::key) of the files to remove.
    pub removed: Vec<u64>,
}

impl AttachmentPatch {
    pub(super) fn merge(&self, record: &mut Value) -> Result<(), AppointmentError> {
        if let Some(Value::Object(links)) = record.get_mut("links") {
            links.retain(|id, _| parse_key(id).is_none_or(|key| !self.removed.contains(&key)));
        }
        let mut size: usize = read(record).iter().map(|file| file.size).sum();
        for new in &self.added {
            let id = digest(&STANDARD.encode(&new.content));
            if !record["links"][&id].is_null() {
                continue;
            }
            size += new.content.len();
            if size > MAX_ATTACHMENT_BYTES {
                return Err(AppointmentError::TooLarge);
            }
            record["links"][id] = new_link(new);
        }
        Ok(())
    }
}

fn new_link(new: &NewAttachment) -> Value {
    let media_type = stated_or_guessed(&new.media_type, &new.name);
    // An attached message is named after its subject, and needs an extension as a file.
    let lacks_extension = media_type == "message/rfc822" && !new.name.ends_with(".eml");
    let name = format!("{}{}", new.name, if lacks_extension { ".eml" } else { "" });
    let mut link = json!({ "title": name, "contentType": media_type });
    if let Some(id) = &new.content_id {
        link["cid"] = id.as_str().into();
    }
    if new.is_inline {
        link[LINK_IS_DISPLAYED] = true.into();
    }
    embed_attachment(&mut link, &new.content);
    link
}
