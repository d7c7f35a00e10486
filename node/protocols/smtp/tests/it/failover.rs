//! Tests for delivery while the leadership of the spool moves between nodes.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use posthouse_cluster::{Environment, GroupId, NodeId};
use posthouse_mta::{QueueContext, run_queue};
use posthouse_net::dns::Resolver;
use posthouse_store::{Request, Response, SpoolEntry, SpoolId};
use posthouse_testkit::eventually;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::{
    cluster::Cluster,
    support::{self, NextHop, Script, TestServer, enqueue, next_hop::WELL_BEHAVED},
};

/// Three nodes that share a store, each with a queue runner. A separate test server provides the
/// directory and DNS.
struct Fixture {
    site: TestServer,
    cluster: Cluster,
    runners: Vec<(CancellationToken, JoinHandle<()>)>,
}

impl Fixture {
    async fn new() -> Self {
        let (site, cluster) = (TestServer::new().await, Cluster::of_three().await);
        let mut runners = Vec::new();
        for node in 1..=3 {
            let (stores, directory) = (cluster.stores(node).clone(), site.directory.clone());
            let resolver = Resolver::with_server(site.dns.address).unwrap();
            let (host, env) = (support::HOST.to_owned(), Environment::real());
            let context = QueueContext::new(stores, directory, resolver, host, env).unwrap();
            let stop = CancellationToken::new();
            runners.push((stop.clone(), tokio::spawn(run_queue(Arc::new(context), stop))));
        }
        Self { site, cluster, runners }
    }

    async fn wait_for_spool(&self, wanted: impl Fn(&[SpoolEntry]) -> bool) {
        let request = Request::Spool { after: SpoolId(0), limit: 100, due: None };
        let spool = || self.cluster.stores(3).request_in(GroupId(1), request.clone());
        let is_wanted = |response: &_| matches!(response, Response::Spool(all) if wanted(all));
        eventually("the spool", async || spool().await.unwrap(), is_wanted).await;
    }
}

fn now() -> posthouse_cluster::Timestamp {
    Environment::real().clock.now()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_does_not_resend_message_awaiting_final_reply() {
    let fixture = Fixture::new().await;
    fixture.site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", fixture.site.remote_port, WELL_BEHAVED).await;
    hop.stall.store(true, Ordering::SeqCst);
    enqueue(fixture.cluster.stores(1), "first@partner.test".into()).await;
    hop.wait(1).await;
    fixture.cluster.store(1, 1).group().transfer_leadership(NodeId(2)).await.unwrap();
    // The new leader scans the spool in order, so it has passed the first message once it has sent
    // this one.
    enqueue(fixture.cluster.stores(2), "second@partner.test".into()).await;
    hop.wait(2).await;
    hop.stall.store(false, Ordering::SeqCst);
    fixture.wait_for_spool(<[_]>::is_empty).await;
    let texts = hop.wait(2).await;
    assert_eq!(texts.len(), 2, "{texts:?}");
    assert!(texts[0].contains("to first") && texts[1].contains("to second"), "{texts:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopping_queue_runner_releases_unsent_entries() {
    let mut fixture = Fixture::new().await;
    fixture.site.dns.domain("mute.test", "127.0.0.2");
    let mute = Script { extensions: &[], ..WELL_BEHAVED };
    let _mute = NextHop::start("127.0.0.2", fixture.site.remote_port, mute).await;
    enqueue(fixture.cluster.stores(1), "first@mute.test".into()).await;
    let soon = now().after(Duration::from_secs(600));
    fixture.wait_for_spool(|spool| spool.first().is_some_and(|entry| entry.due > soon)).await;
    let (stop, runner) = fixture.runners.remove(0);
    stop.cancel();
    runner.await.unwrap();
    fixture.wait_for_spool(|spool| spool.first().is_some_and(|entry| entry.due <= now())).await;
}
