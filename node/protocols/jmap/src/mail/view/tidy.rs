//! HTML of a stranger, written anew: known tags only, properly nested, of bounded depth and weight.
//!
//! A parser that follows the standard takes time and memory without bounds for some inputs. What is written here costs it little, and
//! has our addresses for pictures. The sanitiser has the last word all the same.

use super::{
    css::{self, Manner},
    links,
    pictures::{Picture, Pictures},
    tags::{Token, Tokens, decoded, escaped},
};

/// Tags within a line.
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
/// From the outermost to the innermost.
pub(super) const TABLES: [&str; 9] =
    ["table", "tbody", "thead", "tfoot", "tr", "td", "th", "caption", "colgroup"];
pub(super) const EMPTY: [&str; 5] = ["br", "col", "hr", "img", "wbr"];
/// Attributes that are taken as they are.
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
/// What a tag costs, where a byte of the source costs 1 and [`Tidy::budget`] is so many times the bytes that are shown.
const TAG: usize = 96;
const TIMES: usize = 8;

#[derive(Clone, Copy, Default)]
pub(super) struct Options<'a> {
    pub(super) manner: Manner,
    /// With style sheets, classes and ids.
    pub(super) sheets: bool,
    /// Pictures say what they were.
    pub(super) for_editor: bool,
    /// Quoted history is folded, under these words.
    pub(super) fold: Option<&'a str>,
}

/// What was seen on the way.
#[derive(Clone, Copy, Default)]
pub(super) struct Seen {
    pub(super) is_cut: bool,
    pub(super) has_colours: bool,
    pub(super) has_dark_styles: bool,
    pub(super) is_fluid: bool,
}

struct Open {
    name: &'static str,
    /// Bytes of an inline tag: a parser may repeat it in every block that follows.
    weight: usize,
    /// Its end has come while a block in it was open.
    is_overdue: bool,
}

/// Quoted history, by places in what is written.
struct Quote {
    from: usize,
    to: Option<usize>,
    /// So many elements are around it.
    depth: usize,
    /// Otherwise it goes on to the end of the one around it.
    is_element: bool,
}

pub(super) struct Tidy<'a, 'p> {
    options: Options<'a>,
    pub(super) pictures: Pictures<'p>,
    pub(super) seen: Seen,
    /// Bytes of source that may still be read.
    room: usize,
    budget: usize,
    out: String,
    open: Vec<Open>,
    /// What goes into `out` at the end, and where.
    later: Vec<(usize, String)>,
    /// Of the open link: where attributes may be added, its host, and its text so far.
    link: Option<(usize, String, String)>,
    quotes: Vec<Quote>,
    /// Where the first and the last words are.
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

    /// As much of a text as there is still room for.
    pub(super) fn fitting<'t>(&mut self, text: &'t str) -> &'t str {
        self.seen.is_cut |= text.len() > self.room;
        &text[..text.floor_char_boundary(self.room)]
    }

    /// One part of the message, in an element that stands for its body.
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

    /// Closes what a tag ends without saying so. `false`: it cannot stand here.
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

    /// Until so many elements are open.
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
        // Outlook draws a line, and all that follows is history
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

    /// Folds the last quotation, unless there is nothing above it or it is one of several that are answered.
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
