//! Checks that the server reaches other systems only through `posthouse_net::egress`, which keeps a
//! restored cluster on standby. The check reads the source text.

use std::{fs, path::Path};

use super::{
    levels::CHECKED,
    raw_writes::{production_code, source_files},
};

const SOCKETS: &[&str] = &["TcpStream::connect", "TcpSocket::new", "UdpSocket::bind"];

/// The files and folders that may open a socket.
const SOCKET_USERS: &[&str] = &[
    "node/lib/net/src/egress.rs",
    // The links between the nodes, which trust only their own cluster.
    "cluster/",
    // Other processes.
    "node/admin/appliance/",
    "node/admin/cli/",
    // An LDAP ping, which only reads.
    "directory/sources/src/locate/site.rs",
    // These ask the gate first.
    "node/lib/remote-storage/src/nfs/transport.rs",
    "node/services/logging/src/syslog.rs",
];

#[test]
fn connections_pass_the_standby_gate() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let (mut found, mut used) = (Vec::new(), Vec::new());
    for file in CHECKED.iter().flat_map(|folder| source_files(&root.join(folder))) {
        let path = file.strip_prefix(root).unwrap().to_str().unwrap();
        let code = production_code(&fs::read_to_string(&file).unwrap());
        if SOCKETS.iter().any(|call| code.contains(call)) && !path.ends_with("testing.rs") {
            match SOCKET_USERS.iter().find(|prefix| path.starts_with(*prefix)) {
                Some(prefix) => used.push(prefix),
                None => found.push(path.to_owned()),
            }
        }
    }
    assert!(found.is_empty(), "use posthouse_net::egress::connect: {found:#?}");
    for prefix in SOCKET_USERS {
        assert!(used.contains(&prefix), "{prefix} no longer opens a socket");
    }
}
