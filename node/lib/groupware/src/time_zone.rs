//! Resolves the TZIDs that clients write to time zone rules.
//!
//! An IANA name always uses the server's rules, whatever definition accompanies it, because some
//! clients send incorrect definitions under correct names. An object's own VTIMEZONE is read only
//! for unknown names.

mod transfer;
mod vtimezone;

use std::{
    hash::Hash,
    sync::{Arc, PoisonError, RwLock},
};

use ical::{
    component::{IcalComponent, IcalComponentKind},
    recur::{IcalRecurDateTime, IcalRecurFreq},
    tz::IcalTz,
    tzdb,
};
use posthouse_cache::Cache;

pub(crate) use self::transfer::{ZoneTransfer, rename_tzids};
use crate::{calendar::Calendar, content_line::Component};

/// The year up to which transitions are computed. The last offset applies afterwards.
const LAST_YEAR: i32 = 2200;
/// The year before which the transitions of custom zones are ignored.
const FIRST_YEAR: i32 = 1900;
/// The maximum number of transitions that are read from one observance of a custom zone. Two per
/// year are typical.
const MAX_TRANSITIONS: usize = 1_000;
/// The maximum number of rules that are read from a custom zone. A complete history has about
/// twenty.
const MAX_RULES: usize = 60;
/// The maximum number of cached names. A tenth as many definitions are cached.
const MAX_CACHED_NAMES: usize = 2_000;
/// The maximum length of a TZID. The longest IANA name has 32 characters.
const MAX_NAME_LEN: usize = 200;
/// The maximum size of a VTIMEZONE, in bytes. A complete history has about 20,000.
pub(crate) const MAX_DEFINITION_SIZE: usize = 64 << 10;

/// A change of the UTC offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transition {
    /// The time of the change, in seconds since the Unix epoch.
    pub at: i64,
    /// The offset before the change, in seconds east of UTC.
    pub offset_from: i64,
    /// The offset after the change.
    pub offset_to: i64,
}

/// The transitions of one time zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeZone {
    name: String,
    transitions: Vec<Transition>,
}

impl TimeZone {
    fn new(name: &str, zone: &IcalTz) -> Self {
        let mut transitions = Vec::new();
        let mut rules = 0;
        for observance in &zone.observances {
            let mut onsets = observance.onsets.clone();
            // Only yearly and monthly rules are kept. No real zone has a more frequent rule, and
            // expanding one would be slow.
            onsets.rules.retain_mut(|rule| {
                let end = IcalRecurDateTime::date(LAST_YEAR, 1, 1);
                rule.until = Some(rule.until.map_or(end, |until| until.min(end)));
                rules += 1;
                rules <= MAX_RULES
                    && matches!(rule.freq, IcalRecurFreq::Yearly | IcalRecurFreq::Monthly)
            });
            onsets.exrules.clear();
            let (offset_from, offset_to) = (i64::from(observance.from), i64::from(observance.to));
            let mut walk = onsets.expand();
            if onsets.rules.iter().all(|rule| rule.count.is_none()) {
                walk.skip_to(IcalRecurDateTime::date(FIRST_YEAR, 1, 1));
            }
            let first = onsets.start.filter(|start| start.year < FIRST_YEAR);
            let dates =
                first.into_iter().chain(walk.take(MAX_TRANSITIONS).map(|onset| onset.start));
            transitions.extend(dates.map(|onset| Transition {
                at: onset.seconds() - offset_from,
                offset_from,
                offset_to,
            }));
        }
        transitions.sort_by_key(|transition| transition.at);
        transitions.dedup_by_key(|transition| transition.at);
        Self { name: name.to_owned(), transitions }
    }

    /// Returns the TZID as written in objects.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the name without the path prefix that some clients add.
    pub fn display_name(&self) -> String {
        iana_name(&self.name).unwrap_or(&self.name).to_owned()
    }

    /// Returns whether [`Self::display_name`] is an IANA name.
    pub fn is_iana(&self) -> bool {
        iana_name(&self.name).is_some()
    }

    /// Returns the transitions in ascending order.
    pub fn transitions(&self) -> &[Transition] {
        &self.transitions
    }

    /// Returns the transitions before and after a local time.
    fn transitions_around(&self, local: i64) -> (Option<Transition>, Option<Transition>) {
        let next = self
            .transitions
            .partition_point(|transition| transition.at + transition.offset_from <= local);
        let previous = next.checked_sub(1).and_then(|index| self.transitions.get(index)).copied();
        (previous, self.transitions.get(next).copied())
    }

    /// Converts a local time to UTC. An ambiguous time means its first occurrence, and a
    /// nonexistent time uses the offset before the gap.
    pub fn to_utc(&self, local: i64) -> i64 {
        let offset = match self.transitions_around(local) {
            (Some(last), _) if local < last.at + last.offset_to => last.offset_from,
            (Some(last), _) => last.offset_to,
            (None, next) => next.map_or(0, |next| next.offset_from),
        };
        local.saturating_sub(offset)
    }

