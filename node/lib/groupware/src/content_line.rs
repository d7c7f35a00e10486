//! The content line syntax that iCalendar and vCard share: components, properties and parameters.
//!
//! The rest of this crate reads objects through these types, so that the underlying parser library
//! can be replaced here.

use std::borrow::Cow;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    leaf::IcalLeaf,
    line::IcalLine,
    param::node::IcalParamNode,
    wire::IcalWire,
};

/// A component, such as `VEVENT`, `VALARM` or `VCARD`.
#[derive(Clone, Copy, Debug)]
pub struct Component<'c>(pub(crate) &'c IcalCst<'c>);

/// A property of a component.
#[derive(Clone, Copy, Debug)]
pub struct Property<'c>(pub(crate) &'c IcalLine<'c>);

impl<'c> Component<'c> {
    /// Returns a copy that is prepared for editing; see [`prepare_for_edit`].
    pub(crate) fn to_editable(self) -> IcalCst<'c> {
        editable_copy(self.0)
    }

    /// Returns the component name as written.
    pub fn name(self) -> Cow<'c, str> {
        self.0.begin.as_ref().map(|line| line.raw_value_str()).unwrap_or_default()
    }

    /// Compares the component name, ignoring case.
    pub fn is(self, name: &str) -> bool {
        self.name().trim().eq_ignore_ascii_case(name)
    }

    /// Returns whether this is a client's own `X-` component.
    pub(crate) fn is_extension(self) -> bool {
        self.name().trim().get(..2).is_some_and(|start| start.eq_ignore_ascii_case("X-"))
    }

    /// Returns whether a component of a VCALENDAR is neither a time zone nor an extension, which is
    /// stored but has no effect (RFC 5545 §3.6).
    pub(crate) fn is_item(self) -> bool {
        !self.is("VTIMEZONE") && !self.is_extension()
    }

    /// Returns the component's own properties, without those of its subcomponents.
    pub fn properties(self) -> impl Iterator<Item = Property<'c>> {
        self.0.items.iter().filter_map(|item| match item {
            IcalItem::Prop(line) => Some(Property(line)),
            _ => None,
        })
    }

    pub fn properties_named(self, name: &'c str) -> impl Iterator<Item = Property<'c>> {
        self.properties().filter(move |property| property.is(name))
    }

    /// Returns the first property called `name`.
    pub fn property(self, name: &str) -> Option<Property<'c>> {
        self.properties().find(|property| property.is(name))
    }

    /// Returns the unescaped value of the first property called `name`, or `None` if it is missing
    /// or blank.
    pub fn text(self, name: &str) -> Option<Cow<'c, str>> {
        self.property(name).map(Property::text).filter(|text| !text.trim().is_empty())
    }

    /// Returns whether the first property called `name` has this value, ignoring case.
    pub fn has_value(self, name: &str, value: &str) -> bool {
        self.property(name).is_some_and(|line| line.value().trim().eq_ignore_ascii_case(value))
    }

    /// Returns the integer value of the first property called `name`, or 0 if there is none.
    pub(crate) fn integer(self, name: &str) -> i64 {
        self.property(name).and_then(|line| line.value().trim().parse().ok()).unwrap_or(0)
    }

    /// Returns the subcomponents.
    pub fn components(self) -> impl Iterator<Item = Component<'c>> {
        self.0.items.iter().filter_map(|item| match item {
            IcalItem::Component(child) => Some(Component(child)),
            _ => None,
        })
    }
}

impl<'c> Property<'c> {
    /// Returns the property name without the group prefix that Apple clients add (`item1.EMAIL`).
    pub fn name(self) -> &'c str {
        let name = self.0.name.get();
        name.rsplit_once('.').map_or(name, |(_, name)| name)
    }

    /// Compares the property name, ignoring case.
    pub fn is(self, name: &str) -> bool {
        self.name().eq_ignore_ascii_case(name)
    }

    /// Returns the raw value.
    pub fn value(self) -> Cow<'c, str> {
        self.0.raw_value_str()
    }

    /// Returns the unescaped value.
    pub fn text(self) -> Cow<'c, str> {
        self.0.value.decode()
    }

    /// Returns all values of a parameter, or `None` if the parameter is absent.
    pub fn parameters(self, name: &str) -> Option<Vec<Cow<'c, str>>> {
        let mut found = self.0.params.iter().filter(|node| is_named(node, name)).peekable();
        found.peek()?;
        Some(
            found
                .flat_map(|node| &node.values)
                .map(|value| decode_parameter(value.get()))
                .collect(),
        )
    }

    /// Returns the first value of a parameter.
    pub fn parameter(self, name: &str) -> Option<Cow<'c, str>> {
        let node = self.0.params.iter().find(|node| is_named(node, name))?;
        Some(node.values.first().map(|value| decode_parameter(value.get())).unwrap_or_default())
    }

    /// Returns whether a parameter has this value, ignoring case.
    pub fn has_parameter(self, name: &str, value: &str) -> bool {
        self.parameter(name).is_some_and(|found| found.trim().eq_ignore_ascii_case(value))
    }
}

