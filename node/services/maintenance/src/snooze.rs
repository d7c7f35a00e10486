//! Moves snoozed messages back to the inbox. Each node handles the stores that it leads.

use std::{future::pending, time::Duration};

use posthouse_jobs::{Job, NodeState};
use posthouse_mailbox::snooze::SnoozeSchedule;
use posthouse_store::Event;
use tokio::sync::broadcast::{Receiver, error::RecvError};

const INTERVAL: Duration = Duration::from_secs(30);

/// Runs until the future is dropped.
pub(super) async fn run(parts: NodeState) {
    let (mut schedule, mut events) = (SnoozeSchedule::default(), parts.stores.events());
    let mut job = Job::every(INTERVAL, &parts.env);
    loop {
        tokio::select! {
            _ = job.next_run() => {}
            () = observe_events(&mut schedule, &mut events) => {}
        }
        schedule.run(&parts.directory, &parts.stores, parts.env.clock.now()).await;
    }
}

/// Receives events between the runs, so that the channel does not overflow. It never completes.
async fn observe_events(schedule: &mut SnoozeSchedule, events: &mut Receiver<Event>) {
    loop {
        match events.recv().await {
            Ok(event) => schedule.observe(&event),
            Err(RecvError::Lagged(_)) => schedule.observe(&Event::Missed),
            Err(RecvError::Closed) => return pending().await,
        }
    }
}
