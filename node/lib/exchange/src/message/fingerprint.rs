//! Recognises a message that a client sends again, even if the client has rebuilt its MIME.

use posthouse_groupware::{Calendar, Component, calendar_text};
use posthouse_mime::may_have_calendar;

use super::{Message, body::collect_leaves};

/// The iCalendar properties that change whenever a client saves an event.
const VOLATILE_PROPERTIES: [&str; 3] = ["DTSTAMP", "LAST-MODIFIED", "CREATED"];

/// Hashes of what a message says and to whom. They do not depend on Date, Message-ID, boundaries or
/// transfer encodings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    /// The hash of the author, the recipients, the subject and all parts.
    pub content: [u8; 32],
    /// For an iMIP message, the hash of the recipients and the event's UID.
    pub meeting: Option<[u8; 32]>,
}

impl Message<'_> {
    pub fn fingerprint(&self) -> Fingerprint {
        let mut hasher = Hasher::default();
        hasher.add(self.recipients().join("\n").to_lowercase());
        let text = may_have_calendar(self.bytes).then(|| calendar_text(self.bytes)).flatten();
        let calendar = text.as_ref().and_then(|text| Calendar::parse(text.as_bytes()).ok());
        let method = calendar.as_ref().and_then(|calendar| calendar.root().text("METHOD"));
        let mut meeting = None;
        if let Some((calendar, method)) = calendar.as_ref().zip(method) {
            meeting = Some(hasher.clone().add(calendar.uid().unwrap_or_default()).finish());
            hasher.add(&*method);
            calendar.items().for_each(|item| hasher.add_event(item, &method));
        }
        hasher.add(self.from.as_ref().map_or("", |from| &from.address)).add(&self.subject);
        let mut leaves = Vec::new();
        collect_leaves(&self.structure.root, "", &mut leaves);
        for (part, _) in leaves {
            if meeting.is_none() || !matches!(part.subtype.as_str(), "calendar" | "ics") {
                hasher.add(part.file_name().unwrap_or_default()).add(part.content(self.bytes));
            }
        }
        Fingerprint { content: hasher.finish(), meeting }
    }
}

#[derive(Clone, Default)]
struct Hasher(blake3::Hasher);

impl Hasher {
    fn add(&mut self, value: impl AsRef<[u8]>) -> &mut Self {
        let value = value.as_ref();
        self.0.update(&(value.len() as u64).to_le_bytes()).update(value);
        self
    }

    /// Adds the properties of an event. The attendees' answers count only in a reply, because an
    /// invitation that merely reports another answer is the same invitation.
    fn add_event(&mut self, event: Component<'_>, method: &str) {
        for line in event.properties() {
            if VOLATILE_PROPERTIES.iter().any(|name| line.is(name)) {
                continue;
            }
            self.add(line.name()).add(&*line.value());
            self.add(&*line.parameter("TZID").unwrap_or_default());
            if method.eq_ignore_ascii_case("REPLY") {
                self.add(&*line.parameter("PARTSTAT").unwrap_or_default());
            }
        }
    }

    fn finish(&self) -> [u8; 32] {
        *self.0.finalize().as_bytes()
    }
}
