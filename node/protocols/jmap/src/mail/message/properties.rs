//! Computes the Email properties that are derived from the message content (RFC 8621 §4.1).

use std::{
    cell::{Cell, OnceCell},
    collections::BTreeSet,
};

use posthouse_filter::noted::{Rating, Trust};
use posthouse_groupware::Calendar;
use posthouse_mime::{Header, MailEnvelope, Part};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Leaf, Letter, content_id,
    fields::{self, Named},
    letter::Lists,
    media_type,
};
use crate::{
    codec::{MethodError, Object, arguments, limits},
    mail::view::{self, Place, Survey},
};

/// The metadata properties, which the store maintains.
pub(crate) const STORED: [&str; 7] =
    ["id", "blobId", "threadId", "mailboxIds", "keywords", "size", "receivedAt"];
/// The properties that the store caches for message lists.
const LISTED: [&str; 10] = [
    "messageId",
    "inReplyTo",
    "from",
    "to",
    "cc",
    "bcc",
    "subject",
    "sentAt",
    "hasAttachment",
    "preview",
];
/// The remaining properties that are returned by default.
const USUAL: [&str; 7] =
    ["references", "sender", "replyTo", "bodyValues", "textBody", "htmlBody", "attachments"];
const OTHERS: [&str; 8] = [
    "headers",
    "bodyStructure",
    "trust",
    "rating",
    "remotePictures",
    "invitation",
    "files",
    "quotedHtml",
];
const OF_PARTS: [&str; 10] = [
    "partId",
    "blobId",
    "size",
    "name",
    "type",
    "charset",
    "disposition",
    "cid",
    "language",
    "location",
];
/// The maximum size in bytes of a calendar part that is parsed for an invitation.
const MAX_INVITATION: usize = 1 << 20;

/// The arguments of `Email/get` and `Email/parse` that select properties and body values.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Wishes {
    properties: Option<Vec<String>>,
    body_properties: Option<Vec<String>>,
    fetch_text_body_values: Option<bool>,
    #[serde(rename = "fetchHTMLBodyValues")]
    fetch_html_body_values: Option<bool>,
    fetch_all_body_values: Option<bool>,
    max_body_value_bytes: Option<usize>,
}

impl Wishes {
    /// Parses and validates the arguments. If `with_metadata` is set, the default properties
    /// include [`METADATA_PROPERTIES`].
    pub(crate) fn read(all: &Object, stored: bool) -> Result<Self, MethodError> {
        let mut wishes: Self = arguments(all)?;
        let owned = |name: &&str| (*name).to_owned();
        let usual = STORED.iter().filter(|_| stored).chain(&LISTED).chain(&USUAL);
        let properties = wishes.properties.get_or_insert_with(|| usual.map(owned).collect());
        let of_parts =
            wishes.body_properties.get_or_insert_with(|| OF_PARTS.iter().map(owned).collect());
        if properties.len().max(of_parts.len()) > limits::PROPERTIES {
            return Err(MethodError::new("requestTooLarge", "too many properties"));
        }
        let lists: [&[&str]; 4] = [&STORED, &LISTED, &USUAL, &OTHERS];
        let unknown = properties
            .iter()
            .filter(|name| !lists.iter().any(|list| list.contains(&name.as_str())));
        let is_of_parts =
            |name: &str| OF_PARTS.contains(&name) || matches!(name, "headers" | "subParts");
        let mut unknown = unknown.chain(of_parts.iter().filter(|name| !is_of_parts(name)));
        if let Some(other) = unknown.find(|name| Named::read(name).is_none()) {
            return Err(MethodError::invalid(format!("there is no property {other}")));
        }
        for list in [properties, of_parts] {
            list.sort();
            list.dedup();
        }
        Ok(wishes)
    }

    pub(crate) fn only(property: &str) -> Self {
        let of_parts = OF_PARTS.map(str::to_owned).into();
        Self {
            properties: Some(vec![property.to_owned()]),
            body_properties: Some(of_parts),
            ..Self::default()
        }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.properties.iter().flatten().map(String::as_str)
    }

