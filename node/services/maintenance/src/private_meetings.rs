//! Makes the attendees' copies of private meetings private. Saving a meeting normally does that, so
//! this job finds those that an earlier release, a restore or a failure has left. It does the
//! same for the events that `readpst` has imported without their privacy.

use std::{collections::HashSet, sync::Arc, time::Duration};

use posthouse_calendar::{CalendarError, CalendarService};
use posthouse_directory::AccountId;
use posthouse_jobs::{Job, fail_run};
use posthouse_store::{MailboxId, Refusal};

const INTERVAL: Duration = Duration::from_secs(60);
/// The number of runs after which every mailbox is checked again.
const RUNS_PER_SWEEP: u32 = 24 * 60;

/// Checks the organisers in the stores that this node leads. It runs until the future is dropped.
pub async fn run_private_meetings(service: Arc<CalendarService>) {
    let (mut job, mut runs) = (Job::every(INTERVAL, &service.env), 0);
    let mut checked = HashSet::new();
    while job.next_run().await {
        runs = (runs + 1) % RUNS_PER_SWEEP;
        if runs == 0 {
            checked.clear();
        }
        let due = due_organizers(&service, &checked);
        if due.is_empty() {
            job.keep_last_result();
        }
        for organizer in due {
            match check(&service, organizer).await {
                // The attendee has been warned of the quota, and the next sweep tries again.
                Ok(()) | Err(CalendarError::Refused(Refusal::OverQuota(_))) => {
                    checked.insert(organizer);
                }
                Err(error) => fail_run(error),
            }
        }
    }
}

async fn check(service: &Arc<CalendarService>, user: AccountId) -> Result<(), CalendarError> {
    let Some(account) = service.directory.account(user) else { return Ok(()) };
    let imported = service.hide_readpst_events(&account).await;
    imported.and(service.hide_copies_of_private_meetings(user).await)
}

fn due_organizers(service: &CalendarService, checked: &HashSet<AccountId>) -> Vec<AccountId> {
    let CalendarService { directory, stores, .. } = service;
    let led = stores.led_stores();
    let unchecked = directory.users().map(|user| user.id).filter(|id| !checked.contains(id));
    unchecked.filter(|id| led.contains(&stores.store_of(MailboxId(id.0)))).collect()
}
