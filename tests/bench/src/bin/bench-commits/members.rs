//! Code that the Raft benchmarks share: a SQLite state machine, and links between the nodes of one
//! process.

use std::{path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use posthouse_cluster::{
    AppliedPosition, Command, Environment, MachineError, NodeId, SchemaVersion, SnapshotJob,
    StateMachine,
    ca::{CertificateAuthority, NodeKey, VALIDITY},
    link::{LinkOptions, LinkTiming, Links, Peer},
    network::Network,
    sqlite::{Database, Migration},
};

/// The schema of [`RowMachine`].
pub(crate) const MIGRATIONS: &[Migration] = &[Migration::Breaking(
    "CREATE TABLE entry (key INTEGER PRIMARY KEY, data BLOB NOT NULL) STRICT",
)];
/// The number of keys that the commands cycle through.
const KEYS: u64 = 10_000;

/// A state machine that writes each command into a row, as etcd writes it into a key.
pub(crate) struct RowMachine(pub(crate) Database);

impl StateMachine for RowMachine {
    fn applied(&mut self) -> Result<Option<AppliedPosition>, MachineError> {
        self.0.applied()
    }

    fn apply(
        &mut self,
        batch: &[Command],
        applied: &AppliedPosition,
    ) -> Result<Vec<Bytes>, MachineError> {
        let transaction = self.0.connection().transaction()?;
        for command in batch {
            let sql = "INSERT INTO entry (key, data) VALUES (?1, ?2)
                       ON CONFLICT (key) DO UPDATE SET data = excluded.data";
            let key = (command.index % KEYS) as i64;
            transaction.prepare_cached(sql)?.execute((key, &command.data[..]))?;
        }
        Database::set_applied(&transaction, applied)?;
        transaction.commit()?;
        Ok(vec![Bytes::new(); batch.len()])
    }

    fn schema(&self) -> SchemaVersion {
        self.0.schema()
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.0.checkpoint()
    }

    fn snapshot(&mut self, into: &Path) -> Result<SnapshotJob, MachineError> {
        self.0.snapshot(&into.join("rows"))
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.0.install(&from.join("rows"))
    }
}

/// Returns the networks of `count` nodes that are connected by mutual TLS on loopback.
pub(crate) async fn links(count: u64) -> Vec<Arc<dyn Network>> {
    let env = Environment::real();
    let ca = CertificateAuthority::generate("rate", env.clock.now()).unwrap();
    let (mut all, mut peers) = (Vec::new(), Vec::new());
    for number in 1..=count {
        let (id, key) = (NodeId(number), NodeKey::generate().unwrap());
        let now = env.clock.now();
        let certificate = ca.issue_certificate(key.public_key(), id, now, VALIDITY).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let hash = key.public_key_hash();
        let options = LinkOptions {
            id,
            key,
            certificate,
            ca_certificates: vec![ca.certificate_der().to_vec()],
            listener,
            level: posthouse_cluster::LEVEL,
            timing: LinkTiming::default(),
        };
        let links = Links::start(env.clone(), options).unwrap();
        let addresses = vec![links.local_addr().to_string()];
        peers.push(Peer { node: id, addresses, key: hash, removed: false });
        all.push(links);
    }
    for (number, links) in (1..).zip(&all) {
        links.set_peers(peers.iter().filter(|peer| peer.node.0 != number).cloned().collect());
    }
    for links in &all {
        while !links.peers().iter().all(|peer| peer.reachable) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    all.into_iter().map(|links| Arc::new(links) as Arc<dyn Network>).collect()
}
