//! Computes the Email properties that are derived from the message content (RFC 8621 §4.1).

use std::{
    cell::{Cell, OnceCell},
    collections::BTreeSet,
};

use posthouse_filter::verdict_header::{SenderTrust, StoredVerdict};
use posthouse_groupware::Calendar;
use posthouse_mime::{BodyPart, Header, Importance, MailEnvelope, privacy::is_private};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    LeafPart, ParsedMessage, content_id,
    headers::{self, HeaderProperty},
    media_type,
    parsed::PartLists,
};
use crate::{
    codec::{MethodError, Object, limits, parse_arguments},
    mail::{
        marks,
        smime::SMIME_PROPERTIES,
        snoozed, unsubscribe,
        view::{self, ImageReferences, MessageLocation},
    },
};

/// The metadata properties, which the store maintains.
pub(crate) const METADATA_PROPERTIES: [&str; 7] =
    ["id", "blobId", "threadId", "mailboxIds", "keywords", "size", "receivedAt"];
/// The extension properties that describe the user's actions on a message.
const ACTION_PROPERTIES: [&str; 2] = [snoozed::PROPERTY, "oneClickUnsubscribe"];
/// The properties that the store caches for message lists.
const SUMMARY_PROPERTIES: [&str; 10] = [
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
const OTHER_DEFAULT_PROPERTIES: [&str; 7] =
    ["references", "sender", "replyTo", "bodyValues", "textBody", "htmlBody", "attachments"];
const OPTIONAL_PROPERTIES: [&str; 8] = [
    "headers",
    "bodyStructure",
    "trust",
    "rating",
    "remotePictures",
    "invitation",
    "files",
    "quotedHtml",
];
/// The extension properties that describe the displayed form of a message.
const DISPLAYED_PROPERTIES: [&str; 5] =
    ["displayedBlobId", "files", "invitation", "quotedHtml", "remotePictures"];
const DEFAULT_BODY_PROPERTIES: [&str; 10] = [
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
const MAX_INVITATION_SIZE: usize = posthouse_groupware::MAX_SIZE;

/// The arguments of `Email/get` and `Email/parse` that select properties and body values.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct EmailGetOptions {
    properties: Option<Vec<String>>,
    body_properties: Option<Vec<String>>,
    fetch_text_body_values: Option<bool>,
    #[serde(rename = "fetchHTMLBodyValues")]
    fetch_html_body_values: Option<bool>,
    fetch_all_body_values: Option<bool>,
    max_body_value_bytes: Option<usize>,
}

impl EmailGetOptions {
    /// Parses and validates the arguments. If `with_metadata` is set, the default properties
    /// include [`METADATA_PROPERTIES`].
    pub(crate) fn parse(arguments: &Object, with_metadata: bool) -> Result<Self, MethodError> {
        let mut options: Self = parse_arguments(arguments)?;
        let owned = |name: &&str| (*name).to_owned();
        let defaults = METADATA_PROPERTIES
            .iter()
            .filter(|_| with_metadata)
            .chain(&SUMMARY_PROPERTIES)
            .chain(&OTHER_DEFAULT_PROPERTIES);
        let properties = options.properties.get_or_insert_with(|| defaults.map(owned).collect());
        let body_properties = options
            .body_properties
            .get_or_insert_with(|| DEFAULT_BODY_PROPERTIES.iter().map(owned).collect());
        if properties.len().max(body_properties.len()) > limits::MAX_PROPERTIES {
            return Err(MethodError::new("requestTooLarge", "too many properties"));
        }
        let lists: [&[&str]; 8] = [
            &METADATA_PROPERTIES,
            &ACTION_PROPERTIES,
            &marks::PROPERTIES,
            &SUMMARY_PROPERTIES,
            &OTHER_DEFAULT_PROPERTIES,
            &OPTIONAL_PROPERTIES,
            &DISPLAYED_PROPERTIES,
            &SMIME_PROPERTIES,
        ];
        let unknown = properties
            .iter()
            .filter(|name| !lists.iter().any(|list| list.contains(&name.as_str())));
        let is_body_property = |name: &str| {
            DEFAULT_BODY_PROPERTIES.contains(&name) || matches!(name, "headers" | "subParts")
        };
        let mut unknown =
            unknown.chain(body_properties.iter().filter(|name| !is_body_property(name)));
        if let Some(other) = unknown.find(|name| HeaderProperty::parse(name).is_none()) {
            return Err(MethodError::invalid_arguments(format!("unknown property {other}")));
        }
        for list in [properties, body_properties] {
            list.sort();
            list.dedup();
        }
        Ok(options)
    }

    pub(crate) fn for_property(property: &str) -> Self {
        let body_properties = DEFAULT_BODY_PROPERTIES.map(str::to_owned).into();
        Self {
            properties: Some(vec![property.to_owned()]),
            body_properties: Some(body_properties),
            ..Self::default()
        }
    }

    pub(crate) fn property_names(&self) -> impl Iterator<Item = &str> {
        self.properties.iter().flatten().map(String::as_str)
    }

    pub(crate) fn needs_structure(&self) -> bool {
        self.property_names().any(|name| !METADATA_PROPERTIES.contains(&name))
    }

    pub(crate) fn needs_bytes(&self) -> bool {
        self.property_names()
            .filter(|name| *name != snoozed::PROPERTY && !marks::PROPERTIES.contains(name))
            .any(|name| !METADATA_PROPERTIES.contains(&name) && !SUMMARY_PROPERTIES.contains(&name))
    }
}

/// Returns a property that is available from the stored envelope.
pub(crate) fn envelope_property(envelope: &MailEnvelope, property: &str) -> Option<Value> {
    let addresses =
        |list: &[_]| if list.is_empty() { Value::Null } else { headers::address_list(list) };
    let ids = |text: &Option<String>| text.as_deref().map_or(Value::Null, headers::message_ids);
    Some(match property {
        "messageId" => ids(&envelope.message_id),
        "inReplyTo" => ids(&envelope.in_reply_to),
        "from" => addresses(&envelope.from),
        "to" => addresses(&envelope.to),
        "cc" => addresses(&envelope.cc),
        "bcc" => addresses(&envelope.bcc),
        "subject" => json!(envelope.subject.as_deref().map(headers::decode_text)),
        "sentAt" => json!(envelope.date.as_deref().and_then(headers::parse_date)),
        _ => return None,
    })
}

/// The approximate number of bytes that may still be added to a response. The limit is needed
/// because a few properties can request the same data many times.
pub(crate) struct ResponseBudget(Cell<Option<usize>>);

impl Default for ResponseBudget {
    fn default() -> Self {
        Self(Cell::new(Some(limits::MAX_RESPONSE_SIZE)))
    }
}

impl ResponseBudget {
    pub(crate) fn consume(&self, bytes: usize) -> Result<(), MethodError> {
        self.0.set(self.0.get().and_then(|left| left.checked_sub(bytes)));
        let error =
            || MethodError::new("requestTooLarge", "the response is too large: request less data");
        self.0.get().map(drop).ok_or_else(error)
    }
}

type PropertyResult = Result<Value, MethodError>;

/// Computes the requested properties of one message.
pub(crate) struct EmailPropertyBuilder<'a> {
    message: &'a ParsedMessage,
    location: &'a MessageLocation,
    options: &'a EmailGetOptions,
    budget: &'a ResponseBudget,
    lists: PartLists<'a>,
    sizes: Vec<OnceCell<usize>>,
    image_references: OnceCell<ImageReferences>,
}

