//! Renders message bodies as an HTML document for a frame, as HTML for the editor, and as plain
//! text.

use std::{borrow::Cow, collections::HashSet, sync::LazyLock};

use ammonia::Builder;
use posthouse_mime::{MailAddress, Part};

use super::{
    css::Manner,
    links,
    pictures::{Pictures, Place, Survey},
    plain,
    tags::escaped,
    tidy::{self, Options, Seen, Tidy},
};
use crate::mail::message::{Letter, fields};

/// The number of bytes of text that are displayed initially. `FULL_TEXT_LIMIT` applies when the
/// user requests the full message.
const FIRST: usize = 500_000;
pub(super) const WHOLE: usize = 5_000_000;

static FOR_VIEW: LazyLock<Builder<'static>> = LazyLock::new(|| {
    let mut builder = sanitiser();
    builder.add_tags(["style", "details", "summary"]).add_generic_attributes([
        "class",
        "id",
        "background",
    ]);
    builder.add_tag_attributes("a", ["data-real-host"]).link_rel(Some("noopener noreferrer"));
    builder.set_tag_attribute_value("a", "target", "_blank");
    builder
});

static FOR_EDITOR: LazyLock<Builder<'static>> = LazyLock::new(|| {
    let mut builder = sanitiser();
    builder.add_tag_attributes("img", ["data-cid", "data-src"]);
    builder
});

fn sanitiser() -> Builder<'static> {
    let tags = tidy::INLINE.into_iter().chain(tidy::BLOCKS).chain(tidy::TABLES).chain(tidy::EMPTY);
    let mut builder = Builder::empty();
    builder
        .tags(tags.collect())
        .clean_content_tags(HashSet::from(["script"]))
        .generic_attributes(
            tidy::ATTRIBUTES.into_iter().chain(["style", "bgcolor", "color"]).collect(),
        )
        .tag_attributes([("a", ["href"].into()), ("img", ["src"].into())].into())
        .url_schemes(links::SCHEMES.into_iter().chain(["data"]).collect())
        .link_rel(None)
        .attribute_filter(|_, name, value| {
            let is_allowed = match name {
                "href" => links::target(value).is_some(),
                "src" | "background" => {
                    value.starts_with("/jmap/") || value.starts_with("data:image/")
                }
                _ => true,
            };
            is_allowed.then_some(Cow::Borrowed(value))
        });
    builder
}

/// Options for rendering a document.
#[derive(Clone, Copy, Default)]
pub(crate) struct Look {
    pub(crate) remote: bool,
    /// The dark mode: 0 is off, 1 applies if the message is compatible with it, and 2 applies
    /// always.
    pub(crate) dark: u8,
    pub(crate) whole: bool,
    pub(crate) print: bool,
    pub(crate) is_german: bool,
}

/// An HTML document to which messages are appended.
pub(crate) struct Document {
    look: Look,
    /// Whether the document has several messages. Their style sheets would interfere with each
    /// other and are omitted.
    is_thread: bool,
    title: String,
    body: String,
    seen: Seen,
    has_html: bool,
}

impl Document {
    pub(crate) fn new(look: Look, is_thread: bool) -> Self {
        let look = Look { dark: if look.print { 0 } else { look.dark }, ..look };
        Self {
            look,
            is_thread,
            title: String::new(),
            body: String::new(),
            seen: Seen::default(),
            has_html: false,
        }
    }

