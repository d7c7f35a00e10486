//! The firewall, which opens exactly the ports that the node listens on. A running node lists them
//! in a file. Until then, they are derived from `node.toml`.

use std::{
    collections::BTreeSet,
    fs,
    io::Write,
    net::SocketAddr,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, bail};

use posthouse_datadir::{DataDirectory, NodeConfig, Port};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Applies the rules whenever the node's ports change. The node cannot do this itself, because it
/// has no privileges.
pub(super) fn follow(data: &Path) -> Result<()> {
    let mut applied = String::new();
    loop {
        let current = current_rules(data);
        if current != applied {
            load(&current)?;
            applied = current;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Reads the list of listeners, which is untrusted because the node writes it.
fn read_listeners(data: &Path) -> Option<Vec<(Port, SocketAddr)>> {
    let path = DataDirectory { data: data.to_owned() }.listeners();
    let found = fs::symlink_metadata(&path).ok()?;
    if !found.is_file() || found.len() > super::MAX_UNTRUSTED_BYTES {
        return None;
    }
    serde_json::from_slice(&fs::read(&path).ok()?).ok()
}

/// Applies the rules atomically.
pub(super) fn apply(data: &Path) -> Result<()> {
    load(&current_rules(data))
}

fn current_rules(data: &Path) -> String {
    // If `node.toml` is unreadable, the node itself stops with an error. The firewall then uses the
    // default ports, which include that of the web set-up.
    let config = super::node_config(data).unwrap_or_default();
    rules(&config, read_listeners(data))
}

fn load(rules: &str) -> Result<()> {
    let mut nft = Command::new("nft").args(["-f", "-"]).stdin(Stdio::piped()).spawn()?;
    let mut input = nft.stdin.take().context("cannot send the rules to nft")?;
    input.write_all(rules.as_bytes())?;
    drop(input);
    if !nft.wait()?.success() {
        bail!("nft rejected the firewall rules");
    }
    Ok(())
}

fn rules(config: &NodeConfig, listeners: Option<Vec<(Port, SocketAddr)>>) -> String {
    let mut open = config.addresses();
    if let Some(listeners) = listeners {
        open.retain(|(port, _)| !port.is_switchable());
        open.extend(listeners.into_iter().filter(|(port, _)| port.is_switchable()));
    }
    let open = open.into_iter().filter(|(_, address)| !address.ip().is_loopback());
    let ports: BTreeSet<u16> = open.map(|(_, address)| address.port()).filter(|p| *p > 0).collect();
    let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
    let services = match ports.is_empty() {
        true => String::new(),
        false => format!("        tcp dport {{ {} }} accept\n", ports.join(", ")),
    };
    // ICMP and ICMPv6 are given by number, because the image has no list of protocol names.
    format!(
        "flush ruleset
table inet posthouse {{
    chain input {{
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        ct state invalid drop
        iif lo accept
        meta l4proto {{ 1, 58 }} accept
        udp dport 68 accept
        udp sport 547 udp dport 546 accept
{services}    }}
    chain forward {{
        type filter hook forward priority filter; policy drop;
    }}
}}
"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listening_ports_are_open() {
        let mut config = NodeConfig::default();
        config.listen.insert(Port::Smtp, vec![]);
        config.listen.insert(Port::Imap, vec!["127.0.0.1:143".parse().unwrap()]);
        config.listen.insert(Port::Https, vec!["[::]:8443".parse().unwrap()]);
        let rules = rules(&config, None);
        let line = rules.lines().find(|line| line.contains("tcp dport")).unwrap();
        let ports: Vec<u16> = line
            .split(|c: char| !c.is_ascii_digit())
            .filter_map(|word| word.parse().ok())
            .collect();
        assert!(ports.contains(&8443) && ports.contains(&4040) && ports.contains(&993), "{line}");
        assert!(!ports.contains(&25) && !ports.contains(&143) && !ports.contains(&443), "{line}");
        assert!(rules.contains("policy drop"));
    }

    #[test]
    fn ports_follow_the_listeners_of_a_running_node() {
        let folder = tempfile::tempdir().unwrap();
        let path = DataDirectory { data: folder.path().to_owned() }.listeners();
        let default = "25, 80, 110, 143, 389, 443, 465, 587, 636, 993, 995, 4040, 4041, 4190";
        for (listeners, expected) in [
            ("damaged", default),
            ("[]", "443, 4040, 4041"),
            (r#"[["pop3", "[::]:1110"], ["nntps", "[::]:563"]]"#, "443, 563, 1110, 4040, 4041"),
            (r#"[["imap", "127.0.0.1:143"], ["admin", "[::]:22"]]"#, "443, 4040, 4041"),
        ] {
            fs::write(&path, listeners).unwrap();
            let rules = current_rules(folder.path());
            assert!(rules.contains(&format!("tcp dport {{ {expected} }}")), "{listeners}: {rules}");
        }
    }

    #[test]
    fn rules_are_valid_without_open_ports() {
        let mut config = NodeConfig::default();
        for (port, _) in config.addresses() {
            config.listen.insert(port, vec![]);
        }
        assert!(!rules(&config, None).contains("tcp dport"));
    }
}
