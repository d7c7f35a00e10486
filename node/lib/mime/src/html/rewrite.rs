//! Rewrites untrusted HTML so that it has only known tags, proper nesting, and bounded depth and
//! parsing cost.
//!
//! A standards-compliant parser needs unbounded time and memory for some inputs. The output of this
//! module is cheap to parse and uses local URLs for images. The sanitiser still runs on the output
//! and makes the final decision.

use super::{
    ImageResolver, ImageSource,
    css::{self, CssOptions},
    file_share, links,
    tokenizer::{HtmlToken, HtmlTokenizer, decode_entities, escape_html},
};

pub(super) const INLINE_TAGS: [&str; 31] = [
    "a", "abbr", "b", "bdi", "bdo", "big", "cite", "code", "del", "dfn", "em", "font", "i", "ins",
    "kbd", "mark", "nobr", "q", "rt", "ruby", "s", "samp", "small", "span", "strike", "strong",
    "sub", "sup", "time", "tt", "u",
];
pub(super) const BLOCK_TAGS: [&str; 26] = [
    "address",
    "article",
    "aside",
    "blockquote",
    "center",
    "dd",
    "div",
    "dl",
    "dt",
    "figcaption",
    "figure",
    "footer",
    "h1",
    "h2",
    "h3",
    "h4",
    "h5",
    "h6",
    "header",
    "li",
    "main",
    "ol",
    "p",
    "pre",
    "section",
    "ul",
];
/// The table elements, from the outermost to the innermost.
pub(super) const TABLE_TAGS: [&str; 9] =
    ["table", "tbody", "thead", "tfoot", "tr", "td", "th", "caption", "colgroup"];
pub(super) const VOID_TAGS: [&str; 5] = ["br", "col", "hr", "img", "wbr"];
/// The attributes that are copied unchanged.
pub(super) const ALLOWED_ATTRIBUTES: [&str; 25] = [
    "align",
    "alt",
    "aria-hidden",
    "aria-label",
    "border",
    "cellpadding",
    "cellspacing",
    "clear",
    "colspan",
    "dir",
    "face",
    "height",
    "hidden",
    "hspace",
    "lang",
    "nowrap",
    "role",
    "rowspan",
    "size",
    "span",
    "start",
    "title",
    "type",
    "valign",
    "width",
];
const MAX_DEPTH: usize = 200;
/// The cost that each tag deducts from [`HtmlRewriter::budget`], the limit on parsing work, in
/// which one byte of source costs 1. The budget starts at `BUDGET_FACTOR` times the limit on
/// displayed bytes.
const TAG_COST: usize = 96;
const BUDGET_FACTOR: usize = 8;

#[derive(Clone, Copy, Default)]
pub struct RewriteOptions<'a> {
    pub css_options: CssOptions,
    /// Whether style sheets, classes and ids are kept.
    pub style_sheets: bool,
    /// If set, style sheets apply only inside the element with this class.
    pub style_scope: Option<&'a str>,
    /// Whether images keep their original source in a `data-cid` or `data-src` attribute.
    pub for_editor: bool,
    /// If set, quoted text is collapsed under this label.
    pub collapse_label: Option<&'a str>,
}

/// The properties of the HTML that were detected while it was rewritten.
#[derive(Clone, Copy, Default)]
pub struct HtmlFeatures {
    pub is_truncated: bool,
    pub has_colours: bool,
    pub has_dark_styles: bool,
    pub is_responsive: bool,
}

struct OpenElement {
    name: &'static str,
    /// The cost that this element adds to each block that starts while it is open, because an HTML
    /// parser may repeat an open inline tag in every following block.
    weight: usize,
    /// Whether the end tag arrived while a block inside the element was still open.
    is_close_pending: bool,
}

/// A range of the output that contains quoted text.
struct QuotedRange {
    from: usize,
    to: Option<usize>,
    /// The number of enclosing elements.
    depth: usize,
    /// Whether the quote is a single element. Otherwise it extends to the end of the enclosing
    /// element.
    is_element: bool,
    inline_answer: InlineAnswer,
}

/// The search for an answer inside a quote. Gmail puts inline answers between the `blockquote`
/// elements of one `div.gmail_quote`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InlineAnswer {
    NotGmail,
    BeforeBlockquote,
    AfterBlockquote,
    Found,
}

pub struct HtmlRewriter<'a, R> {
    options: RewriteOptions<'a>,
    pub images: R,
    pub features: HtmlFeatures,
    /// The number of source bytes that may still be read.
    remaining_input: usize,
    budget: usize,
    out: String,
    open: Vec<OpenElement>,
    /// The texts that are inserted into `out` at the end, each with its offset.
    insertions: Vec<(usize, String)>,
    /// For the open link: the offset at which attributes can be inserted, the target host, and the
    /// link text so far.
    link: Option<(usize, String, String)>,
    quotes: Vec<QuotedRange>,
    /// The output offsets of the first and the last non-blank text.
    text_range: Option<(usize, usize)>,
    body_attributes: Option<String>,
}

