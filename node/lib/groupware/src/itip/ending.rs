//! Ends the rules of a series early. Few clients understand `RANGE=THISANDFUTURE`, but all
//! understand UNTIL.

use ical::tree::cst::{IcalCst, IcalItem};

use super::object::DateTimeFormat;
use crate::{
    content_line::{Component, EditProperties, Property, replace_value},
    date_time::{TimeBase, TimeReader, format_date_time, format_utc},
    recurrence::RecurrenceSet,
};

/// Returns whether the rules of a master component generate a date at the UTC instant `time` or
/// later.
pub(super) fn rules_reach(master: Component<'_>, reader: &TimeReader<'_>, time: i64) -> bool {
    let mut rules = master.to_editable();
    rules.remove_property("RDATE");
    RecurrenceSet::timing(Component(&rules), reader).last.is_none_or(|last| last >= time)
}

/// Replaces the end of each rule with the UTC instant `last`. This extends a rule that ends
/// earlier, so the caller must know that the rules reach that far.
pub(crate) fn end_rules(master: &mut IcalCst<'_>, reader: &TimeReader<'_>, last: i64) {
    let Some(form) = DateTimeFormat::new(Component(master), reader) else { return };
    let until = match form.start.base {
        TimeBase::Floating => format_date_time(form.local(last, reader.zones), form.start.is_date),
        _ => format_utc(last),
    };
    for item in &mut master.items {
        if let IcalItem::Prop(line) = item
            && Property(line).is("RRULE")
        {
            let rule = Property(line).value().trim().to_ascii_uppercase();
            let is_end = |field: &&str| field.starts_with("COUNT=") || field.starts_with("UNTIL=");
            let fields: Vec<&str> =
                rule.split(';').filter(|field| !field.is_empty() && !is_end(field)).collect();
            replace_value(line, format!("{};UNTIL={until}", fields.join(";")));
        }
    }
}