impl<'a> EmailPropertyBuilder<'a> {
    pub(crate) fn new(
        message: &'a ParsedMessage,
        location: &'a MessageLocation,
        options: &'a EmailGetOptions,
        budget: &'a ResponseBudget,
    ) -> Self {
        let lists = message.part_lists();
        let sizes = vec![OnceCell::new(); lists.all.len()];
        Self { message, location, options, budget, lists, sizes, image_references: OnceCell::new() }
    }

    /// Adds the requested properties that `record` does not have yet.
    pub(crate) fn add_properties(&self, record: &mut Object) -> Result<(), MethodError> {
        self.add_displayed_properties(record)?;
        for name in self.options.property_names() {
            if !record.contains_key(name) {
                record.insert(name.to_owned(), self.property(name)?);
            }
        }
        Ok(())
    }

    /// Adds the requested [`DISPLAYED_PROPERTIES`] if the message has a separate displayed form.
    fn add_displayed_properties(&self, record: &mut Object) -> Result<(), MethodError> {
        let mut names: Vec<&str> = self.options.property_names().collect();
        names.retain(|name| DISPLAYED_PROPERTIES.contains(name));
        let Some(message) = names.first().and_then(|_| self.message.displayed_form()) else {
            return Ok(());
        };
        let location = self.location.displayed_form();
        let builder = EmailPropertyBuilder::new(&message, &location, self.options, self.budget);
        for name in names {
            let source = if name == "displayedBlobId" { "blobId" } else { name };
            record.insert(name.to_owned(), builder.property(source)?);
        }
        Ok(())
    }