    fn word(&self, english: &'static str, german: &'static str) -> &'static str {
        if self.look.is_german { german } else { english }
    }

    pub(crate) fn add(&mut self, letter: &Letter, place: &Place) {
        let (look, envelope) = (self.look, &letter.structure.envelope);
        let subject = fields::text(envelope.subject.as_deref().unwrap_or_default());
        // Forwarded content is not collapsed as quoted text.
        let is_passed_on =
            ["fw:", "fwd:", "wg:"].iter().any(|start| subject.to_lowercase().starts_with(start));
        let options = Options {
            manner: Manner {
                is_dark: look.dark > 0,
                without_colours: look.dark > 1,
                in_place: look.print,
            },
            sheets: !self.is_thread,
            for_editor: false,
            fold: (!look.print && !is_passed_on)
                .then(|| self.word("Quoted text", "Zitierter Text")),
        };
        let room = match look.whole || look.print {
            true => WHOLE.saturating_sub(self.body.len()).max(FIRST / 10),
            false => FIRST,
        };
        let mut tidy = Tidy::new(options, Pictures::new(letter, place, look.remote), room);
        let text = FOR_VIEW.clean(&text(letter, &mut tidy)).to_string();
        if look.print {
            self.body += &self.head(letter, &subject);
        }
        self.body.extend(["<div class=\"posthouse-text\">", &text, "</div>"]);
        self.has_html |= letter.lists().html.iter().any(|leaf| leaf.part.subtype == "html");
        self.seen = Seen { is_cut: self.seen.is_cut || tidy.seen.is_cut, ..tidy.seen };
        if self.title.is_empty() {
            self.title = subject;
        }
    }

    fn head(&self, letter: &Letter, subject: &str) -> String {
        let envelope = &letter.structure.envelope;
        let people = |list: &[MailAddress]| {
            let one = |(name, email): (Option<String>, String)| {
                name.map_or(email.clone(), |name| format!("{name} <{email}>"))
            };
            list.iter().filter_map(fields::person).map(one).collect::<Vec<_>>().join(", ")
        };
        let date = envelope.date.as_deref().and_then(fields::date).unwrap_or_default();
        let files: Vec<_> =
            letter.lists().attachments.iter().filter_map(|leaf| leaf.part.file_name()).collect();
        let mut head =
            format!("<header class=\"posthouse-head\"><h1 dir=\"auto\">{}</h1>", escaped(subject));
        for (name, value) in [
            (self.word("From", "Von"), people(&envelope.from)),
            (self.word("To", "An"), people(&envelope.to)),
            (self.word("Cc", "Kopie"), people(&envelope.cc)),
            (
                self.word("Date", "Datum"),
                date.replace('T', " ").replace('Z', " UTC").replace('+', " +"),
            ),
            (self.word("Attachments", "Anhänge"), files.join(", ")),
        ] {
            if !value.is_empty() {
                head += &format!("<p><b>{name}:</b> <bdi>{}</bdi></p>", escaped(&value));
            }
        }
        head + "</header>"
    }

    pub(crate) fn finish(self) -> String {
        let (seen, dark) = (self.seen, self.look.dark);
        let is_dark = dark > 1 || dark == 1 && (!seen.has_colours || seen.has_dark_styles);
        let kind = match () {
            () if !self.has_html => "plain",
            () if seen.is_fluid => "fluid",
            () => "fixed",
        };
        format!(
            "<!doctype html><html lang=\"{}\" data-kind=\"{kind}\" data-sheet=\"{}\"{}><head><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width\"><title>{}</title><style>{}</style></head><body>{}</body></html>",
            self.word("en", "de"),
            if is_dark { "dark" } else { "light" },
            if seen.is_cut { " data-cut" } else { "" },
            escaped(if self.title.is_empty() {
                self.word("Message", "Nachricht")
            } else {
                &self.title
            }),
            include_str!("view.css"),
            self.body,
        )
    }
}

/// Returns the rewritten HTML of all displayed parts. The result has not been sanitised yet.
fn text(letter: &Letter, tidy: &mut Tidy<'_, '_>) -> String {
    let mut out = String::new();
    for leaf in letter.lists().html {
        let part = leaf.part;
        if part.kind == "text" {
            let text = letter.text(part);
            let text = tidy.fitting(&text);
            out += &if part.subtype == "html" {
                tidy.part(text)
            } else {
                tidy.part(&plain::html(text, flowed(part)))
            };
        } else if let Some(address) = tidy
            .pictures
            .address_of(leaf)
            .filter(|_| !tidy.pictures.survey.named.contains(&leaf.number) && !tidy.is_for_editor())
        {
            let name = escaped(&part.file_name().unwrap_or_default());
            out += &format!("<div><img src=\"{address}\" alt=\"{name}\"></div>");
        }
    }
    out
}

fn flowed(part: &Part) -> Option<bool> {
    let says = |name: &str, value: &str| {
        part.param(name).is_some_and(|said| said.eq_ignore_ascii_case(value))
    };
    says("format", "flowed").then(|| says("delsp", "yes"))
}

pub(crate) fn survey(letter: &Letter) -> Survey {
    let (place, options) = (Place::default(), Options { sheets: true, ..Options::default() });
    let mut tidy = Tidy::new(options, Pictures::new(letter, &place, false), WHOLE);
    for leaf in letter.lists().html.iter().filter(|leaf| leaf.part.subtype == "html") {
        tidy.part(&letter.text(leaf.part));
    }
    tidy.pictures.survey
}

/// Returns sanitised HTML for quoting in the editor, which is part of the web UI's own document.
pub(crate) fn quoted(letter: &Letter, place: &Place) -> String {
    let manner = Manner { in_place: true, ..Manner::default() };
    let options = Options { manner, for_editor: true, ..Options::default() };
    let mut tidy = Tidy::new(options, Pictures::new(letter, place, false), WHOLE);
    FOR_EDITOR.clean(&text(letter, &mut tidy)).to_string()
}

/// Returns the body as plain text with all white space collapsed to single spaces.
pub(crate) fn words(letter: &Letter) -> String {
    let mut out = String::new();
    for leaf in letter.lists().text.iter().filter(|leaf| leaf.part.kind == "text") {
        let text = letter.text(leaf.part);
        let mut text = text[..text.floor_char_boundary(FIRST.saturating_sub(out.len()))].to_owned();
        if leaf.part.subtype == "html" {
            text = mail_parser::decoders::html::html_to_text(&text);
        }
        out.extend(text.split_whitespace().flat_map(|word| [word, " "]));
    }
    out.pop();
    out
}
