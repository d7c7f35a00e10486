//! Tests for delivery while the leadership of the spool moves between nodes.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use posthouse_cluster::{Environment, GroupId, NodeId};
use posthouse_smtp::{Resolver, SenderContext, run_sender};
use posthouse_store::{Request, Response, SpoolEntry, SpoolId};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::cluster::Cluster;
use crate::support;
use crate::support::{NextHop, PATIENCE, Script, Site, next_hop::POLITE, spool_for};

/// Three nodes that share a store, each with a queue runner. A separate test server provides the
/// directory and DNS.
struct World {
    site: Site,
    cluster: Cluster,
    senders: Vec<(CancellationToken, JoinHandle<()>)>,
}

impl World {
    async fn new() -> Self {
        let (site, cluster) = (Site::new().await, Cluster::of_three().await);
        let mut senders = Vec::new();
        for node in 1..=3 {
            let (stores, directory) = (cluster.stores(node).clone(), site.directory.clone());
            let resolver = Resolver::at(site.dns.address).unwrap();
            let (host, env) = (support::HOST.to_owned(), Environment::real());
            let context = SenderContext::new(stores, directory, resolver, host, env).unwrap();
            let stop = CancellationToken::new();
            senders.push((stop.clone(), tokio::spawn(run_sender(Arc::new(context), stop))));
        }
        Self { site, cluster, senders }
    }

    async fn wait_for_spool(&self, wanted: impl Fn(&[SpoolEntry]) -> bool) {
        let deadline = tokio::time::Instant::now() + PATIENCE;
        loop {
            let request = Request::Spool { after: SpoolId(0), limit: 100, due: None };
            let answer = self.cluster.stores(3).request_in(GroupId(1), request).await.unwrap();
            match answer {
                Response::Spool(entries) if wanted(&entries) => return,
                other => assert!(tokio::time::Instant::now() < deadline, "{other:?}"),
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

fn now() -> posthouse_cluster::Timestamp {
    Environment::real().clock.now()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_next_hop_thinks_about_is_not_sent_again_by_the_next_leader() {
    let world = World::new().await;
    world.site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", world.site.remote_port, POLITE).await;
    hop.thinks.store(true, Ordering::SeqCst);
    spool_for(world.cluster.stores(1), "first@partner.test".into()).await;
    hop.wait(1).await;
    world.cluster.store(1, 1).group().transfer(NodeId(2)).await.unwrap();
    // The new leader scans the spool in order, so it has passed the first message once it has sent
    // this one.
    spool_for(world.cluster.stores(2), "second@partner.test".into()).await;
    hop.wait(2).await;
    hop.thinks.store(false, Ordering::SeqCst);
    world.wait_for_spool(<[_]>::is_empty).await;
    let texts = hop.wait(2).await;
    assert_eq!(texts.len(), 2, "{texts:?}");
    assert!(texts[0].contains("to first") && texts[1].contains("to second"), "{texts:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sender_that_stops_gives_back_at_once_what_no_next_hop_has() {
    let mut world = World::new().await;
    world.site.dns.domain("mute.test", "127.0.0.2");
    let mute = Script { extensions: &[], ..POLITE };
    let _mute = NextHop::start("127.0.0.2", world.site.remote_port, mute).await;
    spool_for(world.cluster.stores(1), "first@mute.test".into()).await;
    let soon = now().after(Duration::from_secs(600));
    world.wait_for_spool(|spool| spool.first().is_some_and(|entry| entry.due > soon)).await;
    let (stop, sender) = world.senders.remove(0);
    stop.cancel();
    sender.await.unwrap();
    world.wait_for_spool(|spool| spool.first().is_some_and(|entry| entry.due <= now())).await;
}