fn is_named(node: &IcalParamNode<'_>, name: &str) -> bool {
    node.name.get().eq_ignore_ascii_case(name)
}

/// Removes the quotes and RFC 6868 escapes from a parameter value.
fn decode_parameter(text: &str) -> Cow<'_, str> {
    let text = text.strip_prefix('"').map_or(text, |text| text.strip_suffix('"').unwrap_or(text));
    if !text.contains('^') {
        return Cow::Borrowed(text);
    }
    let (mut out, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once('^') {
        out.push_str(before);
        let (ch, consumed) = match after.as_bytes().first() {
            Some(b'n') => ('\n', 1),
            Some(b'^') => ('^', 1),
            Some(b'\'') => ('"', 1),
            _ => ('^', 0),
        };
        out.push(ch);
        rest = after.get(consumed..).unwrap_or_default();
    }
    out.push_str(rest);
    Cow::Owned(out)
}

/// Escapes and quotes a parameter value (RFC 5545 §3.2, RFC 6868).
pub(crate) fn encode_parameter(text: &str) -> String {
    let text = text.replace('^', "^^").replace('"', "^'").replace("\r\n", "^n").replace('\n', "^n");
    let text: String = text.chars().filter(|ch| !ch.is_control()).collect();
    match text.contains([':', ';', ',']) {
        true => format!("\"{text}\""),
        false => text,
    }
}

/// Escapes a TEXT value (RFC 5545 §3.3.11).
pub fn escape_text(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for ch in text.replace("\r\n", "\n").chars() {
        match ch {
            '\\' | ';' | ',' => out.extend(['\\', ch]),
            '\n' => out.push_str("\\n"),
            '\t' => out.push('\t'),
            ch if ch.is_control() => {}
            ch => out.push(ch),
        }
    }
    out
}

/// Splits a raw value at each unescaped `separator`.
pub fn split_unescaped(value: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    let is_separator = move |ch: char| {
        let is_separator = ch == separator && !is_escaped;
        is_escaped = ch == '\\' && !is_escaped;
        is_separator
    };
    value.split(is_separator)
}

/// Unescapes a TEXT value (RFC 5545 §3.3.11).
pub fn unescape_text(text: &str) -> String {
    Property(&IcalLine::text("", text)).text().into_owned()
}

/// Folds lines to at most 75 octets (RFC 5545 §3.1), without splitting a character.
pub fn fold_lines(lines: &[String]) -> String {
    let mut out = String::with_capacity(lines.iter().map(|line| line.len() + 2).sum());
    for line in lines {
        let mut length = 0;
        for ch in line.chars().filter(|ch| !matches!(ch, '\r' | '\n')) {
            if length + ch.len_utf8() > 75 {
                out.push_str("\r\n ");
                length = 1;
            }
            out.push(ch);
            length += ch.len_utf8();
        }
        out.push_str("\r\n");
    }
    out
}

/// Removes each fold that lies inside a UTF-8 sequence, so that the text can be decoded before it is
/// unfolded (RFC 5545 §3.1).
pub fn join_split_characters(text: &[u8]) -> Cow<'_, [u8]> {
    if std::str::from_utf8(text).is_ok() {
        return Cow::Borrowed(text);
    }
    let mut joined = Vec::with_capacity(text.len());
    for &byte in text {
        let fold = match (joined.as_slice(), byte) {
            ([.., 0x80..=0xff, b'\r', b'\n', b' ' | b'\t'], 0x80..=0xbf) => 3,
            ([.., 0x80..=0xff, b'\n', b' ' | b'\t'], 0x80..=0xbf) => 2,
            _ => 0,
        };
        joined.truncate(joined.len() - fold);
        joined.push(byte);
    }
    Cow::Owned(joined)
}

/// Returns a copy that is prepared for editing; see [`prepare_for_edit`].
pub(crate) fn editable_copy<'c>(tree: &IcalCst<'c>) -> IcalCst<'c> {
    let mut tree = tree.clone();
    prepare_for_edit(&mut tree);
    tree
}

