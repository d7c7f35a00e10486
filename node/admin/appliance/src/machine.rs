//! The machine settings (keyboard, time and network), as given in an answers file and as stored.

use std::{net::IpAddr, path::Path};

use anyhow::Result;
use posthouse_datadir::{ports, write_file};
use serde::{Deserialize, Serialize};

use super::STATE_DIR;

/// The name of the settings file in the appliance's state directory.
const SETTINGS_FILE: &str = "machine.toml";
/// The highest VLAN id (IEEE 802.1Q).
const MAX_VLAN: u16 = 4094;

/// The machine settings, which form the `machine` table of an answers file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct MachineSettings {
    /// The console keyboard layout, such as `us` or `de-latin1`. Empty means `us`.
    pub(super) keyboard: String,
    /// The time zone, such as `Europe/Berlin`. Empty means UTC.
    pub(super) time_zone: String,
    /// The NTP servers. If empty, those from DHCP are used, or else the Debian pool.
    pub(super) time_servers: Vec<String>,
    pub(super) network: NetworkSettings,
    /// Port changes in the syntax of `posthouse ports`, such as `pop3=off` or `smtp=2525`. They are
    /// only read from an answers file; the effective ports are stored in the node's data directory.
    #[serde(skip_serializing)]
    pub(super) ports: Vec<String>,
    /// Whether to encrypt the disk before any data is stored. This is only read from an answers
    /// file; the disk itself shows whether it is encrypted.
    #[serde(skip_serializing)]
    pub(super) encrypt: Option<bool>,
    /// Whether to store the node's data on the only blank disk. This is only read from an answers
    /// file.
    #[serde(skip_serializing)]
    pub(super) data_disk: bool,
}

/// The network configuration of the machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct NetworkSettings {
    /// The name or MAC address of the interface. Empty means every Ethernet interface.
    pub(super) interface: String,
    /// The id of the tagged VLAN, or `None` for untagged traffic.
    pub(super) vlan: Option<u16>,
    /// The addresses with prefix lengths, such as `192.0.2.10/24`. Empty means DHCP.
    pub(super) addresses: Vec<String>,
    /// The default gateway, or empty for none.
    pub(super) gateway: String,
    /// The DNS servers. If empty, those from DHCP are used.
    pub(super) dns: Vec<String>,
}

impl MachineSettings {
    /// Loads the current settings, or the defaults if the file is missing or damaged.
    pub(super) fn load() -> Self {
        let text =
            std::fs::read_to_string(Path::new(STATE_DIR).join(SETTINGS_FILE)).unwrap_or_default();
        toml::from_str(&text).unwrap_or_default()
    }

    pub(super) fn save(&self) -> Result<()> {
        write_file(
            &Path::new(STATE_DIR).join(SETTINGS_FILE),
            toml::to_string_pretty(self)?.as_bytes(),
            false,
        )
    }

