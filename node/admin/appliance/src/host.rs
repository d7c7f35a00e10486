//! Applies the machine settings. The configuration files of system services are regenerated at
//! every boot, so that nothing from an older release remains.

use std::{fs, path::Path};

use anyhow::{Context, Result};

use super::{
    machine::{MachineSettings, NetworkSettings},
    system,
};

/// The runtime configuration directory of systemd-networkd, which is cleared on reboot.
const NETWORKD_DIR: &str = "/run/systemd/network";
const TIMESYNCD_DIR: &str = "/run/systemd/timesyncd.conf.d";
const ZONEINFO_DIR: &str = "/usr/share/zoneinfo";
const KEYMAPS_DIR: &str = "/usr/share/keymaps/i386";

/// Renders and applies all settings.
pub(super) fn apply(machine: &MachineSettings, data: &Path) -> Result<()> {
    replace_files(Path::new(NETWORKD_DIR), &networkd_files(&machine.network))?;
    replace_files(
        Path::new(TIMESYNCD_DIR),
        &[("posthouse.conf".to_owned(), timesyncd_config(&machine.time_servers))],
    )?;
    set_time_zone(&machine.time_zone)?;
    set_host_name(data)?;
    load_keymap(&machine.keyboard);
    Ok(())
}

/// Saves and applies the settings while the system services are running.
pub(super) fn reconfigure(machine: &MachineSettings, data: &Path) -> Result<()> {
    machine.save()?;
    apply(machine, data)?;
    remove_stale_vlans(machine.network.vlan);
    system::run("networkctl", &["reload"])?;
    for (interface, _) in system::interfaces() {
        let _ = system::run("networkctl", &["reconfigure", &interface]);
    }
    system::run("systemctl", &["try-restart", "systemd-timesyncd"])
}

/// Removes the interfaces of VLANs that are not configured any more, which would otherwise keep
/// their addresses until the next boot.
fn remove_stale_vlans(current: Option<u16>) {
    let entries = fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    for name in entries.filter_map(|entry| entry.file_name().into_string().ok()) {
        let vlan = name.strip_prefix("vlan").and_then(|id| id.parse().ok());
        if vlan.is_some() && vlan != current {
            let _ = system::run("ip", &["link", "delete", &name]);
        }
    }
}

fn replace_files(folder: &Path, files: &[(String, String)]) -> Result<()> {
    let _ = fs::remove_dir_all(folder);
    fs::create_dir_all(folder)
        .with_context(|| format!("{} cannot be created", folder.display()))?;
    for (name, content) in files {
        fs::write(folder.join(name), content)?;
    }
    Ok(())
}

/// Returns the names and contents of the files for systemd-networkd.
fn networkd_files(network: &NetworkSettings) -> Vec<(String, String)> {
    // Match on `Type=ether` as well as the MAC address, because a VLAN interface shares the MAC
    // address of its parent.
    let chosen = match network.interface.as_str() {
        "" => "Type=ether".to_owned(),
        address if address.contains(':') => format!("Type=ether\nMACAddress={address}"),
        name => format!("Name={name}"),
    };
    let addressing = addressing(network);
    let Some(vlan) = network.vlan else {
        let file = format!("[Match]\n{chosen}\n\n{addressing}");
        return vec![("10-posthouse.network".to_owned(), file)];
    };
    vec![
        (
            "10-posthouse.network".to_owned(),
            format!("[Match]\n{chosen}\n\n[Network]\nVLAN=vlan{vlan}\nLinkLocalAddressing=no\n"),
        ),
        (
            "20-posthouse.netdev".to_owned(),
            format!("[NetDev]\nName=vlan{vlan}\nKind=vlan\n\n[VLAN]\nId={vlan}\n"),
        ),
        ("20-posthouse.network".to_owned(), format!("[Match]\nName=vlan{vlan}\n\n{addressing}")),
    ]
}

