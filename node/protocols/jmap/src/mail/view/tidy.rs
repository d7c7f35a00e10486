//! Rewrites untrusted HTML so that it has only known tags, proper nesting, and bounded depth and
//! parsing cost.
//!
//! A standards-compliant parser needs unbounded time and memory for some inputs. The output of this
//! module is cheap to parse and uses local URLs for images. The sanitiser still runs on the output
//! and makes the final decision.

use super::{
    css::{self, Manner},
    links,
    pictures::{Picture, Pictures},
    tags::{Token, Tokens, decoded, escaped},
};

pub(super) const INLINE: [&str; 31] = [
    "a", "abbr", "b", "bdi", "bdo", "big", "cite", "code", "del", "dfn", "em", "font", "i", "ins",
    "kbd", "mark", "nobr", "q", "rt", "ruby", "s", "samp", "small", "span", "strike", "strong",
    "sub", "sup", "time", "tt", "u",
];
pub(super) const BLOCKS: [&str; 26] = [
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
pub(super) const TABLES: [&str; 9] =
    ["table", "tbody", "thead", "tfoot", "tr", "td", "th", "caption", "colgroup"];
pub(super) const EMPTY: [&str; 5] = ["br", "col", "hr", "img", "wbr"];
/// The attributes that are copied unchanged.
pub(super) const ATTRIBUTES: [&str; 25] = [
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
/// The cost of one tag, where a byte of source costs 1. [`HtmlRewriter::budget`] is `BUDGET_FACTOR`
/// times the limit on displayed bytes.
const TAG: usize = 96;
const TIMES: usize = 8;

#[derive(Clone, Copy, Default)]
pub(super) struct Options<'a> {
    pub(super) manner: Manner,
    /// Whether style sheets, classes and ids are kept.
    pub(super) sheets: bool,
    /// Whether images keep their original source in a `data-cid` or `data-src` attribute.
    pub(super) for_editor: bool,
    /// If set, quoted text is collapsed under this label.
    pub(super) fold: Option<&'a str>,
}

/// The properties of the HTML that were detected while it was rewritten.
#[derive(Clone, Copy, Default)]
pub(super) struct Seen {
    pub(super) is_cut: bool,
    pub(super) has_colours: bool,
    pub(super) has_dark_styles: bool,
    pub(super) is_fluid: bool,
}

struct Open {
    name: &'static str,
    /// The cost of an inline tag in bytes. A parser may repeat the tag in every following block.
    weight: usize,
    /// Whether the end tag arrived while a block inside the element was still open.
    is_overdue: bool,
}

/// A range of the output that contains quoted text.
struct Quote {
    from: usize,
    to: Option<usize>,
    /// The number of enclosing elements.
    depth: usize,
    /// Whether the quote is a single element. Otherwise it extends to the end of the enclosing
    /// element.
    is_element: bool,
}

pub(super) struct Tidy<'a, 'p> {
    options: Options<'a>,
    pub(super) pictures: Pictures<'p>,
    pub(super) seen: Seen,
    /// The number of source bytes that may still be read.
    room: usize,
    budget: usize,
    out: String,
    open: Vec<Open>,
    /// The texts that are inserted into `out` at the end, each with its offset.
    later: Vec<(usize, String)>,
    /// For the open link: the offset at which attributes can be inserted, the target host, and the
    /// link text so far.
    link: Option<(usize, String, String)>,
    quotes: Vec<Quote>,
    /// The output offsets of the first and the last non-blank text.
    words: Option<(usize, usize)>,
    body: Option<String>,
}

impl<'a, 'p> Tidy<'a, 'p> {
    pub(super) fn new(options: Options<'a>, pictures: Pictures<'p>, room: usize) -> Self {
        Self {
            options,
            pictures,
            room,
            seen: Seen::default(),
            budget: room * TIMES,
            out: String::new(),
            open: Vec::new(),
            later: Vec::new(),
            link: None,
            quotes: Vec::new(),
            words: None,
            body: None,
        }
    }

    pub(super) fn is_for_editor(&self) -> bool {
        self.options.for_editor
    }

    /// Truncates `text` to the remaining input limit.
    pub(super) fn fitting<'t>(&mut self, text: &'t str) -> &'t str {
        self.seen.is_cut |= text.len() > self.room;
        &text[..text.floor_char_boundary(self.room)]
    }

    /// Rewrites one message part and wraps it in a `div` that replaces its `body` element.
    pub(super) fn part(&mut self, html: &str) -> String {
        let html = self.fitting(html);
        self.room -= html.len();
        let lower = html.to_ascii_lowercase();
        for token in Tokens::new(html, &lower) {
            if self.budget == 0 {
                self.seen.is_cut = true;
                break;
            }
            match token {
                Token::Text(text) => self.text(text),
                Token::Start(name, attributes) => self.start(name, &attributes),
                Token::End(name) => self.end(name),
                Token::Style(sheet) => self.sheet(sheet),
            }
        }
        self.close_above(0);
        self.fold();
        let (out, mut later) = (std::mem::take(&mut self.out), std::mem::take(&mut self.later));
        later.sort_by_key(|(at, _)| *at);
        let (mut whole, mut from) = (format!("<div{}>", self.body.take().unwrap_or_default()), 0);
        for (at, text) in later {
            whole.extend([&out[from..at], &text]);
            from = at;
        }
        whole + &out[from..] + "</div>"
    }

    fn text(&mut self, text: &str) {
        if text.split("&nbsp;").any(|piece| !piece.trim().is_empty()) {
            let here = self.out.len();
            self.words = Some((self.words.map_or(here, |(first, _)| first), here));
        }
        if let Some((.., shown)) =
            self.link.as_mut().filter(|(.., shown)| shown.trim().len() < 300 && shown.len() < 2000)
        {
            *shown += &text[..text.floor_char_boundary(2000)];
        }
        self.out += text;
    }

    fn sheet(&mut self, sheet: &str) {
        if !self.options.sheets {
            return;
        }
        self.seen.has_colours |= css::has_colours(sheet);
        self.seen.has_dark_styles |= sheet.replace(' ', "").contains("prefers-color-scheme:dark");
        self.seen.is_fluid |= sheet.contains("@media") && sheet.contains("max-");
        let sheet = self.styles(sheet);
        self.spend(TAG);
        self.out.extend(["<style>", &sheet, "</style>"]);
    }

    fn styles(&mut self, css: &str) -> String {
        let (pictures, for_editor) = (&mut self.pictures, self.options.for_editor);
        css::cleaned(css, self.options.manner, &mut |source| {
            if for_editor { None } else { pictures.address(source) }
        })
    }

    fn spend(&mut self, cost: usize) {
        self.budget = self.budget.saturating_sub(cost);
    }

    fn start(&mut self, name: &str, attributes: &[(&str, String)]) {
        let value = |name: &str| {
            attributes.iter().find(|(known, _)| *known == name).map_or("", |(_, value)| value)
        };
        match name {
            "meta" => self.seen.is_fluid |= value("name").eq_ignore_ascii_case("viewport"),
            "body" if self.body.is_none() => {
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
                self.body = Some(self.attributes("div", &all));
            }
            _ => {}
        }
        let mut known = INLINE.iter().chain(&BLOCKS).chain(&TABLES).chain(&EMPTY);
        let Some(&name) = known.find(|known| **known == name) else { return };
        self.spend(TAG);
        if !self.make_way(name) || self.open.len() >= MAX_DEPTH {
            return;
        }
        self.note_quote(name, &value);
        let written = self.attributes(name, attributes);
        self.out.extend(["<", name, &written]);
        if name == "a" {
            let host =
                links::target(value("href")).and_then(|url| url.host_str().map(str::to_owned));
            self.link = host.map(|host| (self.out.len(), host, String::new()));
        }
        self.out.push('>');
        let is_inline = INLINE.contains(&name);
        if !is_inline && !matches!(name, "br" | "img" | "wbr") {
            self.spend(self.open.iter().map(|open| open.weight).sum());
        }
        if !EMPTY.contains(&name) {
            let weight = if is_inline && name != "span" { TAG + written.len() } else { 0 };
            self.open.push(Open { name, weight, is_overdue: false });
        }
    }

    /// Closes the elements that a start tag ends implicitly. Returns `false` if the tag is not
    /// allowed here.
    fn make_way(&mut self, name: &str) -> bool {
        let last =
            |open: &[Open], names: &[&str]| open.iter().rposition(|one| names.contains(&one.name));
        let parents = match name {
            "td" | "th" => &TABLES[..5],
            "tr" => &TABLES[..4],
            "tbody" | "thead" | "tfoot" | "caption" | "colgroup" => &TABLES[..1],
            "a" => {
                self.end(name);
                return true;
            }
            "li" | "dd" | "dt" => {
                let found = last(&self.open, &["li", "dd", "dt", "ul", "ol", "dl", "table"]);
                if let Some(at) =
                    found.filter(|at| matches!(self.open[*at].name, "li" | "dd" | "dt"))
                {
                    self.close_above(at);
                }
                return true;
            }
            _ if name == "table" || BLOCKS.contains(&name) => {
                let found =
                    self.open.iter().rposition(|one| name != "p" || !INLINE.contains(&one.name));
                if let Some(at) = found.filter(|at| self.open[*at].name == "p") {
                    self.close_above(at);
                }
                return true;
            }
            _ => return true,
        };
        let parent = last(&self.open, parents);
        parent.inspect(|at| self.close_above(at + 1)).is_some()
    }

    fn end(&mut self, name: &str) {
        self.spend(TAG / 8);
        let walls = if TABLES.contains(&name) { &TABLES[..1] } else { &TABLES[..] };
        let found = self
            .open
            .iter()
            .rposition(|one| one.name == name && !one.is_overdue || walls.contains(&one.name));
        let Some(at) = found.filter(|at| self.open[*at].name == name) else { return };
        if INLINE.contains(&name) && self.open[at..].iter().any(|one| !INLINE.contains(&one.name)) {
            self.open[at].is_overdue = true;
            return;
        }
        let overdue = self.open[..at].iter().rev().take_while(|one| one.is_overdue).count();
        self.close_above(at - overdue);
    }

    /// Closes elements until only `depth` remain open.
    fn close_above(&mut self, depth: usize) {
        while self.open.len() > depth {
            let Some(Open { name, .. }) = self.open.pop() else { return };
            if let Some((at, host, shown)) = self.link.take_if(|_| name == "a")
                && !self.options.for_editor
                && links::misleads(&decoded(&shown), &host)
            {
                self.later.push((at, format!(" data-real-host=\"{}\"", escaped(&host))));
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

    fn note_quote<'v>(&mut self, name: &str, value: &impl Fn(&str) -> &'v str) {
        if self.options.fold.is_none() || self.quotes.last().is_some_and(|quote| quote.to.is_none())
        {
            return;
        }
        let has_class = |class: &str| value("class").split(' ').any(|one| one == class);
        let is_element = name == "blockquote" && value("type") == "cite"
            || has_class("gmail_quote")
            || has_class("yahoo_quoted");
        // Outlook inserts a separator, and everything after it is quoted text.
        let is_line = matches!(value("id"), "appendonsend" | "divRplyFwdMsg")
            || name == "div" && value("style").starts_with("border:none;border-top:solid #");
        if is_element || is_line {
            self.quotes.push(Quote {
                from: self.out.len(),
                to: None,
                depth: self.open.len(),
                is_element,
            });
        }
    }

    /// Collapses the last quote, unless no text precedes it or the reply is interleaved with the
    /// quoted text.
    fn fold(&mut self) {
        let (quotes, words) = (std::mem::take(&mut self.quotes), self.words.take());
        let (Some(label), Some(quote), Some((first, last))) =
            (self.options.fold, quotes.last(), words)
        else {
            return;
        };
        let to = quote.to.unwrap_or(self.out.len());
        let is_answered = last >= to && (quotes.len() > 1 || self.out.len() - to > quote.from);
        if first < quote.from && !is_answered {
            let summary = format!(
                "<details class=\"posthouse-quote\"><summary aria-label=\"{label}\" title=\"{label}\">···</summary>"
            );
            self.later.extend([(quote.from, summary), (to, "</details>".to_owned())]);
        }
    }

    fn attributes(&mut self, tag: &str, attributes: &[(&str, String)]) -> String {
        let Options { manner, sheets, for_editor, .. } = self.options;
        let mut out = String::new();
        let mut add =
            |name: &str, value: &str| out.extend([" ", name, "=\"", &escaped(value), "\""]);
        for (name, value) in attributes {
            match *name {
                _ if ATTRIBUTES.contains(name) => add(name, value),
                "class" | "id" if sheets && !value.to_ascii_lowercase().contains("posthouse-") => {
                    add(name, value)
                }
                "bgcolor" | "color" if !manner.without_colours => {
                    self.seen.has_colours = true;
                    add(name, value);
                }
                "style" => {
                    self.seen.has_colours |= css::has_colours(value);
                    add(name, &self.styles(value));
                }
                "href" if tag == "a" => {
                    links::target(value).into_iter().for_each(|url| add(name, url.as_str()))
                }
                "src" if tag == "img" && for_editor => match self.pictures.find(value) {
                    Some(Picture::Part(cid, address)) => {
                        add(name, &address);
                        add("data-cid", &cid);
                    }
                    Some(Picture::Data(address)) => add(name, &address),
                    Some(Picture::Remote(url)) => add("data-src", url.as_str()),
                    None => {}
                },
                "src" if tag == "img" => {
                    self.pictures.address(value).into_iter().for_each(|own| add(name, &own))
                }
                "background" if !for_editor && !manner.without_colours => {
                    self.seen.has_colours = true;
                    self.pictures.address(value).into_iter().for_each(|own| add(name, &own));
                }
                _ => {}
            }
        }
        out
    }
}
