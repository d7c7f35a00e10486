//! Content lines of iCalendar and vCard, which are written alike: components, their properties and their parameters.
//!
//! Everything else in this crate reads objects through these types, so that the library behind them can be replaced here.

use std::borrow::Cow;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    leaf::IcalLeaf,
    line::IcalLine,
    param::node::IcalParamNode,
    wire::IcalWire,
};

/// `VEVENT`, `VALARM`, `VCARD` ... and what is in it.
#[derive(Clone, Copy, Debug)]
pub struct Component<'c>(pub(crate) &'c IcalCst<'c>);

/// A line of a component.
#[derive(Clone, Copy, Debug)]
pub struct Property<'c>(pub(crate) &'c IcalLine<'c>);

impl<'c> Component<'c> {
    /// A copy that may be changed.
    pub(crate) fn copy(self) -> IcalCst<'c> {
        copy(self.0)
    }

    /// Its name as it is written.
    pub fn name(self) -> Cow<'c, str> {
        self.0.begin.as_ref().map(|line| line.raw_value_str()).unwrap_or_default()
    }

    /// Whether it has this name, whatever the case.
    pub fn is(self, name: &str) -> bool {
        self.name().trim().eq_ignore_ascii_case(name)
    }

    /// All of its lines, without those of components in it.
    pub fn properties(self) -> impl Iterator<Item = Property<'c>> {
        self.0.items.iter().filter_map(|item| match item {
            IcalItem::Prop(line) => Some(Property(line)),
            _ => None,
        })
    }

    /// Lines of one name.
    pub fn all(self, name: &'c str) -> impl Iterator<Item = Property<'c>> {
        self.properties().filter(move |property| property.is(name))
    }

    /// The first line of a name.
    pub fn first(self, name: &str) -> Option<Property<'c>> {
        self.properties().find(|property| property.is(name))
    }

    /// Text of the first line of a name; `None` if there is none, or if it is empty.
    pub fn text(self, name: &str) -> Option<Cow<'c, str>> {
        self.first(name).map(Property::text).filter(|text| !text.trim().is_empty())
    }

    /// Whether the first line of a name has this value, whatever the case.
    pub fn says(self, name: &str, value: &str) -> bool {
        self.first(name).is_some_and(|line| line.value().trim().eq_ignore_ascii_case(value))
    }

    /// The whole number that the first line of a name has; 0 if there is none.
    pub(crate) fn number(self, name: &str) -> i64 {
        self.first(name).and_then(|line| line.value().trim().parse().ok()).unwrap_or(0)
    }

    /// Components in it.
    pub fn components(self) -> impl Iterator<Item = Component<'c>> {
        self.0.items.iter().filter_map(|item| match item {
            IcalItem::Component(child) => Some(Component(child)),
            _ => None,
        })
    }
}

impl<'c> Property<'c> {
    /// Its name, without the group that Apple's programs put before it (`item1.EMAIL`).
    pub fn name(self) -> &'c str {
        let name = self.0.name.get();
        name.rsplit_once('.').map_or(name, |(_, name)| name)
    }

    /// Whether it has this name, whatever the case.
    pub fn is(self, name: &str) -> bool {
        self.name().eq_ignore_ascii_case(name)
    }

    /// Its value as it is written.
    pub fn value(self) -> Cow<'c, str> {
        self.0.raw_value_str()
    }

    /// Its value as a person reads it.
    pub fn text(self) -> Cow<'c, str> {
        self.0.value.decode()
    }

    /// Values of a parameter; `None` if it has no such parameter.
    pub fn parameters(self, name: &str) -> Option<Vec<Cow<'c, str>>> {
        let mut found = self.0.params.iter().filter(|node| is_named(node, name)).peekable();
        found.peek()?;
        Some(found.flat_map(|node| &node.values).map(|value| plain(value.get())).collect())
    }

    /// The first value of a parameter.
    pub fn parameter(self, name: &str) -> Option<Cow<'c, str>> {
        let node = self.0.params.iter().find(|node| is_named(node, name))?;
        Some(node.values.first().map(|value| plain(value.get())).unwrap_or_default())
    }

    /// Whether a parameter has this value, whatever the case.
    pub fn has(self, name: &str, value: &str) -> bool {
        self.parameter(name).is_some_and(|found| found.trim().eq_ignore_ascii_case(value))
    }
}

