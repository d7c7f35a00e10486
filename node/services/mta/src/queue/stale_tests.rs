//! Tests the queue on a node whose configuration is stale.

use std::{collections::HashMap, net::UdpSocket, sync::Arc};

use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions};
use posthouse_directory::{Directory, DirectoryOptions};
use posthouse_net::dns::Resolver;
use posthouse_store::{
    Envelope, Message, RelayRecipient, Request, Response, SpoolId, Store, StoreOptions, Stores,
};
use tokio_util::task::TaskTracker;

use super::{QueueContext, scan};

/// The refill marker of a reverted replica that lacks entry 100, which node 2 wrote in term 9.
const REVERT_MARKER: [u8; 5] = [1, 9, 2, 100, 1];

fn outgoing_message() -> Request {
    Request::Deliver {
        envelope: Envelope {
            sender: "anna@example.test".into(),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: false,
        },
        local: Vec::new(),
        relay: vec![RelayRecipient::new("ben@far.test".into(), None, 6)],
        message: Message(b"Subject: Offer\r\n\r\nHello\r\n".to_vec().into()),
    }
}

/// Queues a message on a new node and returns whether a scan starts its delivery.
async fn starts_delivery(is_stale: bool) -> bool {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let env = Environment::real();
    let options = NodeOptions::standalone(NodeId(1), path("log"));
    let node = Node::open(env.clone(), options).await.unwrap();
    if is_stale {
        std::fs::write(path(&format!("log/refill-{}", GroupId::DOMAIN.0)), REVERT_MARKER).unwrap();
    }
    let options = DirectoryOptions { folder: path("domain"), bootstrap: !is_stale };
    let directory = Directory::open(&node, options).await.unwrap();
    assert_eq!(directory.is_stale(), is_stale);
    let options =
        StoreOptions { group: GroupId(1), folder: path("store"), bootstrap: true, readers: 1 };
    let store = Store::open(&node, options).await.unwrap();
    let response = store.request(outgoing_message()).await.unwrap();
    assert!(matches!(response, Response::Accepted { .. }), "{response:?}");
    let list = Request::Spool { after: SpoolId(0), limit: 10, due: None };
    let queued = store.request(list.clone()).await.unwrap();
    assert!(store.has_lease());

    let silent_dns = UdpSocket::bind("127.0.0.1:0").unwrap();
    let resolver = Resolver::with_server(silent_dns.local_addr().unwrap()).unwrap();
    let stores = Stores::single(store.clone());
    let context = QueueContext::new(stores, directory, resolver, "mail.example.test".into(), env);
    let tasks = TaskTracker::new();
    scan(&Arc::new(context.unwrap()), &tasks, &mut HashMap::new()).await;
    // An attempt that has already ended has changed the spool.
    !tasks.is_empty() || store.request(list).await.unwrap() != queued
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_stale_configuration_starts_no_delivery() {
    for is_stale in [true, false] {
        assert_eq!(starts_delivery(is_stale).await, !is_stale);
    }
}