/// Prepares a tree for editing.
///
/// A line can begin with white space without being a continuation, because of how the previous line
/// ends. If another line were inserted before it, it would become a continuation of that line, so
/// its original formatting is discarded.
pub(crate) fn prepare_for_edit(tree: &mut IcalCst<'_>) {
    let reset_folding = |line: &mut IcalLine<'_>| {
        if !line.wire.is_empty() && line.to_string().starts_with([' ', '\t']) {
            line.wire = IcalWire::default();
        }
    };
    tree.begin.iter_mut().chain(&mut tree.end).for_each(reset_folding);
    for item in &mut tree.items {
        match item {
            IcalItem::Prop(line) => reset_folding(line),
            IcalItem::Component(part) => prepare_for_edit(part),
            IcalItem::Opaque(_) => {}
        }
    }
}

/// Edits the properties of a component. All other content is preserved byte for byte.
pub(crate) trait EditProperties {
    /// Sets the value of the first property called `name`, creating it if necessary.
    fn set_property(&mut self, name: &str, value: &str);
    /// Sets the value like `set_property`, and replaces all parameters.
    fn replace_property(&mut self, name: &str, parameters: &[(&str, &str)], value: &str);
    /// Removes all properties called `name`.
    fn remove_property(&mut self, name: &str);
}

impl EditProperties for IcalCst<'_> {
    fn set_property(&mut self, name: &str, value: &str) {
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

    fn replace_property(&mut self, name: &str, parameters: &[(&str, &str)], value: &str) {
        self.set_property(name, value);
        let lines = self.items.iter_mut().filter_map(|item| match item {
            IcalItem::Prop(line) => Some(line),
            _ => None,
        });
        for line in lines.filter(|line| Property(line).is(name)).take(1) {
            line.params.clear();
            parameters.iter().for_each(|(name, value)| set_parameter(line, name, value));
        }
    }

    fn remove_property(&mut self, name: &str) {
        self.items.retain(|item| match item {
            IcalItem::Prop(line) => !Property(line).is(name),
            _ => true,
        });
    }
}

/// Sets the raw value of a line and discards its folding.
pub(crate) fn replace_value(line: &mut IcalLine<'_>, value: impl Into<String>) {
    (line.value, line.wire) = (IcalLine::text("", value.into()).value, IcalWire::default());
}

/// Sets a parameter. An empty value removes it.
pub(crate) fn set_parameter(line: &mut IcalLine<'_>, name: &str, value: &str) {
    let found = line.params.iter_mut().find(|node| is_named(node, name));
    match found {
        _ if value.is_empty() => line.params.retain(|node| !is_named(node, name)),
        Some(node) => node.values = vec![IcalLeaf(Cow::Owned(encode_parameter(value)))],
        None => line.params.push(IcalParamNode {
            name: IcalLeaf(Cow::Owned(name.to_owned())),
            values: vec![IcalLeaf(Cow::Owned(encode_parameter(value)))],
            escaper: Default::default(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameter_values_round_trip() {
        for text in ["Anna", "Berg, Anna", "\"Anni\" Berg", "a^b\nc", "", "^'"] {
            assert_eq!(decode_parameter(&encode_parameter(text)), text);
        }
    }

    #[test]
    fn indented_line_is_not_folded_into_an_inserted_one() {
        let text = "BEGIN:VEVENT\nQUOTED-PRINTABLE:a=\nb\n\tEND:VEVENT\n";
        let tree = IcalCst::parse(text).unwrap();
        assert_eq!(tree.to_string(), text);
        let mut copy = Component(&tree).to_editable();
        copy.set_property("UID", "1");
        assert_eq!(copy.to_string(), text.replace("\tEND", "UID:1\nEND"));
    }

    #[test]
    fn edit_changes_only_its_own_line() {
        let text = "BEGIN:VEVENT\r\nSUMMARY:A very long line that its program has folded in an\r\n  unusual place\r\nattendee;CN=\"X, Y\";partstat=NEEDS-ACTION:MAILTO:x@example.org\r\nBEGIN:VALARM\r\nEND:VALARM\r\nEND:VEVENT\r\n";
        let mut tree = IcalCst::parse(text).unwrap();
        tree.set_property("STATUS", "CANCELLED");
        let Some(IcalItem::Prop(line)) = tree.items.get_mut(1) else { panic!("no line") };
        set_parameter(line, "PARTSTAT", "ACCEPTED");
        let expected = text
            .replace("NEEDS-ACTION", "ACCEPTED")
            .replace("BEGIN:VALARM", "STATUS:CANCELLED\r\nBEGIN:VALARM");
        assert_eq!(tree.to_string(), expected);
        tree.set_property("STATUS", "CANCELLED");
        assert_eq!(tree.to_string(), expected);
        tree.remove_property("status");
        assert!(!tree.to_string().contains("STATUS"));
    }
}
