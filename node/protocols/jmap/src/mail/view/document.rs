//! Renders message bodies as an HTML document for a frame, as HTML for the editor, and as plain
//! text.

use std::sync::LazyLock;

use posthouse_mime::{
    BodyPart, MailAddress,
    html::{
        HtmlFeatures, HtmlRewriter, HtmlSanitiser, RewriteOptions, css::CssOptions, escape_html,
        plain,
    },
};

use super::{
    images::{ImageReferences, MessageImages, MessageLocation},
    labels::Labels,
};
use crate::mail::message::{ParsedMessage, headers};

/// The number of bytes of text that are displayed initially. `FULL_TEXT_LIMIT` applies when the
/// user requests the full message.
const INITIAL_TEXT_LIMIT: usize = 500_000;
pub(super) const FULL_TEXT_LIMIT: usize = 5_000_000;

/// The path prefix of the URLs from which images are loaded.
const IMAGE_PREFIX: &str = "/jmap/";

static VIEW_SANITISER: LazyLock<HtmlSanitiser> =
    LazyLock::new(|| HtmlSanitiser::for_view(IMAGE_PREFIX));
static EDITOR_SANITISER: LazyLock<HtmlSanitiser> =
    LazyLock::new(|| HtmlSanitiser::for_editor(IMAGE_PREFIX));

/// Options for rendering a document.
#[derive(Clone, Copy, Default)]
pub(crate) struct ViewOptions {
    pub(crate) remote_images: bool,
    /// The dark mode: 0 is off, 1 applies if the message is compatible with it, and 2 applies
    /// always.
    pub(crate) dark: u8,
    pub(crate) untruncated: bool,
    pub(crate) print: bool,
    pub(crate) labels: Labels,
}

/// An HTML document to which messages are appended.
pub(crate) struct ViewDocument {
    view_options: ViewOptions,
    /// Whether the document has several messages. Each style sheet then applies only to its own
    /// message.
    is_thread: bool,
    message_count: usize,
    title: String,
    body: String,
    features: HtmlFeatures,
    has_html: bool,
}

impl ViewDocument {
    pub(crate) fn new(view_options: ViewOptions, is_thread: bool) -> Self {
        let view_options = ViewOptions {
            dark: if view_options.print { 0 } else { view_options.dark },
            ..view_options
        };
        Self {
            view_options,
            is_thread,
            message_count: 0,
            title: String::new(),
            body: String::new(),
            features: HtmlFeatures::default(),
            has_html: false,
        }
    }

    /// Appends the displayed form of a message.
    pub(crate) fn add(&mut self, message: &ParsedMessage, location: &MessageLocation) {
        match message.displayed_form() {
            Some(displayed) => self.render(&displayed, &location.displayed_form()),
            None => self.render(message, location),
        }
    }

    fn render(&mut self, message: &ParsedMessage, location: &MessageLocation) {
        self.message_count += 1;
        let class = format!("posthouse-message-{}", self.message_count);
        let (view_options, envelope) = (self.view_options, &message.structure.envelope);
        let subject = headers::decode_text(envelope.subject.as_deref().unwrap_or_default());
        // Forwarded content is not collapsed as quoted text.
        let is_forward = ["fw:", "fwd:", "wg:", "tr:", "tr :", "rv:", "pd:", "doorst:", "i:"]
            .iter()
            .any(|start| subject.to_lowercase().starts_with(start));
        let options = RewriteOptions {
            css_options: CssOptions {
                is_dark: view_options.dark > 0,
                strip_colours: view_options.dark > 1,
                strip_positioning: view_options.print,
            },
            style_sheets: true,
            style_scope: self.is_thread.then_some(class.as_str()),
            for_editor: false,
            collapse_label: (!view_options.print && !is_forward)
                .then_some(view_options.labels.quoted_text),
        };
        let limit = match view_options.untruncated || view_options.print {
            true => FULL_TEXT_LIMIT.saturating_sub(self.body.len()).max(INITIAL_TEXT_LIMIT / 10),
            false => INITIAL_TEXT_LIMIT,
        };
        let mut rewriter = HtmlRewriter::new(
            options,
            MessageImages::new(message, location, view_options.remote_images),
            limit,
        );
        let text = VIEW_SANITISER.clean(&rewrite_body(message, &mut rewriter));
        if view_options.print {
            self.body += &self.print_header(message, &subject, &rewriter.images.references);
        }
        self.body.extend(["<div class=\"posthouse-text ", &class, "\">", &text, "</div>"]);
        self.has_html |= message.part_lists().html.iter().any(|leaf| leaf.part.subtype == "html");
        self.features = HtmlFeatures {
            is_truncated: self.features.is_truncated || rewriter.features.is_truncated,
            ..rewriter.features
        };
        if self.title.is_empty() {
            self.title = subject;
        }
    }

