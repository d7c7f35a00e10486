//! Tests the list of background jobs, and the finding for a job that keeps failing.

use std::{sync::Arc, time::Duration};

use posthouse_alerts::kind;
use posthouse_cluster::{Environment, sim::SimClock, supervisor};

use crate::support::TestNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_lasting_failure_is_a_finding() {
    let node = TestNode::start().await;
    let clock = SimClock::default();
    let env = Environment { clock: Arc::new(clock.clone()), ..node.context.env.clone() };
    let runs: [(&[bool], _, _); 4] = [
        (&[], "started", 0),
        (&[true], "failed", 0),
        (&[true, true], "failed", 1),
        (&[true, true, false], "completed", 0),
    ];
    for (failures, state, finding_count) in runs {
        let mut job = env.supervise("example", clock.clone(), move |clock| async move {
            for fails in failures {
                clock.advance(Duration::from_secs(300));
                if *fails {
                    supervisor::fail_run("no mailbox for anna");
                }
                supervisor::finish_run();
            }
            std::future::pending().await
        });
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(job.as_mut().poll(&mut context).is_pending());

        let list = node.command_line().get("/api/v1/jobs").await.json();
        let listed = list["items"].as_array().unwrap().iter().find(|job| job["name"] == "example");
        assert_eq!(listed.unwrap()["state"], state);
        assert_eq!(list["items"][0]["error"] == "no mailbox for anna", state == "failed");
        let mut findings = posthouse_health::findings::findings(&node.context.health).await;
        findings.retain(|finding| finding.kind == kind::JOB_FAILED);
        assert_eq!(findings.len(), finding_count, "{failures:?}");
        assert!(!format!("{findings:?}").contains("anna"));
    }
}
