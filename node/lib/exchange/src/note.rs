//! Notes, mapped to VJOURNAL.

use posthouse_groupware::{
    Calendar, TimeZones, escape_text,
    js::{CalendarEntry, new_entry},
};
use posthouse_mime::{ObjectKind, html::escape_html};
use serde_json::json;

use crate::{
    appointment::Sensitivity,
    merge::{
        MergeError, categories, clean, is_same_text, replace_lines, sensitivity, set_categories,
        set_sensitivity, set_text, text,
    },
    message::html_to_text,
};

/// The property that holds the formatted text. It is removed whenever the plain text changes.
const HTML_PROPERTY: &str = "X-ALT-DESC";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Note {
    pub subject: String,
    pub text: String,
    /// The formatted text, or else the plain text as HTML.
    pub html: String,
    pub categories: Vec<String>,
    pub sensitivity: Sensitivity,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoteBody {
    Text(String),
    Html(String),
}

/// A change of a note. Whatever it does not name is kept.
#[derive(Clone, Debug, Default)]
pub struct NotePatch {
    pub subject: Option<String>,
    pub body: Option<NoteBody>,
    pub categories: Option<Vec<String>>,
    pub sensitivity: Option<Sensitivity>,
}

/// Converts plain text to HTML without adding any formatting.
pub fn text_to_html(text: &str) -> String {
    clean(text).split('\n').map(escape_html).collect::<Vec<_>>().join("<br>")
}

/// Returns whether `html` is only a client's rendering of `text`.
pub fn is_rendering_of(html: &str, text: &str) -> bool {
    html_to_text(html) == html_to_text(&text_to_html(text))
}

impl Note {
    pub fn read(content: &[u8], zones: &TimeZones) -> Result<Self, MergeError> {
        let calendar = Calendar::parse(content)?;
        let entry = CalendarEntry::new(&calendar, zones).ok_or(MergeError::InvalidObject)?;
        let record = entry.to_json();
        let plain = text(&record["description"]);
        let html = entry.base_component().text(HTML_PROPERTY);
        Ok(Self {
            subject: text(&record["title"]).to_owned(),
            text: plain.to_owned(),
            html: html.map_or_else(|| text_to_html(plain), Into::into),
            categories: categories(&record),
            sensitivity: sensitivity(&record),
        })
    }
}

impl NotePatch {
    /// Returns a new iCalendar object with these values.
    pub fn create(&self, uid: &str, zones: &TimeZones, now: i64) -> Result<Vec<u8>, MergeError> {
        self.apply(&new_entry(ObjectKind::Note, uid, &json!({}), zones, now)?, zones, now)
    }

    /// Returns the changed object. If no value differs, these are the same bytes.
    pub fn apply(
        &self,
        content: &[u8],
        zones: &TimeZones,
        now: i64,
    ) -> Result<Vec<u8>, MergeError> {
        let (old, calendar) = (Note::read(content, zones)?, Calendar::parse(content)?);
        let entry = CalendarEntry::new(&calendar, zones).ok_or(MergeError::InvalidObject)?;
        let stored = entry.to_json();
        let (mut record, mut html_line) = (stored.clone(), None);
        set_text(&mut record, "title", self.subject.as_deref());
        self.categories.iter().for_each(|all| set_categories(&mut record, all));
        set_sensitivity(&mut record, self.sensitivity);
        match &self.body {
            Some(NoteBody::Text(plain)) => set_text(&mut record, "description", Some(plain)),
            Some(NoteBody::Html(html)) if !is_same_text(html, &old.html) => {
                if !is_rendering_of(html, &old.text) {
                    set_text(&mut record, "description", Some(&html_to_text(html)));
                }
                html_line =
                    Some(format!("{HTML_PROPERTY};FMTTYPE=text/html:{}", escape_text(html)));
            }
            _ => {}
        }
        if record == stored && html_line.is_none() {
            return Ok(content.to_vec());
        }
        let content = entry.update(&record, now)?;
        Ok(match html_line {
            Some(line) => replace_lines(&content, "VJOURNAL", Some(HTML_PROPERTY), &[line]),
            None => content,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VJOURNAL\r\nUID:n\r\n\
        SUMMARY;LANGUAGE=en:List\r\nDESCRIPTION:a <  b\\nc\r\nCATEGORIES:Z,A\r\nX-COLOR:red\r\n\
        END:VJOURNAL\r\nEND:VCALENDAR\r\n";

    fn with_body(content: &[u8], body: NoteBody) -> Vec<u8> {
        let patch = NotePatch { body: Some(body), ..NotePatch::default() };
        patch.apply(content, &TimeZones::default(), 0).unwrap()
    }

    #[test]
    fn returned_note_changes_no_byte() {
        let zones = TimeZones::default();
        let note = Note::read(STORED.as_bytes(), &zones).unwrap();
        assert_eq!(note.html, "a &lt;  b<br>c");
        for body in [NoteBody::Text("a <  b\r\nc\r\n".into()), NoteBody::Html(note.html.clone())] {
            let patch = NotePatch {
                subject: Some(note.subject.clone()),
                body: Some(body),
                categories: Some(vec!["A".into(), "Z".into()]),
                sensitivity: Some(note.sensitivity),
            };
            assert_eq!(patch.apply(STORED.as_bytes(), &zones, 0).unwrap(), STORED.as_bytes());
        }
    }

    #[test]
    fn formatting_is_kept_until_the_plain_text_is_edited() {
        let zones = TimeZones::default();
        let html = "<div><b>Milk</b>; eggs</div><div>Tea</div>";
        let formatted = with_body(STORED.as_bytes(), NoteBody::Html(html.into()));
        let note = Note::read(&formatted, &zones).unwrap();
        assert_eq!((&*note.text, &*note.html), ("Milk; eggs\nTea", html));
        assert!(String::from_utf8_lossy(&formatted).contains("CATEGORIES:Z,A\r\nX-COLOR:red\r\n"));
        assert_eq!(with_body(&formatted, NoteBody::Text(note.text)), formatted);
        let plain = with_body(&formatted, NoteBody::Text("Tea".into()));
        assert_eq!(Note::read(&plain, &zones).unwrap().html, "Tea");
    }

    #[test]
    fn an_added_link_is_an_edit_but_a_detected_one_is_not() {
        let html = "<a href=\"https://x.test/42\">Join</a>";
        assert!(!is_rendering_of(html, "Join"));
        let content = with_body(STORED.as_bytes(), NoteBody::Html(html.into()));
        let note = Note::read(&content, &TimeZones::default()).unwrap();
        assert_eq!(note.text, "Join <https://x.test/42>");
        let detected = "Join &lt;<a href=\"https://x.test/42\">https://x.test/42</a>&gt;";
        assert!(is_rendering_of(detected, &note.text));
    }
}
