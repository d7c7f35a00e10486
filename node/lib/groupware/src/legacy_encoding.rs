//! Decodes the syntax of vCard 2.1 and vCalendar 1.0: parameters without a name, quoted-printable
//! values and per-property charsets. Some applications still use it under later version numbers.

use encoding_rs::{Encoding, WINDOWS_1252};
use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use crate::{
    content_line::{Property, escape_text, replace_value, set_parameter},
    vcard_version::{set_type_parameters, type_parameters},
};

const QUOTED_PRINTABLE: &str = "QUOTED-PRINTABLE";
const ENCODINGS: [&str; 4] = [QUOTED_PRINTABLE, "BASE64", "8BIT", "7BIT"];
/// The properties in which a comma is a separator or part of a URI, and so is not escaped.
const UNESCAPED_COMMA_PROPERTIES: [&str; 7] =
    ["CATEGORIES", "GEO", "URL", "PHOTO", "LOGO", "SOUND", "KEY"];

/// Returns the parameters that have no name, in upper case.
fn bare_parameters<'l>(line: &'l IcalLine<'_>) -> impl Iterator<Item = String> + 'l {
    let bare = line.params.iter().filter(|node| node.values.is_empty());
    bare.map(|node| node.name.get().to_ascii_uppercase())
}

fn has_encoding(line: &IcalLine<'_>, name: &str) -> bool {
    Property(line).has_parameter("ENCODING", name) || bare_parameters(line).any(|bare| bare == name)
}

pub(crate) fn is_quoted_printable(line: &IcalLine<'_>) -> bool {
    has_encoding(line, QUOTED_PRINTABLE)
}

pub(crate) fn is_base64(line: &IcalLine<'_>) -> bool {
    has_encoding(line, "BASE64") || has_encoding(line, "B")
}

/// Returns whether a line needs [`decode`] although its card declares a later version than 2.1.
pub(crate) fn is_legacy(line: &IcalLine<'_>) -> bool {
    bare_parameters(line).next().is_some()
        || is_quoted_printable(line)
        || (Property(line).parameter("CHARSET").is_some()
            && std::str::from_utf8(&line.raw_value()).is_err())
}

/// Appends the unindented continuation lines of base64 values, which vCard 2.1 allows.
pub(crate) fn join_base64_lines(tree: &mut IcalCst<'_>) {
    let mut items = std::mem::take(&mut tree.items).into_iter().peekable();
    while let Some(mut item) = items.next() {
        if let IcalItem::Prop(line) = &mut item
            && is_base64(line)
        {
            let mut value = Property(line).value().into_owned();
            while let Some(IcalItem::Opaque(more)) =
                items.next_if(|next| matches!(next, IcalItem::Opaque(_)))
            {
                value.push_str(&String::from_utf8_lossy(&more));
            }
            replace_value(line, value.split_whitespace().collect::<String>());
        }
        tree.items.push(item);
    }
}

/// Converts a property of a vCard 2.1 to vCard 3.
pub(crate) fn upgrade_from_v21(line: &mut IcalLine<'_>) {
    decode(line);
    let value = Property(line).value().replace("\\,", ",");
    if Property(line).is("GEO") {
        replace_value(line, value.replace(',', ";"));
    } else if escapes_commas(line) {
        replace_value(line, value.replace(',', "\\,"));
    }
}

fn escapes_commas(line: &IcalLine<'_>) -> bool {
    !UNESCAPED_COMMA_PROPERTIES.iter().any(|name| Property(line).is(name))
}

/// Names the bare parameters of a line and converts its value to UTF-8 text or to `ENCODING=b`.
pub(crate) fn decode(line: &mut IcalLine<'_>) {
    let (is_base64, is_quoted_printable) = (is_base64(line), is_quoted_printable(line));
    let label = Property(line).parameter("CHARSET").unwrap_or_default();
    let charset = Encoding::for_label(label.trim().as_bytes());
    let value = if is_base64 {
        Property(line).value().split_whitespace().collect()
    } else if is_quoted_printable {
        decode_quoted_printable(line, charset)
    } else {
        decode_charset(&line.raw_value(), charset).replace(char::is_control, " ")
    };
    replace_value(line, value);
    let mut kinds = type_parameters(line);
    kinds.extend(bare_parameters(line).filter(|name| !ENCODINGS.contains(&name.as_str())));
    line.params.retain(|node| !node.values.is_empty());
    set_type_parameters(line, &kinds);
    ["CHARSET", "ENCODING"].iter().for_each(|name| set_parameter(line, name, ""));
    set_parameter(line, "ENCODING", if is_base64 { "b" } else { "" });
}

/// Returns the escaped text of a quoted-printable value. The components are decoded separately,
/// because an encoded semicolon is text and a literal one is a separator.
fn decode_quoted_printable(line: &IcalLine<'_>, charset: Option<&'static Encoding>) -> String {
    let (raw, mut previous) = (line.raw_value(), 0);
    let is_separator =
        |byte: &u8| std::mem::replace(&mut previous, *byte) != b'\\' && *byte == b';';
    let component = |encoded: &[u8]| {
        // A component does not end a line. The soft line break keeps its final spaces from being
        // removed as padding.
        let bytes = posthouse_mime::decode_quoted_printable(&[encoded, b"=".as_slice()].concat());
        let text = decode_charset(&bytes, charset);
        escape_text(&text.replace("\\;", ";"))
    };
    let components: Vec<String> = raw.split(is_separator).map(component).collect();
    let mut value = components.join(";");
    // Some phones also encode the separators.
    if components.len() == 1 && (Property(line).is("N") || Property(line).is("ADR")) {
        value = value.replace("\\;", ";");
    }
    if escapes_commas(line) { value } else { value.replace("\\,", ",") }
}

/// Valid UTF-8 takes precedence over the declared charset, which is often left in place when a file
/// is converted.
fn decode_charset(bytes: &[u8], charset: Option<&'static Encoding>) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if charset.is_none() || !text.is_ascii() => text.to_owned(),
        _ => charset.unwrap_or(WINDOWS_1252).decode(bytes).0.into_owned(),
    }
}
