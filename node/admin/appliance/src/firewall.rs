//! The firewall, which opens exactly the ports that the node listens on. The rules and the node's
//! listeners are both derived from `node.toml`. The NNTP ports are open only while the node's
//! address file lists them.

use std::{
    collections::{BTreeMap, BTreeSet},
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

/// Applies the rules whenever the node starts or stops listening for NNTP. The node cannot do this
/// itself, because it has no privileges.
pub(super) fn follow(data: &Path) -> Result<()> {
    let mut applied = None;
    loop {
        let with_nntp = is_nntp_listening(data);
        if applied.replace(with_nntp) != Some(with_nntp) {
            load(data, with_nntp)?;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Reads the address file, which is untrusted because the node writes it.
fn is_nntp_listening(data: &Path) -> bool {
    let path = DataDirectory { data: data.to_owned() }.addresses();
    let is_plain =
        |found: fs::Metadata| found.is_file() && found.len() <= super::MAX_UNTRUSTED_BYTES;
    let text = fs::symlink_metadata(&path).is_ok_and(is_plain).then(|| fs::read(&path).ok());
    let bound =
        serde_json::from_slice::<BTreeMap<Port, SocketAddr>>(&text.flatten().unwrap_or_default());
    bound.is_ok_and(|bound| bound.into_keys().any(Port::is_nntp))
}

/// Applies the rules atomically.
pub(super) fn apply(data: &Path) -> Result<()> {
    load(data, is_nntp_listening(data))
}

fn load(data: &Path, with_nntp: bool) -> Result<()> {
    // If `node.toml` is unreadable, the node itself stops with an error. The firewall then uses the
    // default ports, which include that of the web set-up.
    let config = super::node_config(data).unwrap_or_default();
    let mut nft = Command::new("nft").args(["-f", "-"]).stdin(Stdio::piped()).spawn()?;
    let mut input = nft.stdin.take().context("cannot send the rules to nft")?;
    input.write_all(rules(&config, with_nntp).as_bytes())?;
    drop(input);
    if !nft.wait()?.success() {
        bail!("nft rejected the firewall rules");
    }
    Ok(())
}

fn rules(config: &NodeConfig, with_nntp: bool) -> String {
    let nntp = config.nntp_addresses().into_iter().filter(|_| with_nntp);
    let open = config
        .addresses()
        .into_iter()
        .chain(nntp)
        .filter(|(_, address)| !address.ip().is_loopback());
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
        let rules = rules(&config, false);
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
    fn nntp_ports_are_open_only_while_the_node_listens_on_them() {
        let folder = tempfile::tempdir().unwrap();
        let path = DataDirectory { data: folder.path().to_owned() }.addresses();
        let open = || {
            let rules = rules(&NodeConfig::default(), is_nntp_listening(folder.path()));
            (rules.contains(" 119,"), rules.contains(" 563,"))
        };
        assert_eq!(open(), (false, false));
        fs::write(&path, r#"{"imap": "127.0.0.1:143"}"#).unwrap();
        assert_eq!(open(), (false, false));
        fs::write(&path, r#"{"imap": "127.0.0.1:143", "nntps": "127.0.0.1:563"}"#).unwrap();
        assert_eq!(open(), (true, true));
    }

    #[test]
    fn rules_are_valid_without_open_ports() {
        let mut config = NodeConfig::default();
        for (port, _) in config.addresses() {
            config.listen.insert(port, vec![]);
        }
        assert!(!rules(&config, false).contains("tcp dport"));
    }
}
