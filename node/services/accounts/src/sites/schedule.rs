//! Moves mailboxes to the sites of their accounts within a schedule.

use std::{collections::HashSet, time::Duration};

use posthouse_api_types::MailboxPlacementState as State;
use posthouse_directory::{AccountId, Actor, Change, Directory, key};

use super::placement::{Survey, queue_move};

/// The number of unfinished moves up to which more are queued. It limits how much is still copied
/// after the schedule has ended.
const MAX_OPEN_MOVES: usize = 4;
/// How long a mailbox is left alone after a move, so that a failed or cancelled one is not repeated
/// in the same night.
const PAUSE: Duration = Duration::from_hours(20);

/// Returns whether the present time is within the schedule, or `None` if no usable schedule is set.
fn is_open(directory: &Directory) -> Option<bool> {
    let name = directory.text(key::SITE_MOVE_SCHEDULE);
    directory.time_range_contains(name.trim(), directory.environment().clock.now())
}

fn is_in_use(directory: &Directory, account: AccountId) -> bool {
    directory.entry(account).is_some_and(|entry| entry.view().state.is_in_use())
}

/// Returns the changes that queue the moves that are due now. Within the schedule, it examines all
/// accounts. The mailboxes of disabled accounts stay where they are.
pub fn due_moves(directory: &Directory, actor: &Actor) -> Vec<Change> {
    let moves = directory.moves();
    let room =
        MAX_OPEN_MOVES.saturating_sub(moves.iter().filter(|it| !it.state.is_final()).count());
    if room == 0 || is_open(directory) != Some(true) {
        return Vec::new();
    }
    let now = directory.environment().clock.now();
    let recent =
        moves.iter().filter(|it| Duration::from_millis(now.0.abs_diff(it.changed.0)) < PAUSE);
    let recent: HashSet<_> = recent.map(|one| one.account).collect();
    let mut survey = Survey::new(directory);
    let due = survey.misplaced().into_iter().filter_map(|mailbox| {
        let account = AccountId(mailbox.id);
        let is_due = mailbox.state == State::Misplaced
            && !recent.contains(&account)
            && is_in_use(directory, account);
        let to = is_due.then(|| survey.placer.place_in(&mailbox.site)).flatten()?;
        queue_move(directory, actor, account, to)
    });
    due.take(room).collect()
}

/// Returns the accounts in use whose mailboxes are in the wrong site, and which the schedule will
/// not move. It examines all accounts.
pub fn stranded(directory: &Directory) -> Vec<AccountId> {
    let has_schedule = is_open(directory).is_some();
    let mailboxes = Survey::new(directory).misplaced().into_iter();
    let stranded = mailboxes.filter(|mailbox| match mailbox.state {
        State::NoStore => true,
        State::Misplaced => !has_schedule,
        State::InSite | State::Moving => false,
    });
    stranded.map(|mailbox| AccountId(mailbox.id)).filter(|id| is_in_use(directory, *id)).collect()
}