    fn property(&self, name: &str) -> PropertyResult {
        let (root, lists) = (&self.message.structure.root, &self.lists);
        let header = self.message.header(root);
        if let Some(value) = envelope_property(&self.message.structure.envelope, name) {
            return Ok(value);
        }
        Ok(match name {
            "blobId" => json!(self.location.blob),
            "size" => json!(self.message.bytes.len()),
            "bodyStructure" => self.body_structure(root, &mut 0)?,
            "bodyValues" => self.body_values()?,
            "textBody" => self.body_parts(&lists.text)?,
            "htmlBody" => self.body_parts(&lists.html)?,
            "attachments" => self.body_parts(&lists.attachments)?,
            "files" => self.body_parts(&self.files())?,
            "hasAttachment" => json!(!self.files().is_empty()),
            "preview" => {
                json!(view::single_line_text(self.message).chars().take(256).collect::<String>())
            }
            marks::IMPORTANCE => marks::importance(Importance::from_header(&header)),
            marks::SCHEDULING_METHOD => json!(marks::scheduling_method(root)),
            marks::IS_PRIVATE => json!(is_private(&self.message.bytes)),
            "trust" => sender_trust(&header),
            "rating" => {
                StoredVerdict::from_header(&header).map_or(Value::Null, |found| spam_score(&found))
            }
            "invitation" => self.invitation().unwrap_or_default(),
            "remotePictures" if self.image_references().remote.is_empty() => json!("none"),
            "remotePictures" if self.location.allows_remote_images => json!("blocked"),
            "remotePictures" => json!("forbidden"),
            "oneClickUnsubscribe" if self.location.allows_remote_images => {
                json!(unsubscribe::one_click_url(&header).map(String::from))
            }
            "quotedHtml" => {
                let html = view::quoted_html(self.message, self.location);
                self.budget.consume(html.len())?;
                html.into()
            }
            _ => self.header_property(&header, name, HeaderProperty::from_email_property(name))?,
        })
    }

    fn header_property(
        &self,
        header: &Header<'_>,
        name: &str,
        parsed: Option<HeaderProperty<'_>>,
    ) -> PropertyResult {
        self.budget.consume(header.bytes().len() / if parsed.is_some() { 4 } else { 1 })?;
        let one = |field| json!({ "value": headers::raw_value(&field), "name": field.name });
        Ok(match parsed {
            Some(parsed) => parsed.value(header),
            None if name == "headers" => header.fields().take(10_000).map(one).collect(),
            None => Value::Null,
        })
    }

