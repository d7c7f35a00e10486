//! Tests `eventually`.

use posthouse_testkit::eventually;

#[tokio::test(start_paused = true)]
async fn first_wanted_state_is_returned() {
    let mut states = 1..;
    assert_eq!(eventually("three", async || states.next().unwrap(), |n| *n >= 3).await, 3);
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "timed out waiting for three; last observed: 2")]
async fn timeout_reports_the_last_state() {
    let mut states = 1..;
    eventually("three", async || states.next().unwrap().min(2), |n| *n == 3).await;
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "no observation completed")]
async fn observation_that_hangs_times_out() {
    eventually("a response", std::future::pending::<()>, |()| true).await;
}
