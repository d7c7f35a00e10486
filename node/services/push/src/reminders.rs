//! The schedule of a user's reminders. It is computed for a day ahead, and again when a calendar or
//! task list changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use posthouse_calendar::{CalendarError, CalendarService, CollectionView};
use posthouse_directory::AccountId;
use posthouse_groupware::{
    Calendar, TimeZones,
    filter::TimeRange,
    js::{AlertTrigger, CalendarEntry},
};
use posthouse_store::{
    FolderId, FolderUse, MailboxId, ModSeq, Object, ObjectId, ObjectKind, ObjectMetadata,
    ObjectSelector,
};

const DAY: i64 = 86_400;
/// How many seconds a new schedule looks back, so that a restart or failover loses no reminder.
const CATCH_UP: i64 = 120;
const MAX_SCHEDULED: usize = 1000;

/// An alert of one of the user's own events or tasks.
#[derive(Clone)]
pub struct Reminder {
    pub folder: FolderId,
    pub object: ObjectId,
    pub uid: String,
    pub is_task: bool,
    pub trigger: AlertTrigger,
}

/// Reminders by trigger time and object, so that simultaneous alerts of one object count as one.
type Reminders = BTreeMap<(i64, ObjectId), Reminder>;

#[derive(Default)]
pub(crate) struct Schedule {
    /// The start and the end of the period that `pending` covers.
    from: i64,
    to: i64,
    /// The folders and the time zone from which `pending` was computed.
    inputs: (Vec<(FolderId, ModSeq)>, Option<String>),
    pending: Reminders,
    sent: BTreeSet<(i64, ObjectId)>,
}

impl Schedule {
    pub(crate) fn new(now: i64) -> Self {
        Self { from: now - CATCH_UP, ..Self::default() }
    }

    /// Computes the schedule again if it has run out or its inputs have changed.
    pub(crate) async fn refresh(
        &mut self,
        calendar: &Arc<CalendarService>,
        owner: AccountId,
        time_zone: Option<&str>,
    ) -> Result<(), CalendarError> {
        let mut folders = calendar.folders(MailboxId(owner.0), None).await?;
        folders.retain(|folder| matches!(folder.purpose, FolderUse::Calendar | FolderUse::Tasks));
        let versions: Vec<_> = folders.iter().map(|folder| (folder.id, folder.modseq)).collect();
        let (inputs, now) = ((versions, time_zone.map(str::to_owned)), calendar.now());
        if now < self.to && inputs == self.inputs {
            return Ok(());
        }
        let span = TimeRange { from: self.from.max(now - DAY), to: now + DAY };
        let requested_zones = time_zone.and_then(|name| calendar.zones.with_default(name));
        let mut found = Reminders::new();
        for folder in &folders {
            let view = CollectionView::for_owner(owner, folder, &[]);
            let zones = requested_zones.clone().unwrap_or_else(|| calendar.time_zones(&view));
            let addresses = calendar.addresses(owner);
            let scan = Scan { folder: folder.id, zones, addresses, span, found };
            found = scan.run(calendar, &view).await?;
        }
        self.sent.retain(|(at, _)| *at >= span.from);
        found.retain(|key, _| !self.sent.contains(key));
        (self.from, self.to, self.inputs, self.pending) = (span.from, span.to, inputs, found);
        Ok(())
    }

    /// Returns the earliest reminder that has triggered, has not expired and has not been sent.
    pub(crate) fn due(&self, now: i64) -> Option<Reminder> {
        let mut all = self.pending.values();
        all.find(|one| (one.trigger.at..one.trigger.expires).contains(&now)).cloned()
    }

    pub(crate) fn mark_sent(&mut self, reminder: &Reminder) {
        let key = (reminder.trigger.at, reminder.object);
        self.pending.remove(&key);
        self.sent.insert(key);
    }

    /// Returns the next trigger time, or else the time at which the schedule runs out.
    pub(crate) fn next_time(&self, now: i64) -> i64 {
        self.pending.keys().map(|(at, _)| *at).find(|at| *at > now).unwrap_or(self.to)
    }
}

/// Collects the reminders of one folder.
struct Scan {
    folder: FolderId,
    zones: TimeZones,
    addresses: Vec<String>,
    span: TimeRange,
    found: Reminders,
}

impl Scan {
    async fn run(
        self,
        calendar: &Arc<CalendarService>,
        view: &CollectionView,
    ) -> Result<Reminders, CalendarError> {
        let TimeRange { from, to } = AlertTrigger::event_range(self.span);
        // The reminder of a task can be at any distance from its due date.
        let selector = match view.folder.purpose {
            FolderUse::Tasks => ObjectSelector::All,
            _ => ObjectSelector::TimeRange { from, to },
        };
        let scan = calendar.fold_objects(view, (selector, true), self, |_, scan, object| {
            scan.add(&object);
            Ok::<_, CalendarError>(())
        });
        Ok(scan.await?.found)
    }

    fn add(&mut self, object: &Object) {
        let metadata = &object.row.facts;
        if metadata.flags & ObjectMetadata::ALARM == 0 {
            return;
        }
        let text = object.content.as_deref().unwrap_or_default();
        let Ok(parsed) = Calendar::parse(text) else { return };
        let Some(entry) = CalendarEntry::new(&parsed, &self.zones) else { return };
        for trigger in entry.alert_triggers(self.span, &self.addresses) {
            self.found.entry((trigger.at, object.row.id)).or_insert_with(|| Reminder {
                folder: self.folder,
                object: object.row.id,
                uid: metadata.ident.clone(),
                is_task: metadata.kind == ObjectKind::Task,
                trigger,
            });
            if self.found.len() > MAX_SCHEDULED {
                self.found.pop_last();
            }
        }
    }
}