    fn image_references(&self) -> &ImageReferences {
        self.image_references.get_or_init(|| view::find_image_references(self.message))
    }

    /// Returns the parts that users regard as attachments. These include photos between paragraphs,
    /// which users expect to be able to save.
    fn files(&self) -> Vec<LeafPart<'a>> {
        let inline_media = self.lists.html.iter().filter(|leaf| leaf.part.kind != "text");
        let numbers: BTreeSet<_> =
            self.lists.attachments.iter().chain(inline_media).map(|leaf| leaf.number).collect();
        // Invitations often contain the event twice: as an alternative body part and as an attached
        // file. In that case only the attached file is listed.
        let is_ics = |leaf: &LeafPart<'_>| leaf.part.file_name().is_some() && is_calendar(leaf);
        let has_ics = self.lists.all.iter().any(is_ics);
        let is_file = |leaf: &LeafPart<'_>| {
            let is_duplicate = has_ics && is_calendar(leaf) && !is_ics(leaf);
            !is_duplicate
                && numbers.contains(&leaf.number)
                && !self.image_references().parts.contains(&leaf.number)
        };
        self.lists.all.iter().copied().filter(is_file).collect()
    }

    fn invitation(&self) -> Option<Value> {
        let leaf = self.lists.all.iter().find(|leaf| is_calendar(leaf))?;
        let text =
            Some(self.message.text(leaf.part)).filter(|text| text.len() <= MAX_INVITATION_SIZE)?;
        let calendar = Calendar::parse(text.as_bytes()).ok()?;
        let method = calendar.root().text("METHOD").map(|method| method.into_owned());
        let method =
            method.or_else(|| leaf.part.param("method")).map(|method| method.to_uppercase());
        Some(
            json!({ "uid": calendar.uid()?, "method": method, "blobId": self.location.part_blob_id(leaf.number) }),
        )
    }

    fn body_parts(&self, leaves: &[LeafPart<'_>]) -> PropertyResult {
        leaves
            .iter()
            .map(|leaf| self.body_part(leaf.part, Some(leaf.number)).map(Value::Object))
            .collect()
    }

    /// Returns the `bodyStructure` of a part. `count` is the number of leaf parts that precede it.
    fn body_structure(&self, part: &BodyPart, count: &mut usize) -> PropertyResult {
        if part.children.is_empty() {
            *count += 1;
            return self.body_part(part, Some(*count)).map(Value::Object);
        }
        let mut object = self.body_part(part, None)?;
        let children = part.children.iter().map(|child| self.body_structure(child, count));
        object.insert("subParts".to_owned(), children.collect::<PropertyResult>()?);
        Ok(object.into())
    }

    fn body_part(&self, part: &BodyPart, number: Option<usize>) -> Result<Object, MethodError> {
        let mut object = Object::new();
        for name in self.options.body_properties.iter().flatten() {
            self.budget.consume(64 + name.len())?;
            let size =
                |size: &OnceCell<usize>| *size.get_or_init(|| self.message.content(part).len());
            let value = match name.as_str() {
                "partId" => json!(number.map(|number| number.to_string())),
                "blobId" => json!(number.map(|number| self.location.part_blob_id(number))),
                "size" => {
                    json!(number.and_then(|number| self.sizes.get(number - 1)).map_or(0, size))
                }
                "name" => json!(part.file_name().map(|name| headers::decode_text(&name))),
                "type" => json!(media_type(part)),
                "charset" => {
                    json!(
                        part.param("charset")
                            .or_else(|| (part.kind == "text").then(|| "us-ascii".into()))
                    )
                }
                "disposition" => {
                    json!(part.disposition.as_ref().map(|(disposition, _)| disposition))
                }
                "cid" => json!(content_id(part)),
                "language" => json!(Some(&part.language).filter(|all| !all.is_empty())),
                "location" => json!(part.location),
                "subParts" => Value::Null,
                _ => self.header_property(
                    &self.message.header(part),
                    name,
                    HeaderProperty::parse(name),
                )?,
            };
            object.insert(name.clone(), value);
        }
        Ok(object)
    }

    fn body_values(&self) -> PropertyResult {
        let (options, lists) = (self.options, &self.lists);
        let requested = [
            (options.fetch_text_body_values, &lists.text),
            (options.fetch_html_body_values, &lists.html),
            (options.fetch_all_body_values, &lists.all),
        ];
        let leaves =
            requested.into_iter().filter(|(is, _)| *is == Some(true)).flat_map(|(_, list)| list);
        let mut values = Object::new();
        for LeafPart { number, part } in leaves.filter(|leaf| leaf.part.kind == "text") {
            if values.contains_key(&number.to_string()) {
                continue;
            }
            let text = self.message.text(part);
            let max = options.max_body_value_bytes.filter(|max| *max > 0).unwrap_or(usize::MAX);
            let mut value = &text[..text.floor_char_boundary(max)];
            let is_truncated = value.len() < text.len();
            // HTML is not truncated inside a tag.
            if let Some(open) =
                value.rfind(['<', '>']).filter(|_| is_truncated && part.subtype == "html")
            {
                value = if value[open..].starts_with('<') { &value[..open] } else { value };
            }
            self.budget.consume(value.len())?;
            let object = json!({ "value": value, "isEncodingProblem": self.has_encoding_problem(part, &text), "isTruncated": is_truncated });
            values.insert(number.to_string(), object);
        }
        Ok(values.into())
    }

    /// Returns whether the charset or transfer encoding is unknown or invalid, so that the decoded
    /// text is a guess.
    fn has_encoding_problem(&self, part: &BodyPart, text: &str) -> bool {
        let known = ["7bit", "8bit", "binary", "base64", "quoted-printable"];
        let charset =
            part.param("charset").unwrap_or_else(|| "us-ascii".into()).to_ascii_lowercase();
        let is_decodable = match charset.as_str() {
            "us-ascii" | "utf-8" | "utf8" => {
                text.is_ascii() || std::str::from_utf8(&self.message.content(part)).is_ok()
            }
            other => {
                mail_parser::decoders::charsets::map::charset_decoder(other.as_bytes()).is_some()
            }
        };
        !is_decodable || !known.contains(&part.encoding.as_str())
    }
}

