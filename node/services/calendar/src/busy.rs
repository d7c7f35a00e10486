//! Free/busy lookups for accounts and calendars, with a cache.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use posthouse_directory::AccountId;
use posthouse_groupware::{
    Calendar,
    busy::{self, Busy},
    filter::Span,
};
use posthouse_store::{
    FolderId, FolderUse, MailboxId, ObjectKind, Refusal, Request, Response as Answer, Which,
};

use crate::{Fault, Place, Planner, property};

const DAY: i64 = 86_400;

/// The longest range of a free/busy lookup, in seconds.
pub const LONGEST: i64 = 366 * DAY;

/// The maximum number of merged periods for one calendar. Periods are merged whenever twice as many
/// have been collected.
const MAX_TIMES: usize = 20_000;

/// A cache of busy periods by calendar. A client that schedules a meeting repeats its query for
/// each added attendee and each change of time.
#[derive(Default)]
pub(crate) struct Times(Mutex<(HashMap<FolderId, Known>, usize)>);

struct Known {
    /// The inputs on which the periods depend: the folder's sync token and the owner's addresses.
    state: (String, Vec<String>),
    /// The cached ranges, most recent first.
    spans: Vec<(Span, Vec<Busy>)>,
}

impl Times {
    /// The maximum number of cached periods, each of which takes 24 bytes.
    const MAX: usize = 400_000;
    const SPANS: usize = 4;

    fn get(
        &self,
        folder: FolderId,
        state: &(String, Vec<String>),
        span: Span,
    ) -> Option<Vec<Busy>> {
        let all = self.0.lock();
        let known = all.0.get(&folder).filter(|known| known.state == *state)?;
        let covers = |(known, _): &&(Span, _)| known.from <= span.from && span.to <= known.to;
        known.spans.iter().find(covers).map(|(_, times)| cut(times, span))
    }

    fn keep(&self, folder: FolderId, state: (String, Vec<String>), span: Span, times: Vec<Busy>) {
        let (all, size) = &mut *self.0.lock();
        // The overhead of an entry is counted as 16 periods.
        let weight =
            |known: &Known| known.spans.iter().map(|(_, times)| times.len() + 16).sum::<usize>();
        let before = all.remove(&folder).inspect(|known| *size -= weight(known));
        let before = before.filter(|known| known.state == state).into_iter();
        let before = before.flat_map(|known| known.spans).take(Self::SPANS - 1);
        let spans = std::iter::once((span, times)).chain(before).collect();
        let known = Known { state, spans };
        if *size + weight(&known) > Self::MAX {
            (*all, *size) = (HashMap::new(), 0);
        }
        *size += weight(&known);
        all.insert(folder, known);
    }
}

fn cut(times: &[Busy], span: Span) -> Vec<Busy> {
    let cut =
        |time: &Busy| Busy { from: time.from.max(span.from), to: time.to.min(span.to), ..*time };
    times.iter().map(cut).filter(|time| time.from < time.to).collect()
}

impl Planner {
    /// Returns the busy periods of an account, from all of its own calendars that are not
    /// transparent.
    pub async fn busy_of(
        self: &Arc<Self>,
        account: AccountId,
        span: Span,
    ) -> Result<Vec<Busy>, Fault> {
        let request = Request::ObjectFolders { mailbox: MailboxId(account.0), viewer: None };
        let folders = match self.stores.request(request).await? {
            Answer::ObjectFolders(folders) => folders,
            // The account has never received mail or a booking.
            Answer::Refused(Refusal::NoSuchMailbox(_)) => return Ok(Vec::new()),
            other => return Err(Fault::Later(format!("{other:?}"))),
        };
        // The range is widened to whole days, so that the cached result also serves the next query.
        let from = span.from - span.from.rem_euclid(DAY);
        let days = Span { from, to: span.to + (-span.to).rem_euclid(DAY) };
        let mut times = Vec::new();
        for folder in &folders {
            let transparent = property::is_transparent(folder);
            if folder.purpose != FolderUse::Calendar || transparent || folder.exists == 0 {
                continue;
            }
            let place = Place::own(account, folder, &[]);
            let state = (place.token(), self.addresses(account));
            if let Some(known) = self.memory.times.get(folder.id, &state, span) {
                times.extend(known);
                continue;
            }
            let found = self.busy_in(&place, days).await?;
            times.extend(cut(&found, span));
            self.memory.times.keep(folder.id, state, days, found);
        }
        Ok(busy::merged(times))
    }

    /// Returns the busy periods of one calendar.
    pub async fn busy_in(self: &Arc<Self>, place: &Place, span: Span) -> Result<Vec<Busy>, Fault> {
        let which = (Which::Span { from: span.from, to: span.to }, true);
        let state = (self.zones_of(place), self.addresses(place.owner), Vec::new());
        let found =
            self.objects(place, which, state, move |_, (zones, addresses, times), object| {
                let text = object.content.as_deref().unwrap_or_default();
                if object.row.facts.kind == ObjectKind::Event
                    && let Ok(calendar) = Calendar::parse(text)
                {
                    times.extend(busy::of(&calendar, zones, span, addresses));
                }
                if times.len() > 2 * MAX_TIMES {
                    *times = busy::merged(std::mem::take(times));
                    return if times.len() > MAX_TIMES { Err(Fault::TooMuch) } else { Ok(()) };
                }
                Ok(())
            });
        Ok(busy::merged(found.await?.2))
    }
}
