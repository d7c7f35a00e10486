//! Tests one node with real files.
#![allow(missing_docs, clippy::unwrap_used)]

use std::time::Duration;

use bytes::Bytes;
use posthouse_cluster::{
    Environment, GroupId, GroupSpec, Node, OpenError, ProposeError, sim::paused_environment,
};
use tokio::time::Instant;

use crate::common;
use crate::common::{Ledger, content, ledger_path, open, options, start};

fn count(response: &Bytes) -> u64 {
    u64::from_le_bytes(response[..].try_into().unwrap())
}

#[tokio::test]
async fn acknowledged_commands_survive_restart_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let node = open(dir.path()).await;
    let group = start(&node, dir.path(), 0).await;
    for i in 0..50u64 {
        let response = group.propose(Bytes::copy_from_slice(&i.to_le_bytes())).await.unwrap();
        assert_eq!(count(&response), i + 1);
    }
    group.read_barrier().await.unwrap();
    node.shutdown().await.unwrap();
    let node = open(dir.path()).await;
    let group = start(&node, dir.path(), 0).await;
    let response = group.propose(Bytes::from_static(b"more")).await.unwrap();
    assert_eq!(count(&response), 51);
    node.shutdown().await.unwrap();
    let content = content(&ledger_path(dir.path(), 0));
    let expected = (0..50u64).map(|i| i.to_le_bytes().to_vec()).chain([b"more".to_vec()]);
    assert_eq!(content, expected.collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn new_group_elects_leader_immediately() {
    let dir = tempfile::tempdir().unwrap();
    for case in ["first start", "restart"] {
        let node = Node::open(paused_environment(), options(dir.path())).await.unwrap();
        let started = Instant::now();
        let group = start(&node, dir.path(), 0).await;
        let took = started.elapsed();
        assert!(took < Duration::from_secs(2), "{case}: took {took:?}");
        let status = group.status();
        assert_eq!((status.leader, status.failed), (Some(node.id()), None), "{case}");
        node.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn second_node_cannot_open_locked_directory() {
    let dir = tempfile::tempdir().unwrap();
    let node = open(dir.path()).await;
    let second = Node::open(Environment::real(), options(dir.path())).await;
    assert!(matches!(second, Err(OpenError::InUse(_))));
    node.shutdown().await.unwrap();
    open(dir.path()).await.shutdown().await.unwrap();
}

#[tokio::test]
async fn command_size_limit_is_exact() {
    let dir = tempfile::tempdir().unwrap();
    let node = open(dir.path()).await;
    let group = start(&node, dir.path(), 0).await;
    let size = posthouse_cluster::Group::MAX_COMMAND;
    let refused = group.propose(Bytes::from(vec![1; size + 1])).await;
    assert!(matches!(refused, Err(ProposeError::TooLarge(n)) if n == size + 1));
    group.propose(Bytes::from(vec![1; size])).await.unwrap();
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_completes_pending_proposals() {
    let dir = tempfile::tempdir().unwrap();
    let node = open(dir.path()).await;
    let group = start(&node, dir.path(), 0).await;
    let proposers: Vec<_> = (0..64u64)
        .map(|i| {
            let group = group.clone();
            tokio::spawn(async move {
                let mut done = 0u64;
                while let Ok(response) =
                    group.propose(Bytes::copy_from_slice(&i.to_le_bytes())).await
                {
                    assert!(count(&response) > 0);
                    done += 1;
                }
                let last = group.propose(Bytes::new()).await;
                assert!(matches!(last, Err(ProposeError::Stopping)), "{last:?}");
                done
            })
        })
        .collect();
    group.read_barrier().await.unwrap();
    while group.status().applied < 200 {
        tokio::task::yield_now().await;
    }
    node.shutdown().await.unwrap();
    let mut acknowledged = 0;
    for proposer in proposers {
        acknowledged += proposer.await.unwrap();
    }
    assert_eq!(content(&ledger_path(dir.path(), 0)).len() as u64, acknowledged);
}

#[tokio::test]
async fn checkpoint_purges_log() {
    let dir = tempfile::tempdir().unwrap();
    let node = open(dir.path()).await;
    let group = start(&node, dir.path(), 0).await;
    for _ in 0..10 {
        group.propose(Bytes::from_static(b"x")).await.unwrap();
    }
    group.checkpoint().await.unwrap();
    let status = group.status();
    assert_eq!(status.checkpoint, status.applied);
    group.checkpoint().await.unwrap();
    node.shutdown().await.unwrap();
    let node = open(dir.path()).await;
    let group = start(&node, dir.path(), 0).await;
    group.propose(Bytes::from_static(b"y")).await.unwrap();
    node.shutdown().await.unwrap();
    assert_eq!(content(&ledger_path(dir.path(), 0)).len(), 11);
}

#[tokio::test]
async fn non_leader_returns_not_leader() {
    let dir = tempfile::tempdir().unwrap();
    let node = open(dir.path()).await;
    let spec = GroupSpec { id: GroupId(1), name: "waits".into(), bootstrap: false };
    let machine = Ledger::open(&ledger_path(dir.path(), 1));
    let group = node.start_group(spec, Box::new(machine)).await.unwrap();
    let refused = group.propose(Bytes::from_static(b"x")).await;
    assert!(matches!(refused, Err(ProposeError::NotLeader { leader: None })), "{refused:?}");
    let refused = group.read_barrier().await;
    assert!(matches!(refused, Err(ProposeError::NotLeader { leader: None })), "{refused:?}");
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn state_machine_failure_stops_group_and_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let node = open(dir.path()).await;
    let group = start(&node, dir.path(), 0).await;
    let healthy = start(&node, dir.path(), 1).await;
    group.propose(Bytes::from_static(b"good")).await.unwrap();
    let refused = group.propose(Bytes::from_static(common::POISON)).await;
    assert!(matches!(&refused, Err(ProposeError::Storage(reason)) if reason.contains("poison")));
    let refused = group.propose(Bytes::from_static(b"later")).await;
    assert!(matches!(refused, Err(ProposeError::Storage(_))), "{refused:?}");
    assert!(group.status().failed.is_some_and(|reason| reason.contains("poison")));
    assert!(!group.status().stopped_by_full_disk);
    healthy.propose(Bytes::from_static(b"other group")).await.unwrap();
    healthy.propose(Bytes::from_static(common::OVERFLOW)).await.unwrap_err();
    assert!(healthy.status().stopped_by_full_disk, "{:?}", healthy.status());
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn mismatched_log_and_state_machine_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = open(dir.path()).await;
    let group = start(&node, dir.path(), 0).await;
    group.propose(Bytes::from_static(b"x")).await.unwrap();
    node.shutdown().await.unwrap();
    let start_again = async || {
        let node = open(dir.path()).await;
        let machine = Ledger::open(&ledger_path(dir.path(), 0));
        let spec = GroupSpec { id: GroupId(0), name: "group".into(), bootstrap: true };
        let started = node.start_group(spec, Box::new(machine)).await.map(drop);
        node.shutdown().await.unwrap();
        started
    };
    start_again().await.unwrap();
    let (log, aside) = (dir.path().join("log"), dir.path().join("aside"));
    std::fs::rename(&log, &aside).unwrap();
    let refused = start_again().await;
    assert!(matches!(&refused, Err(OpenError::Damaged(_))), "no log: {refused:?}");
    std::fs::remove_dir_all(&log).unwrap();
    std::fs::rename(&aside, &log).unwrap();
    std::fs::remove_file(ledger_path(dir.path(), 0)).unwrap();
    let refused = start_again().await;
    assert!(matches!(&refused, Err(OpenError::StateBehindLog(_))), "no state: {refused:?}");
}
