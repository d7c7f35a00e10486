//! Parses and applies port changes such as `pop3=off` or `smtp=2525`.

use std::{net::SocketAddr, str::FromStr};

use anyhow::{Result, bail};

use crate::{NodeConfig, Port};

/// A change to the port of one service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortChange {
    port: Port,
    to: PortSetting,
}

/// The new setting for a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PortSetting {
    /// The default of the port profile.
    Usual,
    /// The service is disabled.
    Off,
    /// The given port on the service's current addresses.
    Number(u16),
}

impl FromStr for PortChange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, setting) =
            text.split_once('=').ok_or("expected SERVICE=PORT, such as pop3=off or smtp=2525")?;
        let port = Port::all().find(|port| port.name() == name.trim()).ok_or_else(|| {
            let all: Vec<_> = Port::all().map(Port::name).collect();
            format!("unknown service {name}; the services are: {}", all.join(", "))
        })?;
        let to = match setting.trim() {
            "usual" => PortSetting::Usual,
            "off" if port == Port::Admin => {
                return Err(
                    "the admin port cannot be turned off, because the node could no longer be \
                     administered"
                        .to_owned(),
                );
            }
            "off" => PortSetting::Off,
            number => match number.parse() {
                Ok(number) if number > 0 => PortSetting::Number(number),
                _ => return Err("expected a port from 1 to 65535, off or usual".to_owned()),
            },
        };
        Ok(Self { port, to })
    }
}

impl PortChange {
    fn apply(self, config: &mut NodeConfig) {
        let listed = config.listen.remove(&self.port).filter(|listed| !listed.is_empty());
        match self.to {
            PortSetting::Usual => {}
            PortSetting::Off => {
                config.listen.insert(self.port, Vec::new());
            }
            PortSetting::Number(number) => {
                let usual = config.all_addresses().into_iter().filter(|one| one.0 == self.port);
                let usual = usual.map(|(_, address)| address).collect();
                let mut listed: Vec<SocketAddr> = listed.unwrap_or(usual);
                listed.iter_mut().for_each(|address| address.set_port(number));
                config.listen.insert(self.port, listed);
            }
        }
    }
}

/// Applies all changes. Fails if two services would listen on the same address and port.
pub fn apply_changes(config: &mut NodeConfig, changes: &[PortChange]) -> Result<()> {
    changes.iter().for_each(|change| change.apply(config));
    // The default NNTP ports are usually unused, so other services may take them.
    let mut all = config.all_addresses();
    all.retain(|(port, _)| !port.is_nntp() || config.listen.contains_key(port));
    for (position, (port, address)) in all.iter().enumerate() {
        let same = all.iter().take(position).find(|(_, other)| other == address);
        // Port 0 cannot conflict, because a free port is assigned at startup.
        if let Some((other, _)) = same.filter(|_| address.port() != 0) {
            bail!("{} and {} cannot both listen on {address}", other.name(), port.name());
        }
    }
    Ok(())
}

/// Returns one line per service with its listening addresses.
pub fn status_lines(config: &NodeConfig) -> Vec<String> {
    let all = config.all_addresses();
    let line = |port: Port| {
        let listed = all.iter().filter(|one| one.0 == port).map(|one| one.1.to_string());
        let listed: Vec<_> = listed.collect();
        let listed = match listed.join(", ") {
            none if none.is_empty() => "off".to_owned(),
            listed if port.is_nntp() => format!("{listed} (while NNTP is enabled)"),
            listed => listed,
        };
        format!("{:12} {listed}", port.name())
    };
    Port::all().map(line).collect()
}

/// Returns whether the port changes from an answers file can be applied to a new node.
pub fn can_be_applied(changes: &[String]) -> bool {
    let parsed: Result<Vec<PortChange>, String> = changes.iter().map(|one| one.parse()).collect();
    parsed.is_ok_and(|changes| apply_changes(&mut NodeConfig::default(), &changes).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(changes: &[&str]) -> Result<Vec<String>, String> {
        let mut config = NodeConfig::default();
        config.listen.insert(Port::Imaps, vec!["192.0.2.1:993".parse().unwrap()]);
        let changes: Result<Vec<PortChange>, _> = changes.iter().map(|one| one.parse()).collect();
        apply_changes(&mut config, &changes?).map_err(|error| error.to_string())?;
        let squeezed = |line: &String| line.split_whitespace().collect::<Vec<_>>().join(" ");
        Ok(status_lines(&config).iter().map(squeezed).collect())
    }

    #[test]
    fn services_are_moved_disabled_and_reset() {
        for (changes, line) in [
            (&["pop3=off"][..], "pop3 off"),
            (&["pop3=off", "pop3=usual"], "pop3 [::]:110"),
            (&["pop3=off", "pop3=1110"], "pop3 [::]:1110"),
            (&["smtp=2525"], "smtp [::]:2525"),
            (&["imaps=1993"], "imaps 192.0.2.1:1993"),
            (&["imaps=usual"], "imaps [::]:993"),
            // The two services swap ports.
            (&["http=443", "https=80"], "https [::]:80"),
        ] {
            let lines = changed(changes).unwrap();
            assert!(lines.iter().any(|found| found == line), "{changes:?}: {lines:?}");
        }
    }

    #[test]
    fn invalid_or_conflicting_port_changes_are_rejected() {
        for (change, expected) in [
            ("smtp=143", "smtp and imap"),
            ("admin=off", "no longer be administered"),
            ("gopher=70", "unknown service gopher"),
            ("smtp=0", "from 1 to 65535"),
            ("smtp=x", "from 1 to 65535"),
            ("smtp", "such as"),
        ] {
            let error = changed(&[change]).unwrap_err();
            assert!(error.contains(expected), "{change}: {error}");
        }
    }
}
