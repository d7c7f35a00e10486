//! Free/busy lookups for accounts and calendars, with a cache.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use posthouse_directory::AccountId;
use posthouse_groupware::{
    Calendar,
    filter::TimeRange,
    free_busy::{self, BusyPeriod},
};
use posthouse_store::{FolderId, FolderUse, MailboxId, ObjectKind, ObjectSelector, Refusal};

use crate::{CalendarError, CalendarService, CollectionView, property};

const DAY: i64 = 86_400;

/// The longest range of a free/busy lookup, in seconds.
pub const MAX_FREE_BUSY_RANGE: i64 = 366 * DAY;

/// The maximum number of merged periods for one calendar. Periods are merged whenever twice as many
/// have been collected.
const MAX_PERIODS: usize = 20_000;

/// A cache of busy periods by calendar. A client that schedules a meeting repeats its query for
/// each added attendee and each change of time.
#[derive(Default)]
pub(crate) struct FreeBusyCache(Mutex<(HashMap<FolderId, CachedFreeBusy>, usize)>);

struct CachedFreeBusy {
    /// The inputs on which the periods depend: the folder's sync token and the owner's addresses.
    state: (String, Vec<String>),
    /// The cached ranges, most recent first.
    spans: Vec<(TimeRange, Vec<BusyPeriod>)>,
}

impl FreeBusyCache {
    /// The maximum number of cached periods, each of which takes 24 bytes.
    const MAX_CACHED_PERIODS: usize = 400_000;
    const MAX_RANGES_PER_CALENDAR: usize = 4;

    fn get(
        &self,
        folder: FolderId,
        state: &(String, Vec<String>),
        span: TimeRange,
    ) -> Option<Vec<BusyPeriod>> {
        let all = self.0.lock();
        let cached = all.0.get(&folder).filter(|cached| cached.state == *state)?;
        let covers =
            |(cached, _): &&(TimeRange, _)| cached.from <= span.from && span.to <= cached.to;
        cached.spans.iter().find(covers).map(|(_, times)| clip(times, span))
    }

    fn insert(
        &self,
        folder: FolderId,
        state: (String, Vec<String>),
        span: TimeRange,
        times: Vec<BusyPeriod>,
    ) {
        let (all, size) = &mut *self.0.lock();
        // The overhead of an entry is counted as 16 periods.
        let weight = |cached: &CachedFreeBusy| {
            cached.spans.iter().map(|(_, times)| times.len() + 16).sum::<usize>()
        };
        let before = all.remove(&folder).inspect(|cached| *size -= weight(cached));
        let before = before.filter(|cached| cached.state == state).into_iter();
        let before = before.flat_map(|cached| cached.spans).take(Self::MAX_RANGES_PER_CALENDAR - 1);
        let spans = std::iter::once((span, times)).chain(before).collect();
        let cached = CachedFreeBusy { state, spans };
        if *size + weight(&cached) > Self::MAX_CACHED_PERIODS {
            (*all, *size) = (HashMap::new(), 0);
        }
        *size += weight(&cached);
        all.insert(folder, cached);
    }
}

fn clip(times: &[BusyPeriod], span: TimeRange) -> Vec<BusyPeriod> {
    let cut = |time: &BusyPeriod| BusyPeriod {
        from: time.from.max(span.from),
        to: time.to.min(span.to),
        ..*time
    };
    times.iter().map(cut).filter(|time| time.from < time.to).collect()
}

impl CalendarService {
    /// Returns the busy periods of an account, from all of its own calendars that are not
    /// transparent.
    pub async fn account_free_busy(
        self: &Arc<Self>,
        account: AccountId,
        span: TimeRange,
    ) -> Result<Vec<BusyPeriod>, CalendarError> {
        let folders = match self.folders(MailboxId(account.0), None).await {
            // The account has never received mail or a booking.
            Err(CalendarError::Refused(Refusal::NoSuchMailbox(_))) => return Ok(Vec::new()),
            found => found?,
        };
        // The range is widened to whole days, so that the cached result also serves the next query.
        let from = span.from - span.from.rem_euclid(DAY);
        let days = TimeRange { from, to: span.to + (-span.to).rem_euclid(DAY) };
        let mut times = Vec::new();
        for folder in &folders {
            let transparent = property::is_transparent(folder);
            if folder.purpose != FolderUse::Calendar || transparent || folder.exists == 0 {
                continue;
            }
            let view = CollectionView::for_owner(account, folder, &[]);
            let state = (view.sync_token(), self.addresses(account));
            if let Some(cached) = self.state.free_busy.get(folder.id, &state, span) {
                times.extend(cached);
                continue;
            }
            let found = self.calendar_free_busy(&view, days).await?;
            times.extend(clip(&found, span));
            self.state.free_busy.insert(folder.id, state, days, found);
        }
        Ok(free_busy::merge(times))
    }

    /// Returns the busy periods of one calendar.
    pub async fn calendar_free_busy(
        self: &Arc<Self>,
        view: &CollectionView,
        span: TimeRange,
    ) -> Result<Vec<BusyPeriod>, CalendarError> {
        let which = (ObjectSelector::TimeRange { from: span.from, to: span.to }, true);
        let state = (self.time_zones(view), self.addresses(view.owner), Vec::new());
        let found =
            self.fold_objects(view, which, state, move |_, (zones, addresses, times), object| {
                let text = object.content.as_deref().unwrap_or_default();
                if object.row.facts.kind == ObjectKind::Event
                    && let Ok(calendar) = Calendar::parse(text)
                {
                    times.extend(free_busy::periods(&calendar, zones, span, addresses));
                }
                if times.len() > 2 * MAX_PERIODS {
                    *times = free_busy::merge(std::mem::take(times));
                    return if times.len() > MAX_PERIODS {
                        Err(CalendarError::LimitExceeded)
                    } else {
                        Ok(())
                    };
                }
                Ok(())
            });
        Ok(free_busy::merge(found.await?.2))
    }
}
