//! What the clocks show where: rules of time zones by the names that programs give them.
//!
//! Names of the IANA database count with our rules, whatever definition came along: some programs send wrong ones under right names.
//! Only for names that nobody knows, the object's own VTIMEZONE is read.

use std::{
    collections::HashMap,
    hash::Hash,
    sync::{Arc, PoisonError, RwLock},
};

use ical::{
    component::{IcalComponent, IcalComponentKind},
    recur::{IcalRecurDateTime, IcalRecurFreq},
    tree::cst::IcalCst,
    tz::IcalTz,
    tzdb,
};

use crate::{calendar::Calendar, lines::Component};

/// Zones change their clocks by rules up to this year; later on the last offset holds.
const LAST_YEAR: i32 = 2200;
/// Changes of the clocks before this year are of no interest in zones that objects define themselves.
const FIRST_YEAR: i32 = 1900;
/// Most changes of the clocks that are read from one rule of an object's own zone: two a year are usual.
const MAX_SHIFTS: usize = 1_000;
/// Most rules that are read from an object's own zone: a whole history has some twenty.
const MAX_RULES: usize = 60;
/// Most names that are remembered, and a tenth as many definitions; then it begins anew.
const MAX_REMEMBERED: usize = 2_000;
/// Longest name; the longest of the IANA database has 32 letters.
const MAX_NAME: usize = 200;
/// Longest definition that is read: a whole history has some 20,000 letters.
pub(crate) const MAX_DEFINITION: usize = 64 << 10;

/// A change of the clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Shift {
    /// When, in seconds since the Unix epoch.
    at: i64,
    /// Seconds east of Greenwich until then.
    before: i64,
    /// And from then on.
    after: i64,
}

/// What the clocks of one place show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    name: String,
    shifts: Vec<Shift>,
}

impl Zone {
    fn new(name: &str, zone: &IcalTz) -> Self {
        let mut shifts = Vec::new();
        let mut rules = 0;
        for observance in &zone.observances {
            let mut onsets = observance.onsets.clone();
            // others than these only cost time: no clock is changed every second
            onsets.rules.retain_mut(|rule| {
                let end = IcalRecurDateTime::date(LAST_YEAR, 1, 1);
                rule.until = Some(rule.until.map_or(end, |until| until.min(end)));
                rules += 1;
                rules <= MAX_RULES
                    && matches!(rule.freq, IcalRecurFreq::Yearly | IcalRecurFreq::Monthly)
            });
            onsets.exrules.clear();
            let (before, after) = (i64::from(observance.from), i64::from(observance.to));
            let mut walk = onsets.expand();
            if onsets.rules.iter().all(|rule| rule.count.is_none()) {
                walk.skip_to(IcalRecurDateTime::date(FIRST_YEAR, 1, 1));
            }
            let first = onsets.start.filter(|start| start.year < FIRST_YEAR);
            let dates = first.into_iter().chain(walk.take(MAX_SHIFTS).map(|onset| onset.start));
            shifts.extend(dates.map(|onset| Shift { at: onset.seconds() - before, before, after }));
        }
        shifts.sort_by_key(|shift| shift.at);
        shifts.dedup_by_key(|shift| shift.at);
        Self { name: name.to_owned(), shifts }
    }

    /// Its name, as objects have it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its name as people know it, without the path that some programs put before it.
    pub(crate) fn title(&self) -> String {
        database_name(&self.name).unwrap_or(&self.name).to_owned()
    }

    /// Whether [`Self::title`] is a name of the IANA database.
    pub(crate) fn is_of_database(&self) -> bool {
        database_name(&self.name).is_some()
    }

    /// Changes before and after a time of its clock.
    fn around(&self, local: i64) -> (Option<Shift>, Option<Shift>) {
        let next = self.shifts.partition_point(|shift| shift.at + shift.before <= local);
        let previous = next.checked_sub(1).and_then(|index| self.shifts.get(index)).copied();
        (previous, self.shifts.get(next).copied())
    }

    /// The moment at which its clock shows this time. One that is shown twice means the first; one that is skipped counts on from before.
    pub fn moment(&self, local: i64) -> i64 {
        let offset = match self.around(local) {
            (Some(last), _) if local < last.at + last.after => last.before,
            (Some(last), _) => last.after,
            (None, next) => next.map_or(0, |next| next.before),
        };
        local.saturating_sub(offset)
    }