fn addressing(network: &NetworkSettings) -> String {
    let mut text = "[Network]\nIPv6AcceptRA=yes\n".to_owned();
    if network.addresses.is_empty() {
        text += "DHCP=yes\n";
    }
    let lines = network.addresses.iter().map(|address| format!("Address={address}\n"));
    text.extend(lines);
    if !network.gateway.is_empty() {
        text += &format!("Gateway={}\n", network.gateway);
    }
    text.extend(network.dns.iter().map(|server| format!("DNS={server}\n")));
    // Identifying the client by MAC address gives the machine the same lease under every release.
    text + "\n[DHCPv4]\nClientIdentifier=mac\n"
}

fn timesyncd_config(servers: &[String]) -> String {
    let servers = servers.join(" ");
    // A Windows domain controller that runs on its own clock announces a dispersion of 10 seconds,
    // which exceeds the default limit of 5.
    format!("[Time]\nNTP={servers}\nRootDistanceMaxSec=30\n")
}

fn set_time_zone(name: &str) -> Result<()> {
    let zone = Path::new(ZONEINFO_DIR).join(if name.is_empty() { "Etc/UTC" } else { name });
    let link = Path::new("/etc/localtime");
    let _ = fs::remove_file(link);
    let target = if zone.is_file() { zone } else { Path::new(ZONEINFO_DIR).join("Etc/UTC") };
    std::os::unix::fs::symlink(target, link).context("the time zone cannot be set")
}

/// Sets the kernel's host name to that of the node.
fn set_host_name(data: &Path) -> Result<()> {
    let host = super::node_config(data).map(|config| config.host).unwrap_or_default();
    let host = if host.is_empty() { "posthouse" } else { &host };
    nix::unistd::sethostname(host).context("the host name cannot be set")
}

/// Returns whether a keymap file for the layout exists in one of the keyboard family directories.
pub(super) fn is_known_layout(layout: &str) -> bool {
    let named = MachineSettings { keyboard: layout.to_owned(), ..MachineSettings::default() };
    let mut kinds = fs::read_dir(KEYMAPS_DIR).into_iter().flatten().flatten();
    named.problem().is_none()
        && kinds.any(|kind| kind.path().join(format!("{layout}.kmap.gz")).is_file())
}

/// Loads a keyboard layout.
pub(super) fn load_keymap(layout: &str) {
    if !layout.is_empty()
        && let Err(error) = system::run("loadkeys", &["--quiet", "--", layout])
    {
        eprintln!("the keyboard layout {layout} cannot be used: {error:#}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_servers_may_have_the_dispersion_of_a_domain_controller() {
        let config = timesyncd_config(&["dc1.corp.local".to_owned()]);
        assert_eq!(config, "[Time]\nNTP=dc1.corp.local\nRootDistanceMaxSec=30\n");
    }

    #[test]
    fn networks_are_rendered_for_networkd() {
        let dhcp = networkd_files(&NetworkSettings::default());
        assert_eq!(dhcp.len(), 1);
        assert!(dhcp[0].1.contains("Type=ether") && dhcp[0].1.contains("DHCP=yes"), "{dhcp:?}");
        let fixed = NetworkSettings {
            interface: "52:54:00:12:34:56".into(),
            vlan: Some(12),
            addresses: vec!["192.0.2.10/24".into(), "fd00::2/64".into()],
            gateway: "192.0.2.1".into(),
            dns: vec!["192.0.2.53".into()],
        };
        let files = networkd_files(&fixed);
        let all: String = files.iter().map(|file| file.1.as_str()).collect();
        for line in [
            "MACAddress=52:54:00:12:34:56",
            "Type=ether",
            "VLAN=vlan12",
            "Id=12",
            "Address=192.0.2.10/24",
            "Address=fd00::2/64",
            "Gateway=192.0.2.1",
            "DNS=192.0.2.53",
        ] {
            assert!(all.lines().any(|found| found == line), "{line} in {all}");
        }
        assert!(!all.contains("DHCP=yes"), "{all}");
    }
}
