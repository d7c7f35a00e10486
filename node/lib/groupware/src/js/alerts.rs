//! Converts between VALARM components and JSCalendar alerts. The key of an alert is the position of
//! its component.

use ical::tree::cst::{IcalCst, IcalItem};
use serde_json::{Map, Value, json};

use super::{
    Fit,
    parts::{entries, put, say, text},
    times::{moment, stamp, written_length, written_moment},
};
use crate::{
    lines::{Component, Edit},
    timing::Length,
    when::{duration, utc},
};

pub(super) fn read(item: Component<'_>) -> Value {
    let alarms = item.components().filter(|part| part.is("VALARM")).zip(1_u32..);
    let all = alarms.filter_map(|(alarm, key)| Some((key.to_string(), alert(alarm)?)));
    all.collect::<Map<_, _>>().into()
}

fn offset((days, seconds): (i64, i64)) -> String {
    let sign = if days < 0 || seconds < 0 { "-" } else { "" };
    sign.to_owned() + &written_length(Length { days: days.abs(), seconds: seconds.abs() })
}

fn alert(alarm: Component<'_>) -> Option<Value> {
    // Apple clients write `ACTION:NONE` to indicate that there is no alarm.
    let line = alarm.first("TRIGGER").filter(|_| !alarm.says("ACTION", "NONE"))?;
    let trigger = match duration(&line.value()) {
        Some(before) => {
            let to = if line.has("RELATED", "END") { "end" } else { "start" };
            json!({ "@type": "OffsetTrigger", "offset": offset(before), "relativeTo": to })
        }
        None => {
            json!({ "@type": "AbsoluteTrigger", "when": written_moment(stamp(alarm, "TRIGGER")?) })
        }
    };
    let action = if alarm.says("ACTION", "EMAIL") { "email" } else { "display" };
    let mut alert = json!({ "@type": "Alert", "action": action, "trigger": trigger });
    say(&mut alert, "acknowledged", stamp(alarm, "ACKNOWLEDGED").map(written_moment));
    Some(alert)
}

pub(super) fn write(part: &mut IcalCst<'_>, old: &Value, new: &Value) -> Fit {
    let (wanted, mut position, mut outcome) = (entries(new)?, 0, Ok(()));
    part.items.retain_mut(|item| match item {
        IcalItem::Component(alarm) if Component(alarm).is("VALARM") => {
            position += 1;
            let (old, new) = (&old[position.to_string()], &new[position.to_string()]);
            if !old.is_null() && !new.is_null() {
                outcome = outcome.and(change(alarm, old, new));
            }
            old.is_null() || !new.is_null()
        }
        _ => true,
    });
    for (_, new) in wanted.into_iter().filter(|(key, new)| old[*key].is_null() && !new.is_null()) {
        let mut alarm = IcalCst::empty("VALARM");
        alarm.put("ACTION", "DISPLAY");
        alarm.put("DESCRIPTION", "Reminder");
        change(&mut alarm, &json!({ "trigger": false }), new)?;
        part.push_component(alarm);
    }
    outcome
}

fn change(alarm: &mut IcalCst<'_>, old: &Value, new: &Value) -> Fit {
    let trigger = &new["trigger"];
    if old["trigger"] == *trigger {
    } else if trigger["when"].is_null() {
        let before = duration(text(&trigger["offset"])?).ok_or("needs an offset such as -PT15M")?;
        let related = if trigger["relativeTo"] == "end" { "END" } else { "" };
        alarm.put_whole("TRIGGER", &[("RELATED", related)], &offset(before));
    } else {
        alarm.put_whole("TRIGGER", &[("VALUE", "DATE-TIME")], &utc(moment(&trigger["when"])?));
    }
    if (old["action"] == "email") != (new["action"] == "email") {
        alarm.put("ACTION", if new["action"] == "email" { "EMAIL" } else { "DISPLAY" });
    }
    match &new["acknowledged"] {
        same if *same == old["acknowledged"] => {}
        Value::Null => alarm.drop("ACKNOWLEDGED"),
        at => put(alarm, "ACKNOWLEDGED", &utc(moment(at)?)),
    }
    Ok(())
}