    /// Whether its clock never shows this time.
    pub fn skips(&self, local: i64) -> bool {
        self.around(local).0.is_some_and(|last| local < last.at + last.after)
    }

    /// What its clock shows at a moment.
    pub fn local(&self, moment: i64) -> i64 {
        let next = self.shifts.partition_point(|shift| shift.at <= moment);
        let previous = next.checked_sub(1).and_then(|index| self.shifts.get(index));
        let offset = match (previous, self.shifts.first()) {
            (Some(last), _) => last.after,
            (None, first) => first.map_or(0, |first| first.before),
        };
        moment.saturating_add(offset)
    }
}

/// Zones that were needed before, so that a thousand objects cost no more than one.
#[derive(Debug, Default)]
struct Remembered {
    names: RwLock<HashMap<String, Option<Arc<Zone>>>>,
    definitions: RwLock<HashMap<Vec<u8>, Arc<Zone>>>,
}

/// All zones, and the one that counts where an object names none. Clones share what they remember.
#[derive(Clone, Debug)]
pub struct Zones {
    remembered: Arc<Remembered>,
    home: Arc<Zone>,
}

impl Default for Zones {
    fn default() -> Self {
        let home = Arc::new(Zone { name: "UTC".into(), shifts: Vec::new() });
        Self { remembered: Arc::default(), home }
    }
}

impl Zones {
    /// The same, with another zone for times and whole days that name none: that of a calendar or a domain. It is given by
    /// name or as an object with a VTIMEZONE, as `calendar-timezone` has it. `None` if it is unknown.
    pub fn at(&self, place: &str) -> Option<Self> {
        let home = match place.contains('\n') {
            false => self.named(place.trim())?,
            true => {
                let calendar = Calendar::parse(place.as_bytes()).ok()?;
                let zone = calendar.components().find(|component| component.is("VTIMEZONE"))?;
                self.find(zone.text("TZID")?.trim(), Some(zone))?
            }
        };
        Some(Self { home, ..self.clone() })
    }

    /// The zone that counts where an object names none.
    pub fn home(&self) -> &Zone {
        &self.home
    }

    /// Its name in the IANA database, if it has one.
    pub fn home_name(&self) -> Option<String> {
        self.home.is_of_database().then(|| self.home.title())
    }

    /// A zone by its name alone.
    pub fn named(&self, name: &str) -> Option<Arc<Zone>> {
        if name.len() > MAX_NAME {
            return None;
        }
        recall(&self.remembered.names, MAX_REMEMBERED, name, || {
            let zone = database_name(name).and_then(|known| tzdb::zone(known, LAST_YEAR));
            // the second also knows the names of Windows
            let zone = zone.or_else(|| tzdb::zone(name, LAST_YEAR));
            zone.map(|zone| Arc::new(Zone::new(name, &zone)))
        })
    }

    /// A zone by its name, or else by the definition that an object brings.
    pub(crate) fn find(&self, name: &str, definition: Option<Component<'_>>) -> Option<Arc<Zone>> {
        self.named(name).or_else(|| {
            let definition = definition?;
            let text = definition.0.to_bytes();
            if text.len() > MAX_DEFINITION {
                return None;
            }
            let zone = recall(&self.remembered.definitions, MAX_REMEMBERED / 10, &text[..], || {
                let tree = definition.0.decode();
                let component = IcalComponent {
                    name: IcalComponentKind::VTimezone.into(),
                    props: tree.props,
                    components: tree.components,
                };
                Arc::new(Zone::new(
                    name,
                    &IcalTz::of_component(&component).unwrap_or_else(|| IcalTz {
                        id: name.to_owned(),
                        observances: Vec::new(),
                        until: None,
                    }),
                ))
            });
            (!zone.shifts.is_empty()).then_some(zone)
        })
    }