fn is_named(node: &IcalParamNode<'_>, name: &str) -> bool {
    node.name.get().eq_ignore_ascii_case(name)
}

/// A parameter's value without quotes and the escapes of RFC 6868.
fn plain(text: &str) -> Cow<'_, str> {
    let text = text.strip_prefix('"').map_or(text, |text| text.strip_suffix('"').unwrap_or(text));
    if !text.contains('^') {
        return Cow::Borrowed(text);
    }
    let (mut out, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once('^') {
        out.push_str(before);
        let (letter, taken) = match after.as_bytes().first() {
            Some(b'n') => ('\n', 1),
            Some(b'^') => ('^', 1),
            Some(b'\'') => ('"', 1),
            _ => ('^', 0),
        };
        out.push(letter);
        rest = after.get(taken..).unwrap_or_default();
    }
    out.push_str(rest);
    Cow::Owned(out)
}

/// A parameter's value as it is written (RFC 5545 §3.2, RFC 6868).
pub(crate) fn quoted(text: &str) -> String {
    let text = text.replace('^', "^^").replace('"', "^'").replace("\r\n", "^n").replace('\n', "^n");
    let text: String = text.chars().filter(|letter| !letter.is_control()).collect();
    match text.contains([':', ';', ',']) {
        true => format!("\"{text}\""),
        false => text,
    }
}

/// A text as values have it (RFC 5545 §3.3.11).
pub(crate) fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.replace("\r\n", "\n").chars() {
        match letter {
            '\\' | ';' | ',' => out.extend(['\\', letter]),
            '\n' => out.push_str("\\n"),
            '\t' => out.push('\t'),
            letter if letter.is_control() => {}
            letter => out.push(letter),
        }
    }
    out
}

/// Lines as they go out: of at most 75 octets (RFC 5545 §3.1), none of them cut within a letter.
pub(crate) fn folded(lines: &[String]) -> String {
    let mut out = String::with_capacity(lines.iter().map(|line| line.len() + 2).sum());
    for line in lines {
        let mut length = 0;
        for letter in line.chars().filter(|letter| !matches!(letter, '\r' | '\n')) {
            if length + letter.len_utf8() > 75 {
                out.push_str("\r\n ");
                length = 1;
            }
            out.push(letter);
            length += letter.len_utf8();
        }
        out.push_str("\r\n");
    }
    out
}

/// A copy that may be changed.
pub(crate) fn copy<'c>(tree: &IcalCst<'c>) -> IcalCst<'c> {
    let mut tree = tree.clone();
    settle(&mut tree);
    tree
}

/// Makes a tree ready for changes. Some lines begin with a space and stand for themselves all the same, because of how the one before them
/// ends; once another comes between, they would become the end of that.
pub(crate) fn settle(tree: &mut IcalCst<'_>) {
    let upright = |line: &mut IcalLine<'_>| {
        if !line.wire.is_empty() && line.to_string().starts_with([' ', '\t']) {
            line.wire = IcalWire::default();
        }
    };
    tree.begin.iter_mut().chain(&mut tree.end).for_each(upright);
    for item in &mut tree.items {
        match item {
            IcalItem::Prop(line) => upright(line),
            IcalItem::Component(part) => settle(part),
            IcalItem::Opaque(_) => {}
        }
    }
}

/// Changes to lines: what they do not name stays as it was, to the byte.
pub(crate) trait Edit {
    /// Gives the first line of a name this value; makes one if there is none.
    fn put(&mut self, name: &str, value: &str);
    /// The same, and gives it these parameters and no others.
    fn put_whole(&mut self, name: &str, parameters: &[(&str, &str)], value: &str);
    /// Takes away all lines of a name.
    fn drop(&mut self, name: &str);
}