    /// Returns whether a local time falls into the gap of a transition.
    pub fn is_nonexistent(&self, local: i64) -> bool {
        self.transitions_around(local).0.is_some_and(|last| local < last.at + last.offset_to)
    }

    /// Converts a UTC instant to local time.
    pub fn to_local(&self, moment: i64) -> i64 {
        let next = self.transitions.partition_point(|transition| transition.at <= moment);
        let previous = next.checked_sub(1).and_then(|index| self.transitions.get(index));
        let offset = match (previous, self.transitions.first()) {
            (Some(last), _) => last.offset_to,
            (None, first) => first.map_or(0, |first| first.offset_from),
        };
        moment.saturating_add(offset)
    }
}

/// A cache of resolved zones, so that each zone is computed once for any number of objects.
#[derive(Debug, Default)]
struct ZoneCache {
    names: RwLock<Cache<String, Option<Arc<TimeZone>>, MAX_CACHED_NAMES>>,
    definitions: RwLock<Cache<Vec<u8>, Arc<TimeZone>, { MAX_CACHED_NAMES / 10 }>>,
}

/// The time zone resolver, with a default zone for objects that name none. Clones share their
/// cache.
#[derive(Clone, Debug)]
pub struct TimeZones {
    cache: Arc<ZoneCache>,
    default_zone: Arc<TimeZone>,
}

impl Default for TimeZones {
    fn default() -> Self {
        let default_zone = Arc::new(TimeZone { name: "UTC".into(), transitions: Vec::new() });
        Self { cache: Arc::default(), default_zone }
    }
}

impl TimeZones {
    /// Returns a resolver with another default zone for dates and floating times, such as that of a
    /// calendar or domain.
    ///
    /// The zone is given by name, or as an iCalendar object with a VTIMEZONE as in
    /// `calendar-timezone`. Returns `None` if the zone is unknown.
    pub fn with_default(&self, name_or_definition: &str) -> Option<Self> {
        let default_zone = match name_or_definition.contains('\n') {
            false => self.by_name(name_or_definition.trim())?,
            true => {
                let calendar = Calendar::parse(name_or_definition.as_bytes()).ok()?;
                let zone = calendar.components().find(|component| component.is("VTIMEZONE"))?;
                self.resolve(zone.text("TZID")?.trim(), Some(zone))?
            }
        };
        Some(Self { default_zone, ..self.clone() })
    }

    /// Returns the zone that applies to dates and floating times.
    pub fn default_zone(&self) -> &TimeZone {
        &self.default_zone
    }

    /// Returns the IANA name of the default zone, if it has one.
    pub fn default_iana_name(&self) -> Option<String> {
        self.default_zone.is_iana().then(|| self.default_zone.display_name())
    }

    pub fn by_name(&self, name: &str) -> Option<Arc<TimeZone>> {
        if name.len() > MAX_NAME_LEN {
            return None;
        }
        get_or_compute(&self.cache.names, name, || {
            let zone = iana_name(name).and_then(|known| tzdb::zone(known, LAST_YEAR));
            // The second lookup also recognises Windows zone names.
            let zone = zone.or_else(|| tzdb::zone(name, LAST_YEAR));
            zone.map(|zone| Arc::new(TimeZone::new(name, &zone)))
        })
    }

    /// Resolves a zone by its name, or else from the object's own definition.
    pub(crate) fn resolve(
        &self,
        name: &str,
        definition: Option<Component<'_>>,
    ) -> Option<Arc<TimeZone>> {
        self.by_name(name).or_else(|| {
            let definition = definition?;
            let text = definition.0.to_bytes();
            if text.len() > MAX_DEFINITION_SIZE {
                return None;
            }
            let zone = get_or_compute(&self.cache.definitions, &text[..], || {
                let tree = definition.0.decode();
                let component = IcalComponent {
                    name: IcalComponentKind::VTimezone.into(),
                    props: tree.props,
                    components: tree.components,
                };
                Arc::new(TimeZone::new(
                    name,
                    &IcalTz::of_component(&component).unwrap_or_else(|| IcalTz {
                        id: name.to_owned(),
                        observances: Vec::new(),
                        until: None,
                    }),
                ))
            });
            (!zone.transitions.is_empty()).then_some(zone)
        })
    }
}

/// Returns the cached value for a key, computing and caching it if necessary.
fn get_or_compute<K: Hash + Eq + ToOwned + ?Sized, V: Clone, const CAPACITY: usize>(
    cache: &RwLock<Cache<K::Owned, V, CAPACITY>>,
    key: &K,
    compute: impl FnOnce() -> V,
) -> V
where
    K::Owned: Hash + Eq,
{
    let cached = cache.read().unwrap_or_else(PoisonError::into_inner).get(key).cloned();
    cached.unwrap_or_else(|| {
        let found = compute();
        let mut cache = cache.write().unwrap_or_else(PoisonError::into_inner);
        cache.insert(key.to_owned(), found.clone());
        found
    })
}

