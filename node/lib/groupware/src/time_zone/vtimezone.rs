//! Generates the VTIMEZONE components (RFC 5545 §3.6.5) that a calendar object needs.

use ical::{tree::cst::IcalCst, tzdb};

use super::{TimeZone, TimeZones, Transition, iana_name};
use crate::content_line::Component;

impl TimeZones {
    /// Returns a VTIMEZONE for `name` that is valid for the years near `around`, or `None` if the
    /// name is unknown.
    pub fn vtimezone(&self, name: &str, around: i64) -> Option<String> {
        let named = iana_name(name).and_then(|known| tzdb::vtimezone(known, around));
        match named {
            Some(zone) => {
                let text = zone.to_string();
                let known = iana_name(name)?;
                Some(text.replacen(&format!("TZID:{known}\r\n"), &format!("TZID:{name}\r\n"), 1))
            }
            None => self.by_name(name).map(|zone| explicit_vtimezone(&zone, around)),
        }
    }

    /// Adds a VTIMEZONE for each TZID that is used but not defined (RFC 5545 §3.2.19).
    pub(crate) fn add_missing_vtimezones(&self, tree: &mut IcalCst<'_>, around: i64) {
        let root = Component(tree);
        let defined: Vec<String> = (root.components().filter(|part| part.is("VTIMEZONE")))
            .filter_map(|part| Some(part.text("TZID")?.trim().to_owned()))
            .collect();
        let mut missing: Vec<String> = root
            .components()
            .filter(|part| !part.is("VTIMEZONE"))
            .flat_map(|part| part.properties())
            .filter_map(|line| Some(line.parameter("TZID")?.into_owned()))
            .collect();
        missing.sort();
        missing.dedup();
        missing.retain(|name| !defined.contains(name));
        let first = tree
            .items
            .iter()
            .position(|item| matches!(item, ical::tree::cst::IcalItem::Component(_)));
        for name in missing {
            let Some(text) = self.vtimezone(&name, around) else { continue };
            let Ok(zone) = IcalCst::parse(text.as_str()) else { continue };
            let zone = ical::tree::cst::IcalItem::Component(Box::new(zone.into_static()));
            tree.items.insert(first.unwrap_or(tree.items.len()), zone);
        }
    }
}

/// Builds a VTIMEZONE that lists each transition in the years near `around`. This form is used for
/// zones with a Windows name.
fn explicit_vtimezone(zone: &TimeZone, around: i64) -> String {
    const YEAR: i64 = 366 * 86_400;
    let offset = |seconds: i64| {
        let sign = if seconds < 0 { '-' } else { '+' };
        let minutes = seconds.abs() / 60;
        format!("{sign}{:02}{:02}", minutes / 60, minutes % 60)
    };
    let mut text = format!("BEGIN:VTIMEZONE\r\nTZID:{}\r\n", zone.name);
    let near =
        |transition: &&Transition| (around - YEAR..around + 20 * YEAR).contains(&transition.at);
    let mut transitions: Vec<Transition> = zone.transitions.iter().filter(near).copied().collect();
    if transitions.is_empty() {
        let now = zone.to_local(around) - around;
        transitions.push(Transition { at: -now, offset_from: now, offset_to: now });
    }
    for transition in transitions {
        let kind =
            if transition.offset_to > transition.offset_from { "DAYLIGHT" } else { "STANDARD" };
        text += &format!(
            "BEGIN:{kind}\r\nDTSTART:{}\r\nTZOFFSETFROM:{}\r\nTZOFFSETTO:{}\r\nEND:{kind}\r\n",
            crate::date_time::format_date_time(transition.at + transition.offset_from, false),
            offset(transition.offset_from),
            offset(transition.offset_to),
        );
    }
    text + "END:VTIMEZONE\r\n"
}