impl Edit for IcalCst<'_> {
    fn put(&mut self, name: &str, value: &str) {
        let found = self.items.iter_mut().find_map(|item| match item {
            IcalItem::Prop(line) if Property(line).is(name) => Some(line),
            _ => None,
        });
        match found {
            Some(line) if line.raw_value_str() == value => {}
            Some(line) => {
                let new = IcalLine::text(name.to_owned(), value.to_owned());
                line.value = new.value;
            }
            None => {
                let mut line = IcalLine::text(name.to_owned(), value.to_owned());
                if let Some(begin) = &self.begin {
                    line.eol = IcalLeaf(Cow::Owned(begin.eol.get().to_owned()));
                }
                self.push_line(line);
            }
        }
    }

    fn put_whole(&mut self, name: &str, parameters: &[(&str, &str)], value: &str) {
        self.put(name, value);
        let lines = self.items.iter_mut().filter_map(|item| match item {
            IcalItem::Prop(line) => Some(line),
            _ => None,
        });
        for line in lines.filter(|line| Property(line).is(name)).take(1) {
            line.params.clear();
            parameters.iter().for_each(|(name, value)| put_parameter(line, name, value));
        }
    }

    fn drop(&mut self, name: &str) {
        self.items.retain(|item| match item {
            IcalItem::Prop(line) => !Property(line).is(name),
            _ => true,
        });
    }
}

/// Gives a line's parameter this value; an empty one takes it away.
pub(crate) fn put_parameter(line: &mut IcalLine<'_>, name: &str, value: &str) {
    let found = line.params.iter_mut().find(|node| is_named(node, name));
    match found {
        _ if value.is_empty() => line.params.retain(|node| !is_named(node, name)),
        Some(node) => node.values = vec![IcalLeaf(Cow::Owned(quoted(value)))],
        None => line.params.push(IcalParamNode {
            name: IcalLeaf(Cow::Owned(name.to_owned())),
            values: vec![IcalLeaf(Cow::Owned(quoted(value)))],
            escaper: Default::default(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_come_back_as_they_were_said() {
        for text in ["Anna", "Berg, Anna", "\"Anni\" Berg", "a^b\nc", "", "^'"] {
            assert_eq!(plain(&quoted(text)), text);
        }
    }

    #[test]
    fn a_line_that_begins_with_a_space_stays_apart_from_what_is_added() {
        let text = "BEGIN:VEVENT\nQUOTED-PRINTABLE:a=\nb\n\tEND:VEVENT\n";
        let tree = IcalCst::parse(text).unwrap();
        assert_eq!(tree.to_string(), text);
        let mut copy = Component(&tree).copy();
        copy.put("UID", "1");
        assert_eq!(copy.to_string(), text.replace("\tEND", "UID:1\nEND"));
    }

    #[test]
    fn a_change_touches_its_line_only() {
        let text = "BEGIN:VEVENT\r\nSUMMARY:A very long line that its program has folded in an\r\n  unusual place\r\nattendee;CN=\"X, Y\";partstat=NEEDS-ACTION:MAILTO:x@example.org\r\nBEGIN:VALARM\r\nEND:VALARM\r\nEND:VEVENT\r\n";
        let mut tree = IcalCst::parse(text).unwrap();
        tree.put("STATUS", "CANCELLED");
        let Some(IcalItem::Prop(line)) = tree.items.get_mut(1) else { panic!("no line") };
        put_parameter(line, "PARTSTAT", "ACCEPTED");
        let expected = text
            .replace("NEEDS-ACTION", "ACCEPTED")
            .replace("BEGIN:VALARM", "STATUS:CANCELLED\r\nBEGIN:VALARM");
        assert_eq!(tree.to_string(), expected);
        tree.put("STATUS", "CANCELLED");
        assert_eq!(tree.to_string(), expected);
        tree.drop("status");
        assert!(!tree.to_string().contains("STATUS"));
    }
}