/// Returns the IANA name with which a TZID ends. Clients based on Mozilla or libical add a path
/// prefix.
fn iana_name(name: &str) -> Option<&str> {
    // No IANA name has more than three segments.
    let ends = name.rmatch_indices('/').map(|(at, _)| name.get(at + 1..).unwrap_or_default());
    let mut ends: Vec<&str> = ends.take(3).collect();
    if ends.len() < 3 {
        ends.push(name);
    }
    ends.into_iter().rev().find(|end| !end.is_empty() && tzdb::is_known(end))
}

#[cfg(test)]
mod tests {
    use ical::tree::cst::IcalCst;

    use super::*;
    use crate::date_time::parse_date_time;

    fn at(text: &str) -> i64 {
        parse_date_time(text).unwrap().0
    }

    #[test]
    fn client_tzid_variants_are_resolved() {
        let zones = TimeZones::default();
        for (name, summer) in [
            ("Europe/Berlin", 7_200),
            ("/mozilla.org/20070129_1/America/New_York", -14_400),
            ("/freeassociation.sourceforge.net/Tzfile/Europe/Berlin", 7_200),
            ("/Europe/Stockholm", 7_200),
            ("America/Argentina/Buenos_Aires", -10_800),
            ("W. Europe Standard Time", 7_200),
            ("tzone://Microsoft/Utc", 0),
        ] {
            let zone = zones.by_name(name).unwrap_or_else(|| panic!("{name} is unknown"));
            let noon = at("20260701T120000");
            assert_eq!(zone.to_local(noon) - noon, summer, "{name}");
            assert_eq!(zone.to_utc(zone.to_local(noon)), noon, "{name}");
        }
        for name in ["Customized Time Zone", "tzone://Microsoft/Custom", "(UTC+01:00) Berlin", ""] {
            assert!(zones.by_name(name).is_none(), "{name}");
        }
    }

    #[test]
    fn embedded_vtimezone_applies_only_to_unknown_names() {
        let object = |name: &str| {
            format!(
                "BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nTZID:{name}\nBEGIN:STANDARD\nDTSTART:16010101T030000\n\
                 TZOFFSETFROM:+0600\nTZOFFSETTO:+0500\nRRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=-1SU\nEND:STANDARD\n\
                 BEGIN:DAYLIGHT\nDTSTART:16010101T020000\nTZOFFSETFROM:+0500\nTZOFFSETTO:+0600\n\
                 RRULE:FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU\nEND:DAYLIGHT\nEND:VTIMEZONE\nEND:VCALENDAR\n"
            )
        };
        let zones = TimeZones::default();
        let offset = |name: &str, instant: i64| {
            zones.with_default(&object(name)).unwrap().default_zone().to_local(instant) - instant
        };
        assert_eq!(offset("Customized Time Zone", at("20260701T000000")), 6 * 3600);
        assert_eq!(offset("Customized Time Zone", at("20261201T000000")), 5 * 3600);
        assert_eq!(offset("Europe/Berlin", at("20260701T000000")), 2 * 3600);
    }

    #[test]
    fn dst_gap_and_overlap_are_resolved() {
        let zone = TimeZones::default().by_name("Europe/Berlin").unwrap();
        assert!(
            zone.is_nonexistent(at("20260329T023000"))
                && !zone.is_nonexistent(at("20260329T030000"))
        );
        assert_eq!(zone.to_utc(at("20260329T023000")), at("20260329T013000"));
        assert_eq!(zone.to_utc(at("20261025T023000")), at("20261025T003000"));
        assert_eq!(zone.to_local(at("20261025T013000")), at("20261025T023000"));
    }

    #[test]
    fn generated_vtimezone_has_the_same_offsets() {
        let zones = TimeZones::default();
        for name in [
            "Europe/Berlin",
            "/mozilla.org/20070129_1/America/New_York",
            "Tokyo Standard Time",
            "Pacific Standard Time",
        ] {
            let now = at("20260601T000000");
            let text = zones.vtimezone(name, now).unwrap();
            assert!(text.contains(&format!("TZID:{name}\r\n")), "{text}");
            let known = zones.by_name(name).unwrap();
            let tree = IcalCst::parse(text.as_str()).unwrap();
            let nameless = IcalCst::parse(text.replace(name, "Own").leak().as_bytes()).unwrap();
            assert!(Component(&tree).is("VTIMEZONE"));
            let read = zones.resolve("Own", Some(Component(&nameless))).unwrap();
            for day in 0..500 {
                let instant = now + day * 86_400;
                assert_eq!(
                    read.to_local(instant),
                    known.to_local(instant),
                    "{name} after {day} days"
                );
            }
        }
        assert!(zones.vtimezone("Customized Time Zone", 0).is_none());
    }

    #[test]
    fn pathological_vtimezone_is_parsed_quickly() {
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
        assert!(TimeZones::default().with_default(&text).is_some());
        assert!(start.elapsed().as_secs() < 5, "{:?}", start.elapsed());
    }
}