    /// Returns the first invalid field and a description of the expected value.
    pub(super) fn problem(&self) -> Option<(&'static str, &'static str)> {
        let network = &self.network;
        let word =
            |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "._-/+".contains(c));
        let rows: [(bool, &str, &str); 8] = [
            (
                ports::can_be_applied(&self.ports),
                "ports",
                "a service and port, such as pop3=off or smtp=2525, with each port used once",
            ),
            (
                word(&self.keyboard) && !self.keyboard.contains('/'),
                "keyboard",
                "a layout such as us or de-latin1",
            ),
            (
                word(&self.time_zone)
                    && !self.time_zone.contains("..")
                    && !self.time_zone.starts_with('/'),
                "time_zone",
                "a time zone such as Europe/Berlin",
            ),
            (
                self.time_servers.iter().all(|server| word(server)),
                "time_servers",
                "host names or IP addresses",
            ),
            (
                is_interface(&network.interface),
                "network.interface",
                "a name such as enp1s0 or a MAC address",
            ),
            (
                network.vlan.is_none_or(|vlan| (1..=MAX_VLAN).contains(&vlan)),
                "network.vlan",
                "a number from 1 to 4094",
            ),
            (
                network.addresses.iter().all(|one| is_cidr(one)),
                "network.addresses",
                "an address with a prefix, such as 192.0.2.10/24",
            ),
            (
                network.gateway.is_empty() || is_address(&network.gateway),
                "network.gateway",
                "an IP address",
            ),
        ];
        let wrong = rows.into_iter().find(|row| !row.0).map(|row| (row.1, row.2));
        let dns = network.dns.iter().all(|one| is_address(one));
        wrong.or_else(|| (!dns).then_some(("network.dns", "addresses")))
    }

    /// Removes the `machine` table from an answers file and validates it.
    pub(super) fn extract(table: &mut toml::Table) -> Result<Option<Self>> {
        let Some(value) = table.remove("machine") else { return Ok(None) };
        let machine: Self = value.try_into().map_err(|error: toml::de::Error| {
            anyhow::anyhow!("[machine]: {}", super::provision::redact_values(error.message()))
        })?;
        match machine.problem() {
            Some((field, expected)) => anyhow::bail!("machine.{field}: expected {expected}"),
            None => Ok(Some(machine)),
        }
    }
}

pub(super) fn is_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}

/// Returns whether the text is an IP address with a prefix length.
pub(super) fn is_cidr(text: &str) -> bool {
    let Some((address, prefix)) = text.split_once('/') else { return false };
    let max_prefix = if address.contains(':') { 128 } else { 32 };
    is_address(address)
        && prefix.parse::<u8>().is_ok_and(|length| (1..=max_prefix).contains(&length))
}

fn is_interface(text: &str) -> bool {
    text.len() < 32 && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_setting_is_reported_by_field() {
        let cases = [
            ("", None),
            ("keyboard = 'de-latin1'\ntime_zone = 'Europe/Berlin'", None),
            (
                "network.addresses = ['192.0.2.10/24', 'fd00::2/64']\nnetwork.gateway = '192.0.2.1'",
                None,
            ),
            ("network.addresses = ['192.0.2.10']", Some("network.addresses")),
            ("network.addresses = ['192.0.2.10/33']", Some("network.addresses")),
            ("network.gateway = 'router'", Some("network.gateway")),
            ("network.vlan = 4095", Some("network.vlan")),
            ("network.interface = 'eth0\\n[Network]'", Some("network.interface")),
            ("network.dns = ['x']", Some("network.dns")),
            ("ports = ['pop3=off', 'smtp=2525']", None),
            ("ports = ['smtp=25', 'imap=25']", Some("ports")),
            ("time_zone = '../../etc/shadow'", Some("time_zone")),
            ("time_zone = '/etc/shadow'", Some("time_zone")),
            ("keyboard = 'us; reboot'", Some("keyboard")),
            ("time_servers = ['a\\nb']", Some("time_servers")),
        ];
        for (text, expected) in cases {
            let text = text.replace("'", "\"");
            let machine: MachineSettings = toml::from_str(&text).unwrap();
            assert_eq!(machine.problem().map(|problem| problem.0), expected, "{text}");
        }
    }

    #[test]
    fn machine_table_is_extracted_and_other_answers_remain() {
        let mut table: toml::Table =
            toml::from_str("host = 'a.b'\n[machine.network]\nvlan = 7").unwrap();
        let machine = MachineSettings::extract(&mut table).unwrap().unwrap();
        assert_eq!(machine.network.vlan, Some(7));
        assert_eq!(table.keys().collect::<Vec<_>>(), ["host"]);
        let mut wrong: toml::Table = toml::from_str("[machine]\nkeybord = 'us'").unwrap();
        assert!(
            format!("{:#}", MachineSettings::extract(&mut wrong).unwrap_err()).contains("keybord")
        );
    }
}
