//! Tests of a sole voter with a learner.

use super::*;

const LATENCY: Duration = Duration::from_millis(20);

async fn time_of_write(voter: &Member) -> Duration {
    let start = Instant::now();
    voter.group.propose(command("write")).await.unwrap();
    start.elapsed()
}

#[tokio::test(start_paused = true)]
async fn sole_voter_waits_only_for_a_nearby_learner_that_responds() {
    let (switch, members) = start_voters(1).await;
    let (voter, _learner) = (&members[0], Member::start(&switch, 2).await);
    switch.delay(LATENCY);
    voter.group.add_learner(NodeId(2)).await.unwrap();
    let lag = || voter.group.status().members[1].lag_entries;
    wait_until("the learner follows", async || lag() == 0).await;
    assert!(time_of_write(voter).await < LATENCY);

    voter.group.set_nearby_nodes(&BTreeSet::from([NodeId(2)]));
    assert!(time_of_write(voter).await >= LATENCY);
    assert_eq!(lag(), 0);

    switch.delay(Group::SYNCHRONOUS_TIMEOUT);
    assert!(time_of_write(voter).await < Group::SYNCHRONOUS_TIMEOUT + LATENCY);
    assert!(time_of_write(voter).await < LATENCY);

    switch.delay(LATENCY);
    wait_until("the learner has caught up", async || lag() == 0).await;
    assert!(time_of_write(voter).await < LATENCY);
    tokio::time::advance(Group::SYNCHRONOUS_PAUSE).await;
    wait_until("the pause has ended", async || !voter.group.synchronous_learners().is_empty())
        .await;
    assert!(time_of_write(voter).await >= LATENCY);

    switch.fail(2, Some(Failure::Silent));
    assert!(time_of_write(voter).await < LATENCY);
}