fn is_calendar(leaf: &LeafPart<'_>) -> bool {
    matches!(&*media_type(leaf.part), "text/calendar" | "application/ics")
}

fn sender_trust(header: &Header<'_>) -> Value {
    let (sender, domain) = match SenderTrust::from_header(header) {
        SenderTrust::Authenticated(domain) => ("proven", Some(domain)),
        SenderTrust::Failed => ("failed", None),
        SenderTrust::Unauthenticated => ("unproven", None),
        SenderTrust::Unchecked => ("unchecked", None),
    };
    let is_impersonation = StoredVerdict::from_header(header)
        .is_some_and(|verdict| verdict.has_hit("named-like-colleague"));
    let is_external = header.all(posthouse_filter::auth_results::EXTERNAL_FIELD).next().is_some();
    json!({
        "sender": sender,
        "domain": domain,
        "isNamedLikeColleague": is_impersonation,
        "isExternal": is_external,
    })
}

fn spam_score(verdict: &StoredVerdict) -> Value {
    let points = |tenths: i32| f64::from(tenths) / 10.0;
    let reasons = verdict.reasons.iter();
    let reasons: Value = reasons
        .map(|one| json!({ "name": one.name, "points": points(one.points), "text": one.text }))
        .collect();
    json!({
        "isJunk": verdict.is_junk, "points": points(verdict.points), "reasons": reasons,
        "by": verdict.decided_by.cause(), "name": verdict.name(), "text": verdict.explanation(),
    })
}