    pub(crate) fn needs_structure(&self) -> bool {
        self.names().any(|name| !STORED.contains(&name))
    }

    pub(crate) fn needs_bytes(&self) -> bool {
        self.names().any(|name| !STORED.contains(&name) && !LISTED.contains(&name))
    }
}

/// Returns a property that is available from the stored envelope.
pub(crate) fn of_envelope(envelope: &MailEnvelope, property: &str) -> Option<Value> {
    let people = |list: &[_]| if list.is_empty() { Value::Null } else { fields::flat(list) };
    let ids = |text: &Option<String>| text.as_deref().map_or(Value::Null, fields::message_ids);
    Some(match property {
        "messageId" => ids(&envelope.message_id),
        "inReplyTo" => ids(&envelope.in_reply_to),
        "from" => people(&envelope.from),
        "to" => people(&envelope.to),
        "cc" => people(&envelope.cc),
        "bcc" => people(&envelope.bcc),
        "subject" => json!(envelope.subject.as_deref().map(fields::text)),
        "sentAt" => json!(envelope.date.as_deref().and_then(fields::date)),
        _ => return None,
    })
}

/// The approximate number of bytes that may still be added to a response. The limit is needed
/// because a few properties can request the same data many times.
pub(crate) struct Room(Cell<Option<usize>>);

impl Default for Room {
    fn default() -> Self {
        Self(Cell::new(Some(limits::ANSWERS)))
    }
}

impl Room {
    pub(crate) fn take(&self, bytes: usize) -> Result<(), MethodError> {
        self.0.set(self.0.get().and_then(|left| left.checked_sub(bytes)));
        let error = || MethodError::new("requestTooLarge", "the answer is too large: ask for less");
        self.0.get().map(drop).ok_or_else(error)
    }
}

type Told = Result<Value, MethodError>;

/// Computes the requested properties of one message.
pub(crate) struct Teller<'a> {
    letter: &'a Letter,
    place: &'a Place,
    wishes: &'a Wishes,
    room: &'a Room,
    lists: Lists<'a>,
    sizes: Vec<OnceCell<usize>>,
    survey: OnceCell<Survey>,
}

impl<'a> Teller<'a> {
    pub(crate) fn new(
        letter: &'a Letter,
        place: &'a Place,
        wishes: &'a Wishes,
        room: &'a Room,
    ) -> Self {
        let lists = letter.lists();
        let sizes = vec![OnceCell::new(); lists.all.len()];
        Self { letter, place, wishes, room, lists, sizes, survey: OnceCell::new() }
    }

    /// Adds the requested properties that `record` does not have yet.
    pub(crate) fn complete(&self, record: &mut Object) -> Result<(), MethodError> {
        for name in self.wishes.names() {
            if !record.contains_key(name) {
                record.insert(name.to_owned(), self.property(name)?);
            }
        }
        Ok(())
    }

    fn property(&self, name: &str) -> Told {
        let (root, lists) = (&self.letter.structure.root, &self.lists);
        let header = self.letter.header(root);
        if let Some(value) = of_envelope(&self.letter.structure.envelope, name) {
            return Ok(value);
        }
        Ok(match name {
            "blobId" => json!(self.place.blob),
            "size" => json!(self.letter.bytes.len()),
            "bodyStructure" => self.tree(root, &mut 0)?,
            "bodyValues" => self.values()?,
            "textBody" => self.list(&lists.text)?,
            "htmlBody" => self.list(&lists.html)?,
            "attachments" => self.list(&lists.attachments)?,
            "files" => self.list(&self.files())?,
            "hasAttachment" => json!(!self.files().is_empty()),
            "preview" => json!(view::words(self.letter).chars().take(256).collect::<String>()),
            "trust" => trust(&header),
            "rating" => Rating::of(&header).map_or(Value::Null, |found| rating(&found)),
            "invitation" => self.invitation().unwrap_or_default(),
            "remotePictures" if self.survey().remote.is_empty() => json!("none"),
            "remotePictures" if self.place.allows_remote => json!("blocked"),
            "remotePictures" => json!("forbidden"),
            "quotedHtml" => {
                let html = view::quoted(self.letter, self.place);
                self.room.take(html.len())?;
                html.into()
            }
            _ => self.of_header(&header, name, Named::of_email(name))?,
        })
    }

