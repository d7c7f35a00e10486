//! Runs the members of a Raft group in separate processes, connected by mutual TLS on loopback. The
//! members read their keys from a directory, and exchange their ports through the parent process on
//! standard input and output.

use std::{
    fs,
    io::{BufRead, BufReader, Write, stdin},
    path::Path,
    process::{Child, Command, Stdio},
    sync::Arc,
};

use posthouse_cluster::{
    Environment, NodeId,
    ca::{CertificateAuthority, NodeKey, VALIDITY},
    link::{LinkOptions, LinkTiming, Links, Peer},
    network::Network,
};

/// The first argument of a member process.
pub(crate) const MEMBER_ARG: &str = "member";

/// Starts a process for every member but the first. Returns the processes and the first member's
/// network.
pub(crate) async fn start(count: u64, folder: &Path) -> (Vec<Child>, Arc<dyn Network>) {
    let now = Environment::real().clock.now();
    let ca = CertificateAuthority::generate("rate", now).unwrap();
    fs::create_dir_all(folder).unwrap();
    fs::write(folder.join("authority"), ca.certificate_der()).unwrap();
    for id in 1..=count {
        let key = NodeKey::generate().unwrap();
        let certificate =
            ca.issue_certificate(key.public_key(), NodeId(id), now, VALIDITY).unwrap();
        fs::write(folder.join(format!("{id}.key")), key.to_bytes()).unwrap();
        fs::write(folder.join(format!("{id}.certificate")), certificate).unwrap();
    }
    let links = open(1, folder).await;
    let mut ports = vec![links.local_addr().port().to_string()];
    let mut members = Vec::new();
    for id in 2..=count {
        let mut member = Command::new(std::env::current_exe().unwrap())
            .args([MEMBER_ARG, &id.to_string()])
            .arg(folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut port = String::new();
        BufReader::new(member.stdout.take().unwrap()).read_line(&mut port).unwrap();
        ports.push(port.trim().to_owned());
        members.push(member);
    }
    let ports = ports.join(" ");
    for member in &mut members {
        writeln!(member.stdin.as_mut().unwrap(), "{ports}").unwrap();
    }
    (members, connect_peers(links, 1, &ports, folder).await)
}

/// Returns the network of a member that was spawned by [`start`].
pub(crate) async fn join(id: u64, folder: &Path) -> Arc<dyn Network> {
    let links = open(id, folder).await;
    println!("{}", links.local_addr().port());
    let mut ports = String::new();
    stdin().read_line(&mut ports).unwrap();
    connect_peers(links, id, &ports, folder).await
}

/// Waits until the parent process closes standard input.
pub(crate) async fn wait_for_parent() {
    let wait = || stdin().read_line(&mut String::new());
    let _ = tokio::task::spawn_blocking(wait).await;
}

fn key(id: u64, folder: &Path) -> NodeKey {
    NodeKey::from_bytes(&fs::read(folder.join(format!("{id}.key"))).unwrap()).unwrap()
}

async fn open(id: u64, folder: &Path) -> Links {
    let options = LinkOptions {
        id: NodeId(id),
        key: key(id, folder),
        certificate: fs::read(folder.join(format!("{id}.certificate"))).unwrap(),
        ca_certificates: vec![fs::read(folder.join("authority")).unwrap()],
        listener: tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(),
        level: posthouse_cluster::LEVEL,
        timing: LinkTiming::default(),
    };
    Links::start(Environment::real(), options).unwrap()
}

async fn connect_peers(links: Links, own: u64, ports: &str, folder: &Path) -> Arc<dyn Network> {
    let others = (1..).zip(ports.split_whitespace()).filter(|(id, _)| *id != own);
    let peers = others.map(|(id, port)| Peer {
        node: NodeId(id),
        addresses: vec![format!("127.0.0.1:{port}")],
        key: key(id, folder).public_key_hash(),
        removed: false,
    });
    links.set_peers(peers.collect());
    while !links.peers().iter().all(|peer| peer.reachable) {
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    Arc::new(links)
}
