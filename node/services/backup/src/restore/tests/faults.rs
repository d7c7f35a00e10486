//! Tests restores with node crashes, target failures and concurrent user changes.

use super::{super::jobs::Progress, *};

/// Backs up a folder of three batches, including duplicates, and then deletes its messages.
async fn emptied(lab: &Lab) -> (u64, Vec<Seen>) {
    let subjects: Vec<_> = (0..410).map(|number| format!("number {}", number % 390)).collect();
    lab.add(lab.anna, "Work", &subjects.iter().map(String::as_str).collect::<Vec<_>>()).await;
    lab.add(lab.anna, "Work/Old", &["minutes"]).await;
    let then = (lab.world.back_up().await, lab.seen(lab.anna).await);
    lab.remove(lab.anna, "Work", (1, 410)).await;
    lab.ask(Request::RemoveFolder { mailbox: lab.anna, name: "Work/Old".into() }).await;
    then
}

fn step(lab: &Lab, id: Uuid) -> Option<jobs::Step> {
    lab.restores.jobs().get(id, Part::Working).and_then(|progress: Progress| progress.step)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_whose_runner_dies_at_each_step_does_and_counts_everything_once() {
    let lab = Lab::new().await;
    let (point, then) = emptied(&lab).await;
    lab.add(lab.anna, "Work", &["newer"]).await;
    let id = lab.preview(lab.order(point, None, Way::Replace)).await.id;
    let (mut view, mut deaths) = (lab.restores.start(actor(), id).await.unwrap(), 0);
    while view.state.is_open() {
        let last = step(&lab, id);
        view = lab.until(id, |view| !view.state.is_open() || step(&lab, id) != last).await;
        deaths += 1;
    }
    assert!(deaths > 3, "{deaths}");
    assert_eq!((view.state, deeds(&view.report)), (State::Done, [411, 0, 1]));
    assert_eq!(view.report.unwrap().counts, view.preview.unwrap().counts);
    assert_eq!(lab.seen(lab.anna).await, then);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_that_both_think_that_they_lead_bring_everything_once() {
    let lab = Lab::new().await;
    let (point, then) = emptied(&lab).await;
    let id = lab.preview(lab.order(point, None, Way::Missing)).await.id;
    let (one, _) = tokio::join!(lab.finish(id), lab.finish(id));
    assert_eq!(one.state, State::Done);
    assert_eq!(lab.seen(lab.anna).await, then);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_waits_for_its_place_and_can_be_cancelled() {
    let lab = Lab::new().await;
    let (point, then) = emptied(&lab).await;
    let first = lab.preview(lab.order(point, None, Way::Missing)).await.id;
    let second = lab.preview(lab.order(point, None, Way::Missing)).await.id;
    lab.restores.start(actor(), first).await.unwrap();
    lab.until(first, |_| step(&lab, first).is_some()).await;
    assert_eq!(lab.restores.cancel(actor(), first).await.unwrap().state, State::Cancelled);
    assert!(lab.restores.start(actor(), first).await.is_err());
    let stopped_at = step(&lab, first);

    lab.world.place.0.lock().is_away = true;
    lab.restores.start(actor(), second).await.unwrap();
    let waiting =
        |view: &RestoreView| view.report.as_ref().and_then(|report| report.waiting.clone());
    let view = lab.until(second, |view| waiting(view).is_some()).await;
    assert!(waiting(&view).unwrap().contains("no answer"));
    lab.world.place.0.lock().is_away = false;
    let view = lab.finish(second).await;
    assert_eq!((view.state, waiting(&view), step(&lab, first)), (State::Done, None, stopped_at));
    assert_eq!(lab.seen(lab.anna).await, then);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_damaged_backup_cannot_give_is_named_and_the_rest_comes_back() {
    let lab = Lab::new().await;
    lab.add(lab.anna, "Work", &["erased", "moved"]).await;
    lab.world.back_up().await;
    let first: Vec<_> = lab.world.place.0.lock().files.keys().cloned().collect();
    lab.add(lab.anna, "Work", &["whole"]).await;
    let point = lab.world.back_up().await;
    lab.world
        .place
        .0
        .lock()
        .files
        .retain(|path, _| !(path.starts_with("bodies/") && first.contains(path)));
    let (folder, uids) = (lab.folder(lab.anna, "Work").await, UidSet::from_uids([2]));
    lab.ask(Request::Move { mailbox: lab.anna, folder, uids, to: "INBOX".into() }).await;
    lab.remove(lab.anna, "Work", (1, 3)).await;

    let done = lab.finish(lab.preview(lab.order(point, None, Way::Replace)).await.id).await;
    assert_eq!((done.state, deeds(&done.report)), (State::Incomplete, [2, 0, 1]));
    let report = done.report.unwrap();
    let named =
        "anna@example.test, Work: number 1 (\"erased\" from Ben <ben@example.net>) is damaged";
    assert!(matches!(&report.problems[..], [one] if one.starts_with(named)), "{report:?}");
    let now: Vec<_> = lab.seen(lab.anna).await.into_iter().map(|one| (one.0, one.1)).collect();
    assert_eq!(now, ["moved", "whole"].map(|one| ("Work".to_owned(), new_item(one).message.0)));
}

async fn rename(lab: &Lab, from: &str, to: &str) {
    let (mailbox, from, to) = (lab.anna, from.into(), to.into());
    assert_eq!(lab.ask(Request::RenameFolder { mailbox, from, to }).await, Response::Done);
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_removed_from_a_mailbox_of_which_a_folder_does_not_come_back() {
    let lab = Lab::new().await;
    lab.add(lab.anna, "Work", &["plan", "budget"]).await;
    lab.world.back_up().await;
    let first: Vec<_> = lab.world.place.0.lock().files.keys().cloned().collect();
    lab.add(lab.anna, "Zoo", &["tickets"]).await;
    let point = lab.world.back_up().await;
    rename(&lab, "Work", "Job").await;
    let before = lab.seen(lab.anna).await;
    lab.remove(lab.anna, "Zoo", (1, 1)).await;
    let preview = lab.preview(lab.order(point, None, Way::Replace)).await;
    assert_eq!(deeds(&preview.preview), [3, 0, 2]);
    let is_lost = |path: &String| path.starts_with("lists/") && first.contains(path);
    lab.world.place.0.lock().files.retain(|path, _| !is_lost(path));

    // The rule also holds if the resuming runner did not see the folder fail.
    let (id, mut view) = (preview.id, lab.restores.start(actor(), preview.id).await.unwrap());
    while view.state.is_open() {
        let last = step(&lab, id);
        view = lab.until(id, |view| !view.state.is_open() || step(&lab, id) != last).await;
    }
    assert_eq!((view.state, deeds(&view.report)), (State::Incomplete, [1, 0, 0]));
    assert!(view.report.unwrap().problems[1].contains("nothing goes to the bin"));
    assert_eq!((lab.seen(lab.anna).await, lab.binned().await), (before, Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_that_is_moved_in_after_the_preview_keeps_its_mail() {
    let lab = Lab::new().await;
    lab.add(lab.anna, "Work", &["plan"]).await;
    lab.add(lab.anna, "Private", &["letter"]).await;
    let point = lab.world.back_up().await;
    lab.add(lab.anna, "Work", &["newer"]).await;
    let id = lab.preview(lab.order(point, Some("Work"), Way::Replace)).await.id;
    rename(&lab, "Private", "Work/Private").await;
    let changes = lab.restores.changes(actor(), id, (lab.anna.0, "Work/Private"), (0, 9)).await;
    assert_eq!(changes.unwrap().total, 0);

    let done = lab.finish(id).await;
    assert_eq!((done.state, deeds(&done.report)), (State::Incomplete, [0, 0, 1]));
    assert!(done.report.unwrap().problems[0].contains("Work/Private: it has more for the bin"));
    assert_eq!(lab.binned().await, hashes([new_item("newer").message.0]));
}