    /// The VTIMEZONE of a name, right for the years around a moment; `None` if only the object can know it.
    pub fn definition(&self, name: &str, around: i64) -> Option<String> {
        let named = database_name(name).and_then(|known| tzdb::vtimezone(known, around));
        match named {
            Some(zone) => {
                let text = zone.to_string();
                let known = database_name(name)?;
                Some(text.replacen(&format!("TZID:{known}\r\n"), &format!("TZID:{name}\r\n"), 1))
            }
            None => self.named(name).map(|zone| dated(&zone, around)),
        }
    }

    /// Adds a VTIMEZONE for each name that is used and not defined (RFC 5545 §3.2.19).
    pub(crate) fn complete(&self, tree: &mut IcalCst<'_>, around: i64) {
        let whole = Component(tree);
        let defined: Vec<String> = (whole.components().filter(|part| part.is("VTIMEZONE")))
            .filter_map(|part| Some(part.text("TZID")?.trim().to_owned()))
            .collect();
        let mut missing: Vec<String> = whole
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
            let Some(text) = self.definition(&name, around) else { continue };
            let Ok(zone) = IcalCst::parse(text.as_str()) else { continue };
            let zone = ical::tree::cst::IcalItem::Component(Box::new(zone.into_static()));
            tree.items.insert(first.unwrap_or(tree.items.len()), zone);
        }
    }
}

/// What is remembered for a key, or is found out now.
fn recall<K: Hash + Eq + ToOwned + ?Sized, V: Clone>(
    remembered: &RwLock<HashMap<K::Owned, V>>,
    most: usize,
    key: &K,
    find: impl FnOnce() -> V,
) -> V
where
    K::Owned: Hash + Eq,
{
    let known = remembered.read().unwrap_or_else(PoisonError::into_inner).get(key).cloned();
    known.unwrap_or_else(|| {
        let found = find();
        let mut remembered = remembered.write().unwrap_or_else(PoisonError::into_inner);
        if remembered.len() >= most {
            remembered.clear();
        }
        remembered.insert(key.to_owned(), found.clone());
        found
    })
}

/// The name of the IANA database that a name ends with: Mozilla's and libical's programs put paths before it.
fn database_name(name: &str) -> Option<&str> {
    // no name of the database has more parts than three
    let ends = name.rmatch_indices('/').map(|(at, _)| name.get(at + 1..).unwrap_or_default());
    let mut ends: Vec<&str> = ends.take(3).collect();
    if ends.len() < 3 {
        ends.push(name);
    }
    ends.into_iter().rev().find(|end| !end.is_empty() && tzdb::is_known(end))
}

