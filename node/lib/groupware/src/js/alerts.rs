//! Converts between VALARM components and JSCalendar alerts. The key of an alert is the position of
//! its component.

use ical::tree::cst::{IcalCst, IcalItem};
use serde_json::{Map, Value, json};

use super::{
    ValueResult,
    convert::{entries, set_non_empty, set_or_remove, text},
    times::{format_duration, format_utc_time, read_utc_time, utc_property},
};
use crate::{
    content_line::{Component, EditProperties},
    date_time::{format_utc, parse_duration},
    timing::EventDuration,
};

pub(super) fn read(item: Component<'_>) -> Value {
    let alarms = item.components().filter(|part| part.is("VALARM")).zip(1_u32..);
    let all = alarms.filter_map(|(alarm, key)| Some((key.to_string(), read_alert(alarm)?)));
    all.collect::<Map<_, _>>().into()
}

fn format_offset((days, seconds): (i64, i64)) -> String {
    let sign = if days < 0 || seconds < 0 { "-" } else { "" };
    sign.to_owned() + &format_duration(EventDuration { days: days.abs(), seconds: seconds.abs() })
}

fn read_alert(alarm: Component<'_>) -> Option<Value> {
    // Apple clients write `ACTION:NONE` to indicate that there is no alarm.
    let line = alarm.property("TRIGGER").filter(|_| !alarm.has_value("ACTION", "NONE"))?;
    let trigger = match parse_duration(&line.value()) {
        Some(before) => {
            let to = if line.has_parameter("RELATED", "END") { "end" } else { "start" };
            json!({ "@type": "OffsetTrigger", "offset": format_offset(before), "relativeTo": to })
        }
        None => {
            json!({ "@type": "AbsoluteTrigger", "when": format_utc_time(utc_property(alarm, "TRIGGER")?) })
        }
    };
    let action = if alarm.has_value("ACTION", "EMAIL") { "email" } else { "display" };
    let mut alert = json!({ "@type": "Alert", "action": action, "trigger": trigger });
    set_non_empty(
        &mut alert,
        "acknowledged",
        utc_property(alarm, "ACKNOWLEDGED").map(format_utc_time),
    );
    Some(alert)
}

pub(super) fn write(part: &mut IcalCst<'_>, old: &Value, new: &Value) -> ValueResult {
    let (wanted, mut position, mut outcome) = (entries(new)?, 0, Ok(()));
    part.items.retain_mut(|item| match item {
        IcalItem::Component(alarm) if Component(alarm).is("VALARM") => {
            position += 1;
            let (old, new) = (&old[position.to_string()], &new[position.to_string()]);
            if !old.is_null() && !new.is_null() {
                outcome = outcome.and(update_alarm(alarm, old, new));
            }
            old.is_null() || !new.is_null()
        }
        _ => true,
    });
    for (_, new) in wanted.into_iter().filter(|(key, new)| old[*key].is_null() && !new.is_null()) {
        let mut alarm = IcalCst::empty("VALARM");
        alarm.set_property("ACTION", "DISPLAY");
        alarm.set_property("DESCRIPTION", "Reminder");
        update_alarm(&mut alarm, &json!({ "trigger": false }), new)?;
        part.push_component(alarm);
    }
    outcome
}

fn update_alarm(alarm: &mut IcalCst<'_>, old: &Value, new: &Value) -> ValueResult {
    let trigger = &new["trigger"];
    if old["trigger"] == *trigger {
    } else if trigger["when"].is_null() {
        let before =
            parse_duration(text(&trigger["offset"])?).ok_or("must be an offset such as -PT15M")?;
        let related = if trigger["relativeTo"] == "end" { "END" } else { "" };
        alarm.replace_property("TRIGGER", &[("RELATED", related)], &format_offset(before));
    } else {
        alarm.replace_property(
            "TRIGGER",
            &[("VALUE", "DATE-TIME")],
            &format_utc(read_utc_time(&trigger["when"])?),
        );
    }
    if (old["action"] == "email") != (new["action"] == "email") {
        alarm.set_property("ACTION", if new["action"] == "email" { "EMAIL" } else { "DISPLAY" });
    }
    match &new["acknowledged"] {
        same if *same == old["acknowledged"] => {}
        Value::Null => alarm.remove_property("ACKNOWLEDGED"),
        at => set_or_remove(alarm, "ACKNOWLEDGED", &format_utc(read_utc_time(at)?)),
    }
    Ok(())
}