    fn print_header(
        &self,
        message: &ParsedMessage,
        subject: &str,
        embedded: &ImageReferences,
    ) -> String {
        let (labels, envelope) = (self.view_options.labels, &message.structure.envelope);
        let addresses = |list: &[MailAddress]| {
            let one = |(name, email): (Option<String>, String)| {
                name.map_or(email.clone(), |name| format!("{name} <{email}>"))
            };
            list.iter().filter_map(headers::name_and_email).map(one).collect::<Vec<_>>().join(", ")
        };
        let date = envelope.date.as_deref().and_then(headers::parse_date).unwrap_or_default();
        let files: Vec<_> = message
            .part_lists()
            .attachments
            .iter()
            .filter(|leaf| !embedded.parts.contains(&leaf.number))
            .filter_map(|leaf| leaf.part.file_name())
            .collect();
        let mut header = format!(
            "<header class=\"posthouse-head\"><h1 dir=\"auto\">{}</h1>",
            escape_html(subject)
        );
        for (name, value) in [
            (labels.from, addresses(&envelope.from)),
            (labels.to, addresses(&envelope.to)),
            (labels.cc, addresses(&envelope.cc)),
            (labels.date, date.replace('T', " ").replace('Z', " UTC").replace('+', " +")),
            (labels.attachments, files.join(", ")),
        ] {
            if !value.is_empty() {
                header += &format!("<p><b>{name}:</b> <bdi>{}</bdi></p>", escape_html(&value));
            }
        }
        header + "</header>"
    }

    pub(crate) fn finish(self) -> String {
        let (features, dark) = (self.features, self.view_options.dark);
        let is_dark = dark > 1 || dark == 1 && (!features.has_colours || features.has_dark_styles);
        let kind = match () {
            () if !self.has_html => "plain",
            () if features.is_responsive => "fluid",
            () => "fixed",
        };
        format!(
            "<!doctype html><html lang=\"{}\" data-kind=\"{kind}\" data-sheet=\"{}\"{}><head><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width\"><title>{}</title><style>{}</style></head><body>{}</body></html>",
            self.view_options.labels.language,
            if is_dark { "dark" } else { "light" },
            if features.is_truncated { " data-cut" } else { "" },
            escape_html(if self.title.is_empty() {
                self.view_options.labels.message
            } else {
                &self.title
            }),
            include_str!("view.css"),
            self.body,
        )
    }
}

/// Returns the rewritten HTML of all displayed parts. The result has not been sanitised yet.
fn rewrite_body(
    message: &ParsedMessage,
    rewriter: &mut HtmlRewriter<'_, MessageImages<'_>>,
) -> String {
    let mut out = String::new();
    for leaf in message.part_lists().html {
        let part = leaf.part;
        if part.kind == "text" {
            let text = message.text(part);
            let text = rewriter.truncate(&text);
            out += &if part.subtype == "html" {
                rewriter.rewrite_part(text)
            } else {
                rewriter.rewrite_part(&plain::to_html(text, flowed_delsp(part)))
            };
        } else if let Some(url) = rewriter.images.part_url(leaf).filter(|_| {
            !rewriter.images.references.parts.contains(&leaf.number) && !rewriter.is_for_editor()
        }) {
            let name = escape_html(&part.file_name().unwrap_or_default());
            out += &format!("<div><img src=\"{url}\" alt=\"{name}\"></div>");
        }
    }
    out
}

fn flowed_delsp(part: &BodyPart) -> Option<bool> {
    let has_param = |name: &str, value: &str| {
        part.param(name).is_some_and(|actual| actual.eq_ignore_ascii_case(value))
    };
    has_param("format", "flowed").then(|| has_param("delsp", "yes"))
}

pub(crate) fn find_image_references(message: &ParsedMessage) -> ImageReferences {
    let (location, options) = (
        MessageLocation::default(),
        RewriteOptions { style_sheets: true, ..RewriteOptions::default() },
    );
    let mut rewriter =
        HtmlRewriter::new(options, MessageImages::new(message, &location, false), FULL_TEXT_LIMIT);
    for leaf in message.part_lists().html.iter().filter(|leaf| leaf.part.subtype == "html") {
        rewriter.rewrite_part(&message.text(leaf.part));
    }
    rewriter.images.references
}

/// Returns sanitised HTML for quoting in the editor, which is part of the web UI's own document.
pub(crate) fn quoted_html(message: &ParsedMessage, location: &MessageLocation) -> String {
    let css_options = CssOptions { strip_positioning: true, ..CssOptions::default() };
    let options = RewriteOptions { css_options, for_editor: true, ..RewriteOptions::default() };
    let mut rewriter =
        HtmlRewriter::new(options, MessageImages::new(message, location, false), FULL_TEXT_LIMIT);
    EDITOR_SANITISER.clean(&rewrite_body(message, &mut rewriter))
}

/// Returns the body as plain text with all white space collapsed to single spaces.
pub(crate) fn single_line_text(message: &ParsedMessage) -> String {
    let mut out = String::new();
    for leaf in message.part_lists().text.iter().filter(|leaf| leaf.part.kind == "text") {
        let text = message.text(leaf.part);
        let mut text = text
            [..text.floor_char_boundary(INITIAL_TEXT_LIMIT.saturating_sub(out.len()))]
            .to_owned();
        if leaf.part.subtype == "html" {
            text = posthouse_mime::html::to_single_line(&text);
        }
        out.extend(text.split_whitespace().flat_map(|word| [word, " "]));
    }
    out.pop();
    out
}