/// A definition that names each change of the clocks within some years: for zones that are known by a Windows name.
fn dated(zone: &Zone, around: i64) -> String {
    const YEAR: i64 = 366 * 86_400;
    let offset = |seconds: i64| {
        let sign = if seconds < 0 { '-' } else { '+' };
        let minutes = seconds.abs() / 60;
        format!("{sign}{:02}{:02}", minutes / 60, minutes % 60)
    };
    let mut text = format!("BEGIN:VTIMEZONE\r\nTZID:{}\r\n", zone.name);
    let near = |shift: &&Shift| (around - YEAR..around + 20 * YEAR).contains(&shift.at);
    let mut shifts: Vec<Shift> = zone.shifts.iter().filter(near).copied().collect();
    if shifts.is_empty() {
        let now = zone.local(around) - around;
        shifts.push(Shift { at: -now, before: now, after: now });
    }
    for shift in shifts {
        let kind = if shift.after > shift.before { "DAYLIGHT" } else { "STANDARD" };
        text += &format!(
            "BEGIN:{kind}\r\nDTSTART:{}\r\nTZOFFSETFROM:{}\r\nTZOFFSETTO:{}\r\nEND:{kind}\r\n",
            crate::when::written(shift.at + shift.before, false),
            offset(shift.before),
            offset(shift.after),
        );
    }
    text + "END:VTIMEZONE\r\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::when::read;

    fn at(text: &str) -> i64 {
        read(text).unwrap().0
    }

    #[test]
    fn names_are_understood_as_programs_write_them() {
        let zones = Zones::default();
        for (name, summer) in [
            ("Europe/Berlin", 7_200),
            ("/mozilla.org/20070129_1/America/New_York", -14_400),
            ("/freeassociation.sourceforge.net/Tzfile/Europe/Berlin", 7_200),
            ("/Europe/Stockholm", 7_200),
            ("America/Argentina/Buenos_Aires", -10_800),
            ("W. Europe Standard Time", 7_200),
            ("tzone://Microsoft/Utc", 0),
        ] {
            let zone = zones.named(name).unwrap_or_else(|| panic!("{name} is unknown"));
            let noon = at("20260701T120000");
            assert_eq!(zone.local(noon) - noon, summer, "{name}");
            assert_eq!(zone.moment(zone.local(noon)), noon, "{name}");
        }
        for name in ["Customized Time Zone", "tzone://Microsoft/Custom", "(UTC+01:00) Berlin", ""] {
            assert!(zones.named(name).is_none(), "{name}");
        }
    }

    #[test]
    fn an_own_definition_counts_for_unknown_names_only() {
        let object = |name: &str| {
            format!(
                "BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nTZID:{name}\nBEGIN:STANDARD\nDTSTART:16010101T030000\n\
                 TZOFFSETFROM:+0600\nTZOFFSETTO:+0500\nRRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=-1SU\nEND:STANDARD\n\
                 BEGIN:DAYLIGHT\nDTSTART:16010101T020000\nTZOFFSETFROM:+0500\nTZOFFSETTO:+0600\n\
                 RRULE:FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU\nEND:DAYLIGHT\nEND:VTIMEZONE\nEND:VCALENDAR\n"
            )
        };
        let zones = Zones::default();
        let offset = |name: &str, moment: i64| {
            zones.at(&object(name)).unwrap().home().local(moment) - moment
        };
        assert_eq!(offset("Customized Time Zone", at("20260701T000000")), 6 * 3600);
        assert_eq!(offset("Customized Time Zone", at("20261201T000000")), 5 * 3600);
        assert_eq!(offset("Europe/Berlin", at("20260701T000000")), 2 * 3600);
    }

    #[test]
    fn clocks_skip_and_repeat_an_hour() {
        let zone = Zones::default().named("Europe/Berlin").unwrap();
        assert!(zone.skips(at("20260329T023000")) && !zone.skips(at("20260329T030000")));
        assert_eq!(zone.moment(at("20260329T023000")), at("20260329T013000"));
        assert_eq!(zone.moment(at("20261025T023000")), at("20261025T003000"));
        assert_eq!(zone.local(at("20261025T013000")), at("20261025T023000"));
    }

    #[test]
    fn what_is_written_says_the_same() {
        let zones = Zones::default();
        for name in [
            "Europe/Berlin",
            "/mozilla.org/20070129_1/America/New_York",
            "Tokyo Standard Time",
            "Pacific Standard Time",
        ] {
            let now = at("20260601T000000");
            let text = zones.definition(name, now).unwrap();
            assert!(text.contains(&format!("TZID:{name}\r\n")), "{text}");
            let known = zones.named(name).unwrap();
            let tree = IcalCst::parse(text.as_str()).unwrap();
            let nameless = IcalCst::parse(text.replace(name, "Own").leak().as_bytes()).unwrap();
            assert!(Component(&tree).is("VTIMEZONE"));
            let read = zones.find("Own", Some(Component(&nameless))).unwrap();
            for day in 0..500 {
                let moment = now + day * 86_400;
                assert_eq!(read.local(moment), known.local(moment), "{name} after {day} days");
            }
        }
        assert!(zones.definition("Customized Time Zone", 0).is_none());
    }

    #[test]
    fn a_senseless_definition_is_quick() {
        let mut text = String::from("BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nTZID:Own\n");
        for rule in
            ["FREQ=SECONDLY", "FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30", "FREQ=MONTHLY;BYSETPOS=99"]
        {
            for _ in 0..100 {
                text += &format!(
                    "BEGIN:STANDARD\nDTSTART:16010101T000000\nTZOFFSETFROM:+0000\nTZOFFSETTO:+0100\nRRULE:{rule}\nEND:STANDARD\n"
                );
            }
        }
        text += "END:VTIMEZONE\nEND:VCALENDAR\n";
        let start = cpu_time::ThreadTime::now();
        assert!(Zones::default().at(&text).is_some());
        assert!(start.elapsed().as_secs() < 5, "{:?}", start.elapsed());
    }
}
