//! Converts a `vacation` command to an out-of-office reply.

use posthouse_import::settings::{ReplyText, SourceReply};
use posthouse_mime::Date;

use super::{
    Unconvertible,
    syntax::{Command, Test, describe},
};

const SECONDS_PER_DAY: i64 = 24 * 3600;

/// The start and the exclusive end.
type Period = (Option<i64>, Option<i64>);

/// Returns the reply. The ways in which it differs from the command are added to `changes`.
pub(super) fn convert(
    command: &Command,
    is_enabled: bool,
    changes: &mut Vec<&'static str>,
) -> Result<SourceReply, Unconvertible> {
    let mut reply = SourceReply { is_enabled, ..SourceReply::default() };
    for call in command.actions.iter().filter(|call| call.name != "keep") {
        if call.name != "vacation" || call.has_tag("mime") {
            return Err(Unconvertible::Action(describe(call)));
        }
        reply.subject = call.tagged_string("subject").unwrap_or_default().to_owned();
        reply.internal = ReplyText { plain: call.positional(0).concat().trim().into(), html: None };
    }
    reply.external = Some(reply.internal.clone()).filter(|text| !text.plain.is_empty());
    if command.test.as_ref().is_some_and(|test| narrow(&mut reply.period, test).is_none()) {
        reply.period = Period::default();
        reply.is_enabled = false;
        changes.extend(is_enabled.then_some(
            "it was turned off, because its condition is not a period that this server understands",
        ));
    }
    Ok(reply)
}

/// Applies the `currentdate` tests (RFC 5260) to a period. Returns `None` for any other condition.
fn narrow(period: &mut Period, test: &Test) -> Option<()> {
    let call = &test.call;
    match call.name.as_str() {
        "true" => return Some(()),
        "allof" => return test.operands.iter().try_for_each(|operand| narrow(period, operand)),
        "currentdate" => {}
        _ => return None,
    }
    let ([part], [value]) = (call.positional(1), call.positional(0)) else { return None };
    let (time, length) = match part.as_str() {
        "iso8601" => (value.clone(), 1),
        "date" => {
            let zone = call.tagged_string("zone").unwrap_or("+0000");
            (format!("{value}T00:00:00{}:{}", zone.get(..3)?, zone.get(3..)?), SECONDS_PER_DAY)
        }
        _ => return None,
    };
    let start = Date::parse_rfc3339(&time)?.seconds();
    match call.tagged_string("value")? {
        "ge" => period.0 = Some(start),
        "gt" => period.0 = Some(start + length),
        "lt" => period.1 = Some(start),
        "le" => period.1 = Some(start + length),
        _ => return None,
    }
    Some(())
}