impl<'a, R: ImageResolver> HtmlRewriter<'a, R> {
    pub fn new(options: RewriteOptions<'a>, images: R, remaining_input: usize) -> Self {
        Self {
            options,
            images,
            remaining_input,
            features: HtmlFeatures::default(),
            budget: remaining_input * BUDGET_FACTOR,
            out: String::new(),
            open: Vec::new(),
            insertions: Vec::new(),
            link: None,
            quotes: Vec::new(),
            text_range: None,
            body_attributes: None,
        }
    }

    pub fn is_for_editor(&self) -> bool {
        self.options.for_editor
    }

    /// Truncates `text` to the remaining input limit.
    pub fn truncate<'t>(&mut self, text: &'t str) -> &'t str {
        self.features.is_truncated |= text.len() > self.remaining_input;
        &text[..text.floor_char_boundary(self.remaining_input)]
    }

    /// Rewrites one message part and wraps it in a `div` that replaces its `body` element.
    pub fn rewrite_part(&mut self, html: &str) -> String {
        let html = self.truncate(html);
        self.remaining_input -= html.len();
        let lower = html.to_ascii_lowercase();
        for token in HtmlTokenizer::new(html, &lower) {
            if self.budget == 0 {
                self.features.is_truncated = true;
                break;
            }
            match token {
                HtmlToken::Text(text) => self.write_text(text),
                HtmlToken::Start(name, attributes) => self.start_tag(name, &attributes),
                HtmlToken::End(name) => self.end_tag(name),
                HtmlToken::Style(sheet) => self.write_style_sheet(sheet),
            }
        }
        self.close_to_depth(0);
        self.collapse_last_quote();
        let (out, mut insertions) =
            (std::mem::take(&mut self.out), std::mem::take(&mut self.insertions));
        insertions.sort_by_key(|(at, _)| *at);
        let (mut whole, mut from) =
            (format!("<div{}>", self.body_attributes.take().unwrap_or_default()), 0);
        for (at, text) in insertions {
            whole.extend([&out[from..at], &text]);
            from = at;
        }
        whole + &out[from..] + "</div>"
    }

    fn write_text(&mut self, text: &str) {
        if text.split("&nbsp;").any(|piece| !piece.trim().is_empty()) {
            let here = self.out.len();
            self.text_range = Some((self.text_range.map_or(here, |(first, _)| first), here));
            self.detect_inline_answer();
        }
        if let Some((.., link_text)) = self
            .link
            .as_mut()
            .filter(|(.., link_text)| link_text.trim().len() < 300 && link_text.len() < 2000)
        {
            *link_text += &text[..text.floor_char_boundary(2000)];
        }
        self.out += text;
    }

    fn write_style_sheet(&mut self, sheet: &str) {
        if !self.options.style_sheets {
            return;
        }
        self.features.has_colours |= css::has_colours(sheet);
        self.features.has_dark_styles |=
            sheet.replace(' ', "").contains("prefers-color-scheme:dark");
        self.features.is_responsive |= sheet.contains("@media") && sheet.contains("max-");
        let mut sheet = self.sanitise_css(sheet);
        if let Some(class) = self.options.style_scope {
            sheet = css::scope(&sheet, class);
            // Scoping can multiply the size of a style sheet.
            self.spend(sheet.len());
        }
        self.spend(TAG_COST);
        self.out.extend(["<style>", &sheet, "</style>"]);
    }

    fn sanitise_css(&mut self, css: &str) -> String {
        let (images, for_editor) = (&mut self.images, self.options.for_editor);
        css::sanitise(css, self.options.css_options, &mut |source| {
            if for_editor { None } else { images.resolve_url(source) }
        })
    }

    fn spend(&mut self, cost: usize) {
        self.budget = self.budget.saturating_sub(cost);
    }

    fn start_tag(&mut self, name: &str, attributes: &[(&str, String)]) {
        let value = |name: &str| {
            attributes.iter().find(|(known, _)| *known == name).map_or("", |(_, value)| value)
        };
        match name {
            "meta" => self.features.is_responsive |= value("name").eq_ignore_ascii_case("viewport"),
            "body" if self.body_attributes.is_none() => {
                let colour = |property: &str, name: &str| match value(name) {
                    "" => String::new(),
                    colour => format!("{property}:{colour};"),
                };
                let style = colour("background-color", "bgcolor")
                    + &colour("color", "text")
                    + value("style");
                let kept =
                    ["class", "id", "dir", "lang"].map(|name| (name, value(name).to_owned()));
                let all: Vec<_> = kept
                    .into_iter()
                    .chain([("style", style)])
                    .filter(|(_, value)| !value.is_empty())
                    .collect();
                self.body_attributes = Some(self.format_attributes("div", &all));
            }
            _ => {}
        }
        let mut known = INLINE_TAGS.iter().chain(&BLOCK_TAGS).chain(&TABLE_TAGS).chain(&VOID_TAGS);
        let Some(&name) = known.find(|known| **known == name) else { return };
        self.spend(TAG_COST);
        if !self.close_implied(name) || self.open.len() >= MAX_DEPTH {
            return;
        }
        self.detect_quote(name, &value);
        let written = self.format_attributes(name, attributes);
        self.out.extend(["<", name, &written]);
        if name == "a" {
            let host = links::resolve_target(value("href"))
                .and_then(|url| url.host_str().map(str::to_owned));
            self.link = host.map(|host| (self.out.len(), host, String::new()));
        }
        self.out.push('>');
        let is_inline = INLINE_TAGS.contains(&name);
        if !is_inline && !matches!(name, "br" | "img" | "wbr") {
            self.spend(self.open.iter().map(|open| open.weight).sum());
        }
        if !VOID_TAGS.contains(&name) {
            let weight = if is_inline && name != "span" { TAG_COST + written.len() } else { 0 };
            self.open.push(OpenElement { name, weight, is_close_pending: false });
        }
    }

    /// Closes the elements that a start tag ends implicitly. Returns `false` if the tag is not
    /// allowed here.
    fn close_implied(&mut self, name: &str) -> bool {
        let last = |open: &[OpenElement], names: &[&str]| {
            open.iter().rposition(|one| names.contains(&one.name))
        };
        let parents = match name {
            "td" | "th" => &TABLE_TAGS[..5],
            "tr" => &TABLE_TAGS[..4],
            "tbody" | "thead" | "tfoot" | "caption" | "colgroup" => &TABLE_TAGS[..1],
            "a" => {
                self.end_tag(name);
                return true;
            }
            "li" | "dd" | "dt" => {
                let found = last(&self.open, &["li", "dd", "dt", "ul", "ol", "dl", "table"]);
                if let Some(at) =
                    found.filter(|at| matches!(self.open[*at].name, "li" | "dd" | "dt"))
                {
                    self.close_to_depth(at);
                }
                return true;
            }
            _ if name == "table" || BLOCK_TAGS.contains(&name) => {
                let found = self
                    .open
                    .iter()
                    .rposition(|one| name != "p" || !INLINE_TAGS.contains(&one.name));
                if let Some(at) = found.filter(|at| self.open[*at].name == "p") {
                    self.close_to_depth(at);
                }
                return true;
            }
            _ => return true,
        };
        let parent = last(&self.open, parents);
        parent.inspect(|at| self.close_to_depth(at + 1)).is_some()
    }

    fn end_tag(&mut self, name: &str) {
        self.spend(TAG_COST / 8);
        let boundaries =
            if TABLE_TAGS.contains(&name) { &TABLE_TAGS[..1] } else { &TABLE_TAGS[..] };
        let found = self.open.iter().rposition(|one| {
            one.name == name && !one.is_close_pending || boundaries.contains(&one.name)
        });
        let Some(at) = found.filter(|at| self.open[*at].name == name) else { return };
        if INLINE_TAGS.contains(&name)
            && self.open[at..].iter().any(|one| !INLINE_TAGS.contains(&one.name))
        {
            self.open[at].is_close_pending = true;
            return;
        }
        let pending = self.open[..at].iter().rev().take_while(|one| one.is_close_pending).count();
        self.close_to_depth(at - pending);
    }

    /// Closes elements until only `depth` remain open.
    fn close_to_depth(&mut self, depth: usize) {
        while self.open.len() > depth {
            let Some(OpenElement { name, .. }) = self.open.pop() else { return };
            if let Some((at, host, link_text)) = self.link.take_if(|_| name == "a")
                && !self.options.for_editor
                && links::is_misleading(&decode_entities(&link_text), &host)
            {
                self.insertions.push((at, format!(" data-real-host=\"{}\"", escape_html(&host))));
            }
            let before = self.out.len();
            self.out.extend(["</", name, ">"]);
            match self.quotes.last_mut().filter(|quote| quote.to.is_none()) {
                Some(quote) if self.open.len() < quote.depth => quote.to = Some(before),
                Some(quote) if self.open.len() == quote.depth && quote.is_element => {
                    quote.to = Some(self.out.len())
                }
                _ => {}
            }
        }
    }

    fn detect_quote<'v>(&mut self, name: &str, value: &impl Fn(&str) -> &'v str) {
        if self.options.collapse_label.is_none() {
            return;
        }
        if let Some(quote) = self.quotes.last_mut().filter(|quote| quote.to.is_none()) {
            if name == "blockquote" && quote.inline_answer == InlineAnswer::BeforeBlockquote {
                quote.inline_answer = InlineAnswer::AfterBlockquote;
            } else if name == "img" {
                self.detect_inline_answer();
            }
            return;
        }
        let has_class = |class: &str| value("class").split(' ').any(|one| one == class);
        let is_element = name == "blockquote" && value("type") == "cite"
            || has_class("gmail_quote")
            || has_class("yahoo_quoted");
        // Outlook inserts a separator, and everything after it is quoted text.
        let is_separator = matches!(value("id"), "appendonsend" | "divRplyFwdMsg")
            || name == "div" && value("style").starts_with("border:none;border-top:solid #");
        if is_element || is_separator {
            self.quotes.push(QuotedRange {
                from: self.out.len(),
                to: None,
                depth: self.open.len(),
                is_element,
                inline_answer: match has_class("gmail_quote") {
                    true => InlineAnswer::BeforeBlockquote,
                    false => InlineAnswer::NotGmail,
                },
            });
        }
    }

    /// Records whether the text or image at the current position is an answer inside a quote.
    fn detect_inline_answer(&mut self) {
        if let Some(quote) = self.quotes.last_mut()
            && quote.to.is_none()
            && quote.inline_answer == InlineAnswer::AfterBlockquote
            && self.open.iter().skip(quote.depth).all(|open| open.name != "blockquote")
        {
            quote.inline_answer = InlineAnswer::Found;
        }
    }

    /// Collapses the last quote, unless no text precedes it or the reply is interleaved with the
    /// quoted text.
    fn collapse_last_quote(&mut self) {
        let (quotes, text_range) = (std::mem::take(&mut self.quotes), self.text_range.take());
        let (Some(label), Some(quote), Some((first, last))) =
            (self.options.collapse_label, quotes.last(), text_range)
        else {
            return;
        };
        let to = quote.to.unwrap_or(self.out.len());
        let is_interleaved = last >= to && (quotes.len() > 1 || self.out.len() - to > quote.from);
        if first < quote.from && !is_interleaved && quote.inline_answer != InlineAnswer::Found {
            let summary = format!(
                "<details class=\"posthouse-quote\"><summary aria-label=\"{label}\" title=\"{label}\">···</summary>"
            );
            self.insertions.extend([(quote.from, summary), (to, "</details>".to_owned())]);
        }
    }

    fn format_attributes(&mut self, tag: &str, attributes: &[(&str, String)]) -> String {
        let RewriteOptions { css_options, style_sheets, for_editor, .. } = self.options;
        let is_anchor = tag == "a" && attributes.iter().all(|(name, _)| *name != "id");
        let mut out = String::new();
        let mut add =
            |name: &str, value: &str| out.extend([" ", name, "=\"", &escape_html(value), "\""]);
        for (name, value) in attributes {
            match *name {
                _ if ALLOWED_ATTRIBUTES.contains(name) => add(name, value),
                "class" | "id"
                    if style_sheets && !value.to_ascii_lowercase().contains("posthouse-") =>
                {
                    add(name, value)
                }
                // A named anchor is the target of links within the message.
                "name" if is_anchor && style_sheets => add("id", value),
                "bgcolor" | "color" if !css_options.strip_colours => {
                    self.features.has_colours = true;
                    add(name, value);
                }
                "style" => {
                    self.features.has_colours |= css::has_colours(value);
                    add(name, &self.sanitise_css(value));
                }
                "href" if tag == "a" && !for_editor && value.starts_with('#') => add(name, value),
                "href" if tag == "a" => {
                    if let Some(url) = links::resolve_target(value) {
                        add(name, url.as_str());
                    } else if let Some(path) = file_share::path(value).filter(|_| !for_editor) {
                        add("data-path", &path);
                    }
                }
                "src" if tag == "img" && for_editor => match self.images.resolve(value) {
                    Some(ImageSource::Part(cid, address)) => {
                        add(name, &address);
                        add("data-cid", &cid);
                    }
                    Some(ImageSource::Data(address)) => add(name, &address),
                    Some(ImageSource::Remote(url)) => add("data-src", url.as_str()),
                    None => {}
                },
                "src" if tag == "img" => {
                    self.images.resolve_url(value).into_iter().for_each(|url| add(name, &url))
                }
                "background" if !for_editor && !css_options.strip_colours => {
                    self.features.has_colours = true;
                    self.images.resolve_url(value).into_iter().for_each(|url| add(name, &url));
                }
                _ => {}
            }
        }
        out
    }
}
