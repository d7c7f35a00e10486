//! The firewall, which opens exactly the ports that the node listens on. The rules and the node's
//! listeners are both derived from `node.toml`.

use std::{
    collections::BTreeSet,
    io::Write,
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context, Result, bail};

use posthouse_datadir::NodeConfig;

/// Applies the rules atomically.
pub(super) fn apply(data: &Path) -> Result<()> {
    // If `node.toml` is unreadable, the node itself stops with an error. The firewall then uses the
    // default ports, which include that of the web set-up.
    let config = super::node_config(data).unwrap_or_default();
    let mut nft = Command::new("nft").args(["-f", "-"]).stdin(Stdio::piped()).spawn()?;
    let mut input = nft.stdin.take().context("cannot send the rules to nft")?;
    input.write_all(rules(&config).as_bytes())?;
    drop(input);
    if !nft.wait()?.success() {
        bail!("nft rejected the firewall rules");
    }
    Ok(())
}

fn rules(config: &NodeConfig) -> String {
    let open = config.addresses().into_iter().filter(|(_, address)| !address.ip().is_loopback());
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
    use posthouse_datadir::Port;

    #[test]
    fn only_listening_ports_are_open() {
        let mut config = NodeConfig::default();
        config.listen.insert(Port::Smtp, vec![]);
        config.listen.insert(Port::Imap, vec!["127.0.0.1:143".parse().unwrap()]);
        config.listen.insert(Port::Https, vec!["[::]:8443".parse().unwrap()]);
        let rules = rules(&config);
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
    fn rules_are_valid_without_open_ports() {
        let mut config = NodeConfig::default();
        for (port, _) in config.addresses() {
            config.listen.insert(port, vec![]);
        }
        assert!(!rules(&config).contains("tcp dport"));
    }
}
