//! Keeps the birthday calendars current in the stores that this node leads.
//!
//! The job follows the stores' events instead of the calendar service's writes, so that it also
//! notices imports, migrations and restores.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_calendar::{BirthdaySources, CalendarError, CalendarService};
use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, Preferences};
use posthouse_documents::MailboxDocuments;
use posthouse_groupware::birthdays::EventTitles;
use posthouse_jobs::{Job, fail_run};
use posthouse_mta::notices::{Catalogue, Text};
use posthouse_store::{Event, FolderId, MailboxId, Refusal};
use tokio::sync::broadcast::{Receiver, error::RecvError};

/// The time over which changes are collected.
const INTERVAL: Duration = Duration::from_secs(1);
/// The number of runs after which every mailbox is checked. This repeats failed updates, and
/// notices moved mailboxes and new translations.
const RUNS_PER_SWEEP: u32 = 300;

/// What has changed since the last run.
#[derive(Default)]
struct Changes {
    /// The mailboxes whose folder list or settings have changed.
    mailboxes: HashSet<MailboxId>,
    folders: HashSet<(MailboxId, FolderId)>,
    has_missed_events: bool,
}

/// The inputs from which a calendar was last filled.
struct Filled {
    sources: BirthdaySources,
    titles: EventTitles,
}

struct Updater {
    service: Arc<CalendarService>,
    filled: HashMap<MailboxId, Filled>,
    led_stores: Vec<GroupId>,
    runs_until_sweep: u32,
}

/// Runs until the future is dropped.
pub async fn run_birthday_calendars(service: Arc<CalendarService>) {
    let changes = Mutex::new(Changes::default());
    let events = service.stores.events();
    let updater =
        Updater { service, filled: HashMap::new(), led_stores: Vec::new(), runs_until_sweep: 0 };
    tokio::select! {
        () = collect(events, &changes) => {}
        () = updater.run(&changes) => {}
    }
}

async fn collect(mut events: Receiver<Event>, changes: &Mutex<Changes>) {
    loop {
        match events.recv().await {
            Ok(Event::Folder { mailbox, folder, .. }) => {
                changes.lock().folders.insert((mailbox, folder));
            }
            Ok(Event::Folders { mailbox } | Event::Documents { mailbox }) => {
                changes.lock().mailboxes.insert(mailbox);
            }
            Ok(Event::Missed) | Err(RecvError::Lagged(_)) => {
                changes.lock().has_missed_events = true
            }
            Ok(Event::Spool) => {}
            Err(RecvError::Closed) => return,
        }
    }
}

impl Updater {
    async fn run(mut self, changes: &Mutex<Changes>) {
        let mut job = Job::every(INTERVAL, &self.service.env);
        while job.next_run().await {
            let changed = std::mem::take(&mut *changes.lock());
            let (due, is_sweep) = self.due_mailboxes(changed);
            // Only a sweep shows that an earlier failure is over.
            let mut has_result = is_sweep;
            for mailbox in due {
                match self.update(mailbox).await {
                    // The owner has been warned of the quota, or has just deleted a folder.
                    Ok(())
                    | Err(CalendarError::Refused(Refusal::OverQuota(_) | Refusal::NoSuchFolder)) => {
                    }
                    Err(error) => {
                        has_result = true;
                        fail_run(error);
                    }
                }
            }
            if !has_result {
                job.keep_last_result();
            }
        }
    }

    /// Returns the mailboxes to check, and whether they are all that this node is responsible for.
    fn due_mailboxes(&mut self, changes: Changes) -> (HashSet<MailboxId>, bool) {
        let CalendarService { directory, stores, .. } = &*self.service;
        let led = stores.led_stores();
        let is_led = |mailbox: &MailboxId| led.contains(&stores.store_of(*mailbox));
        let mut due = changes.mailboxes;
        let is_source = |(mailbox, folder): &(MailboxId, FolderId)| {
            self.filled.get(mailbox).is_some_and(|one| one.sources.has_address_book(*folder))
        };
        due.extend(changes.folders.into_iter().filter(is_source).map(|(mailbox, _)| mailbox));
        self.runs_until_sweep = self.runs_until_sweep.saturating_sub(1);
        let is_sweep =
            changes.has_missed_events || led != self.led_stores || self.runs_until_sweep == 0;
        if is_sweep {
            due = directory.users().map(|user| MailboxId(user.id.0)).collect();
            self.filled.retain(|mailbox, _| due.contains(mailbox) && is_led(mailbox));
            self.runs_until_sweep = RUNS_PER_SWEEP;
        }
        due.retain(is_led);
        self.led_stores = led;
        (due, is_sweep)
    }

    async fn update(&mut self, mailbox: MailboxId) -> Result<(), CalendarError> {
        let owner = AccountId(mailbox.0);
        let before = self.filled.remove(&mailbox);
        let Some(sources) = self.service.birthday_sources(owner).await? else { return Ok(()) };
        let titles = event_titles(&self.service, owner).await?;
        if !before.is_some_and(|one| one.sources.is_same(&sources) && one.titles == titles) {
            self.service.update_birthdays(&sources, &titles).await?;
        }
        self.filled.insert(mailbox, Filled { sources, titles });
        Ok(())
    }
}

async fn event_titles(
    service: &CalendarService,
    owner: AccountId,
) -> Result<EventTitles, CalendarError> {
    let documents = MailboxDocuments::new(&service.directory, &service.stores, owner);
    let preferences = documents.get::<Preferences>(owner).await?.unwrap_or_default();
    let texts = Catalogue::for_preferences(&service.directory, owner, &preferences);
    Ok(EventTitles {
        birthday: texts.get(Text::BirthdayTitle).to_owned(),
        anniversary: texts.get(Text::AnniversaryTitle).to_owned(),
    })
}