    fn of_header(&self, header: &Header<'_>, name: &str, named: Option<Named<'_>>) -> Told {
        self.room.take(header.bytes().len() / if named.is_some() { 4 } else { 1 })?;
        let one = |field| json!({ "value": fields::raw(&field), "name": field.name });
        Ok(match named {
            Some(named) => named.value(header),
            None if name == "headers" => header.fields().take(10_000).map(one).collect(),
            None => Value::Null,
        })
    }

    fn survey(&self) -> &Survey {
        self.survey.get_or_init(|| view::survey(self.letter))
    }

    /// Returns the parts that users regard as attachments. These include photos between paragraphs,
    /// which users expect to be able to save.
    fn files(&self) -> Vec<Leaf<'a>> {
        let between = self.lists.html.iter().filter(|leaf| leaf.part.kind != "text");
        let numbers: BTreeSet<_> =
            self.lists.attachments.iter().chain(between).map(|leaf| leaf.number).collect();
        // Invitations often contain the event twice: as an alternative body part and as an attached
        // file.
        let is_ics = |leaf: &Leaf<'_>| leaf.part.file_name().is_some() && is_calendar(leaf);
        let has_ics = self.lists.all.iter().any(is_ics);
        let is_file = |leaf: &Leaf<'_>| {
            let is_twice = has_ics && is_calendar(leaf) && !is_ics(leaf);
            !is_twice
                && numbers.contains(&leaf.number)
                && !self.survey().named.contains(&leaf.number)
        };
        self.lists.all.iter().copied().filter(is_file).collect()
    }

    fn invitation(&self) -> Option<Value> {
        let leaf = self.lists.all.iter().find(|leaf| is_calendar(leaf))?;
        let text = Some(self.letter.text(leaf.part)).filter(|text| text.len() <= MAX_INVITATION)?;
        let calendar = Calendar::parse(text.as_bytes()).ok()?;
        let method = calendar.whole().text("METHOD").map(|method| method.into_owned());
        let method =
            method.or_else(|| leaf.part.param("method")).map(|method| method.to_uppercase());
        Some(
            json!({ "uid": calendar.uid()?, "method": method, "blobId": self.place.blob_of(leaf.number) }),
        )
    }

    fn list(&self, leaves: &[Leaf<'_>]) -> Told {
        leaves
            .iter()
            .map(|leaf| self.part(leaf.part, Some(leaf.number)).map(Value::Object))
            .collect()
    }

    /// Returns the `bodyStructure` of a part. `count` is the number of leaf parts that precede it.
    fn tree(&self, part: &Part, count: &mut usize) -> Told {
        if part.children.is_empty() {
            *count += 1;
            return self.part(part, Some(*count)).map(Value::Object);
        }
        let mut told = self.part(part, None)?;
        let children = part.children.iter().map(|child| self.tree(child, count));
        told.insert("subParts".to_owned(), children.collect::<Told>()?);
        Ok(told.into())
    }

    fn part(&self, part: &Part, number: Option<usize>) -> Result<Object, MethodError> {
        let mut told = Object::new();
        for name in self.wishes.body_properties.iter().flatten() {
            self.room.take(64 + name.len())?;
            let size =
                |size: &OnceCell<usize>| *size.get_or_init(|| self.letter.content(part).len());
            let value = match name.as_str() {
                "partId" => json!(number.map(|number| number.to_string())),
                "blobId" => json!(number.map(|number| self.place.blob_of(number))),
                "size" => {
                    json!(number.and_then(|number| self.sizes.get(number - 1)).map_or(0, size))
                }
                "name" => json!(part.file_name().map(|name| fields::text(&name))),
                "type" => json!(media_type(part)),
                "charset" => {
                    json!(
                        part.param("charset")
                            .or_else(|| (part.kind == "text").then(|| "us-ascii".into()))
                    )
                }
                "disposition" => json!(part.disposition.as_ref().map(|(how, _)| how)),
                "cid" => json!(content_id(part)),
                "language" => json!(Some(&part.language).filter(|all| !all.is_empty())),
                "location" => json!(part.location),
                "subParts" => Value::Null,
                _ => self.of_header(&self.letter.header(part), name, Named::read(name))?,
            };
            told.insert(name.clone(), value);
        }
        Ok(told)
    }

    fn values(&self) -> Told {
        let (wishes, lists) = (self.wishes, &self.lists);
        let asked = [
            (wishes.fetch_text_body_values, &lists.text),
            (wishes.fetch_html_body_values, &lists.html),
            (wishes.fetch_all_body_values, &lists.all),
        ];
        let leaves =
            asked.into_iter().filter(|(is, _)| *is == Some(true)).flat_map(|(_, list)| list);
        let mut values = Object::new();
        for Leaf { number, part } in leaves.filter(|leaf| leaf.part.kind == "text") {
            if values.contains_key(&number.to_string()) {
                continue;
            }
            let text = self.letter.text(part);
            let most = wishes.max_body_value_bytes.filter(|most| *most > 0).unwrap_or(usize::MAX);
            let mut value = &text[..text.floor_char_boundary(most)];
            let is_cut = value.len() < text.len();
            // HTML is not truncated inside a tag.
            if let Some(open) = value.rfind(['<', '>']).filter(|_| is_cut && part.subtype == "html")
            {
                value = if value[open..].starts_with('<') { &value[..open] } else { value };
            }
            self.room.take(value.len())?;
            let told = json!({ "value": value, "isEncodingProblem": self.is_garbled(part, &text), "isTruncated": is_cut });
            values.insert(number.to_string(), told);
        }
        Ok(values.into())
    }

    /// Returns whether the charset or transfer encoding is unknown or invalid, so that the decoded
    /// text is a guess.
    fn is_garbled(&self, part: &Part, text: &str) -> bool {
        let known = ["7bit", "8bit", "binary", "base64", "quoted-printable"];
        let charset =
            part.param("charset").unwrap_or_else(|| "us-ascii".into()).to_ascii_lowercase();
        let fits = match charset.as_str() {
            "us-ascii" | "utf-8" | "utf8" => {
                text.is_ascii() || std::str::from_utf8(&self.letter.content(part)).is_ok()
            }
            other => {
                mail_parser::decoders::charsets::map::charset_decoder(other.as_bytes()).is_some()
            }
        };
        !fits || !known.contains(&part.encoding.as_str())
    }
}

fn is_calendar(leaf: &Leaf<'_>) -> bool {
    matches!(&*media_type(leaf.part), "text/calendar" | "application/ics")
}

fn trust(header: &Header<'_>) -> Value {
    let (sender, domain) = match Trust::of(header) {
        Trust::Proven(domain) => ("proven", Some(domain)),
        Trust::Failed => ("failed", None),
        Trust::Unproven => ("unproven", None),
        Trust::Unchecked => ("unchecked", None),
    };
    let is_named = Rating::of(header).is_some_and(|rating| rating.holds("named-like-colleague"));
    json!({ "sender": sender, "domain": domain, "isNamedLikeColleague": is_named })
}

fn rating(rating: &Rating) -> Value {
    let points = |tenths: i32| f64::from(tenths) / 10.0;
    let reasons = rating.reasons.iter();
    let reasons: Value = reasons
        .map(|one| json!({ "name": one.name, "points": points(one.points), "text": one.text }))
        .collect();
    json!({
        "isJunk": rating.is_junk, "points": points(rating.points), "reasons": reasons,
        "by": rating.by.cause(), "name": rating.name(), "text": rating.sentence(),
    })
}
