//! Removes from imported objects what this crate tolerates, but the parsers of clients do not.

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use crate::{
    content_line::{Property, prepare_for_edit, replace_value},
    legacy_encoding::is_quoted_printable,
    rrule::valid_parts,
};

const BLANKS: [char; 2] = [' ', '\t'];
/// The properties in which white space at the end is part of the text.
const FREE_TEXT: [&str; 5] = ["SUMMARY", "DESCRIPTION", "LOCATION", "COMMENT", "NOTE"];

/// Removes the white space that templates and web pages leave at the ends of lines.
pub(crate) fn trim_lines(tree: &mut IcalCst<'_>) {
    tree.begin.iter_mut().chain(&mut tree.end).for_each(trim_line);
    for item in &mut tree.items {
        match item {
            IcalItem::Prop(line) => trim_line(line),
            IcalItem::Component(part) => trim_lines(part),
            IcalItem::Opaque(_) => {}
        }
    }
}

fn trim_line(line: &mut IcalLine<'_>) {
    let is_padded = Property(line).value().ends_with(BLANKS);
    // In quoted-printable, a final `=` would join the next line.
    if is_padded
        && !FREE_TEXT.iter().any(|name| Property(line).is(name))
        && !is_quoted_printable(line)
    {
        let trimmed = Property(line).value().trim_end_matches(BLANKS).to_owned();
        replace_value(line, trimmed);
    }
}

/// Trims the lines of a calendar, and removes those lines and parts of rules that are ignored here.
pub(crate) fn clean_calendar(tree: &mut IcalCst<'_>) {
    prepare_for_edit(tree);
    trim_lines(tree);
    remove_unreadable(tree);
}

fn remove_unreadable(tree: &mut IcalCst<'_>) {
    tree.items.retain_mut(|item| match item {
        IcalItem::Prop(line) => !Property(line).is("RRULE") || reduce_rule(line),
        IcalItem::Component(part) => {
            remove_unreadable(part);
            true
        }
        IcalItem::Opaque(_) => false,
    });
}

/// Reduces a rule to its valid parts. Returns `false` if it has none.
fn reduce_rule(line: &mut IcalLine<'_>) -> bool {
    let written = Property(line).value().into_owned();
    let Some(valid) = valid_parts(&written) else { return false };
    if valid != written {
        replace_value(line, valid);
    }
    true
}
