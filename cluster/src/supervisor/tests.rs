//! Tests of the supervisor on a paused clock.

use tokio::time::sleep;

use super::*;
use crate::sim::paused_environment;

fn status(env: &Environment) -> JobStatus {
    env.jobs.statuses().remove(0)
}

#[tokio::test(start_paused = true)]
async fn job_is_restarted_with_backoff_until_it_recovers() {
    let env = paused_environment();
    let starts = Arc::new(Mutex::new(Vec::new()));
    let state = (env.clock.clone(), starts.clone());
    env.spawn_group_job("sweep", GroupId(2), state, |(clock, starts)| async move {
        starts.lock().push(clock.monotonic().as_secs());
        assert!(starts.lock().len() > 3, "a secret");
        std::future::pending().await
    });
    sleep(Duration::from_secs(60)).await;
    assert_eq!(*starts.lock(), [0, 1, 3, 7]);
    assert_eq!(status(&env).name, "sweep/2");
    assert_eq!(status(&env).failure.unwrap().error, PANIC_ERROR);
    sleep(RECOVERY_TIME).await;
    assert_eq!((status(&env).failure, status(&env).restarts), (None, 3));
}

#[tokio::test(start_paused = true)]
async fn failure_lasts_until_a_run_succeeds_or_another_node_takes_over() {
    for end_failure in [finish_run as fn(), stand_by] {
        let env = paused_environment();
        let seen = Arc::new(Mutex::new(Vec::new()));
        let job =
            env.supervise("job", (env.clone(), seen.clone()), move |(env, seen)| async move {
                for error in ["first", "second"] {
                    sleep(Duration::from_secs(10)).await;
                    fail_run(error);
                    fail_run("consequence");
                    finish_run();
                }
                seen.lock().push(status(&env).failure);
                end_failure();
                seen.lock().push(status(&env).failure);
            });
        job.await;
        let seen = seen.lock().clone();
        let [Some(failure), None] = &seen[..] else { panic!("{seen:?}") };
        assert_eq!((failure.error.as_str(), failure.duration.as_secs()), ("second", 10));
        assert_eq!(env.jobs.statuses(), [], "a job that has ended is not listed");
    }
}
