//! The properties of a calendar as a whole (RFC 7986 §5), and the older extensions that Apple,
//! Google and Outlook use for them.

use ical::tree::{cst::IcalCst, line::IcalLine};

use crate::content_line::{Component, escape_text};

/// The property for a hexadecimal colour. COLOR allows only CSS names.
const HEX_COLOUR: &str = "X-APPLE-CALENDAR-COLOR";

/// The name, colour and description of a calendar.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CalendarProperties {
    pub name: Option<String>,
    /// A hexadecimal colour or a CSS colour name.
    pub colour: Option<String>,
    pub description: Option<String>,
}

impl CalendarProperties {
    /// Returns properties that consist of a name.
    pub fn named(name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..Self::default() }
    }

    pub(super) fn read(root: Component<'_>) -> Self {
        let text = |names: [&str; 2]| names.iter().find_map(|name| root.text(name));
        Self {
            name: text(["X-WR-CALNAME", "NAME"]).map(String::from),
            colour: text([HEX_COLOUR, "COLOR"]).and_then(|colour| normalise_colour(&colour)),
            description: text(["X-WR-CALDESC", "DESCRIPTION"]).map(String::from),
        }
    }

    pub(super) fn write(&self, root: &mut IcalCst<'_>) {
        let colour = self.colour.as_deref().and_then(normalise_colour);
        let is_hex = colour.as_ref().is_some_and(|colour| colour.starts_with('#'));
        for (name, value) in [
            ("NAME", &self.name),
            ("X-WR-CALNAME", &self.name),
            (if is_hex { HEX_COLOUR } else { "COLOR" }, &colour),
            ("X-WR-CALDESC", &self.description),
            ("DESCRIPTION", &self.description),
        ] {
            if let Some(value) = value {
                root.push_line(IcalLine::text(name, escape_text(value)));
            }
        }
    }
}

/// Returns a colour as `#rrggbb` or as a lower-case name. The digits for opacity are dropped.
fn normalise_colour(text: &str) -> Option<String> {
    let text = text.trim().to_ascii_lowercase();
    let Some(digits) = text.strip_prefix('#') else {
        let is_name = text.bytes().all(|byte| byte.is_ascii_alphabetic());
        return (is_name && (3..=20).contains(&text.len())).then_some(text);
    };
    let digits: String = match digits.len() {
        3 => digits.chars().flat_map(|digit| [digit; 2]).collect(),
        6 | 8 => digits.chars().take(6).collect(),
        _ => return None,
    };
    digits.bytes().all(|byte| byte.is_ascii_hexdigit()).then(|| format!("#{digits}"))
}
