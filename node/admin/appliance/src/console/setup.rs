//! Sets up the node at the console: first the machine settings, then the same questions as
//! `posthouse setup`.

use std::{fs, path::Path};

use anyhow::{Result, bail, ensure};
use posthouse_datadir::{
    addresses, erase,
    notice::{ANSWERS_ERROR_FILE, ANSWERS_FILE},
};

use super::{encrypt, terminal};
use crate::{
    NODE_UNIT, SERVER_BINARY, host, lock_data_directory,
    machine::{self, MachineSettings, NetworkSettings},
    node_config, system,
};

/// Common keyboards and their layouts. They are selected by number, because only the digit keys are
/// reliable before a layout is loaded.
const KEYBOARDS: [(&str, &str); 16] = [
    ("English (US)", "us"),
    ("English (UK)", "uk"),
    ("German", "de-latin1"),
    ("Swiss German", "sg-latin1"),
    ("French", "fr-latin9"),
    ("Swiss French", "fr_CH-latin1"),
    ("Belgian", "be-latin1"),
    ("Dutch", "nl"),
    ("Spanish", "es"),
    ("Portuguese", "pt-latin1"),
    ("Italian", "it"),
    ("Polish", "pl"),
    ("Danish", "dk-latin1"),
    ("Norwegian", "no-latin1"),
    ("Swedish", "se-latin1"),
    ("Finnish", "fi-latin1"),
];

/// Restarts the node if an interrupted set-up left it stopped.
pub(super) fn restart_after_aborted_setup(data: &Path) {
    let set_up = node_config(data).is_ok_and(|config| !config.host.is_empty());
    if !set_up && lock_data_directory().is_ok() {
        let _ = system::run("systemctl", &["--no-block", "start", NODE_UNIT]);
    }
}

/// Configures the keyboard, network and time, and then sets up the node.
pub(super) fn run_setup(data: &Path) -> Result<()> {
    let _lock = lock_data_directory()?;
    println!("Press Enter to accept the value in brackets. Ctrl-C cancels the setup.\n");
    if crate::can_encrypt_disk() && encrypt::offer(data)? {
        return Ok(());
    }
    encrypt::ensure_recovery_key()?;
    let mut machine = MachineSettings::load();
    ask_keyboard(&mut machine)?;
    ask_network(&mut machine)?;
    ask_time(&mut machine)?;
    host::reconfigure(&machine, data)?;
    wait_for_address(&machine);
    println!();
    set_up_node(data)
}

fn set_up_node(data: &Path) -> Result<()> {
    // Stop the node, which serves the web set-up, because only one set-up method may be active. The
    // node is restarted if the console set-up is abandoned.
    system::run("systemctl", &["stop", NODE_UNIT])?;
    for name in [ANSWERS_FILE, ANSWERS_ERROR_FILE] {
        let _ = erase(&data.join(name));
    }
    let folder = system::utf8(data)?;
    let user = ["--reuid=posthouse", "--regid=posthouse", "--clear-groups"];
    let capabilities =
        ["--inh-caps=+net_bind_service", "--ambient-caps=+net_bind_service", "--no-new-privs"];
    let setup = [SERVER_BINARY, "setup", "--data", folder];
    let done = system::interactive("setpriv", &[&user[..], &capabilities, &setup].concat());
    println!("\nStarting the node.");
    system::run("systemctl", &["start", NODE_UNIT])?;
    ensure!(done?, "the node is not set up");
    // Apply the machine settings again, so that the machine takes the host name chosen during
    // set-up.
    host::apply(&MachineSettings::load(), data)
}

/// Prompts for the network settings and applies them.
pub(super) fn configure_network(data: &Path) -> Result<()> {
    let mut machine = MachineSettings::load();
    ask_network(&mut machine)?;
    host::reconfigure(&machine, data)?;
    wait_for_address(&machine);
    Ok(())
}

/// Prompts for the keyboard and time settings and applies them.
pub(super) fn configure_keyboard_and_time(data: &Path) -> Result<()> {
    let mut machine = MachineSettings::load();
    ask_keyboard(&mut machine)?;
    ask_time(&mut machine)?;
    host::reconfigure(&machine, data)?;
    println!("The current time is {}", system::output("date", &[])?.trim());
    Ok(())
}

fn ask_keyboard(machine: &mut MachineSettings) -> Result<()> {
    let current = if machine.keyboard.is_empty() { "us" } else { &machine.keyboard };
    for row in layout_rows() {
        println!("{row}");
    }
    let validate = |answer: &str| {
        (!host::is_known_layout(resolve_layout(answer)))
            .then_some("a number or the name of a layout")
    };
    let answer = terminal::ask("Keyboard (number, or another layout's name)", current, validate)?;
    machine.keyboard = resolve_layout(&answer).to_owned();
    // Load the layout immediately, because the following answers contain characters whose keys
    // depend on it.
    host::load_keymap(&machine.keyboard);
    Ok(())
}

/// Returns the layout for a menu number or a layout name.
fn resolve_layout(answer: &str) -> &str {
    let number = answer.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
    number.and_then(|position| KEYBOARDS.get(position)).map_or(answer, |known| known.1)
}

/// Formats the common layouts with their numbers in aligned columns.
fn layout_rows() -> Vec<String> {
    let cell =
        |(position, known): (usize, &(&str, _))| format!("  {:2}  {:13}", position + 1, known.0);
    let cells: Vec<String> = KEYBOARDS.iter().enumerate().map(cell).collect();
    cells.chunks(4).map(|row| row.concat().trim_end().to_owned()).collect()
}

fn ask_time(machine: &mut MachineSettings) -> Result<()> {
    let current = if machine.time_zone.is_empty() { "UTC" } else { &machine.time_zone };
    let validate = |answer: &str| {
        let probe = MachineSettings { time_zone: answer.to_owned(), ..MachineSettings::default() };
        let known = Path::new("/usr/share/zoneinfo").join(answer).is_file();
        (probe.problem().is_some() || !known).then_some("a time zone such as Europe/Berlin")
    };
    machine.time_zone = terminal::ask("Time zone", current, validate)?;
    let validate = |answer: &str| {
        let probe =
            MachineSettings { time_servers: split_list(answer), ..MachineSettings::default() };
        probe.problem().map(|problem| problem.1)
    };
    let current = machine.time_servers.join(", ");
    machine.time_servers =
        split_list(&ask_with_keyword("Time servers", "dhcp", &current, validate)?);
    Ok(())
}

fn ask_network(machine: &mut MachineSettings) -> Result<()> {
    let before = machine.network.clone();
    let mut network = NetworkSettings {
        interface: ask_interface(&before.interface)?,
        ..NetworkSettings::default()
    };
    let vlan = before.vlan.map(|id| id.to_string()).unwrap_or_default();
    let vlan = ask_with_keyword("VLAN", "none", &vlan, |answer| {
        let validate = answer.parse().is_ok_and(|id: u16| (1..=4094).contains(&id));
        (!validate).then_some("none, or a number from 1 to 4094")
    })?;
    network.vlan = vlan.parse().ok();
    let current = before.addresses.join(", ");
    let address =
        ask_with_keyword("Address with prefix (192.0.2.10/24)", "dhcp", &current, |answer| {
            (!split_list(answer).iter().all(|one| machine::is_cidr(one)))
                .then_some("dhcp, or an address with a prefix such as 192.0.2.10/24")
        })?;
    network.addresses = split_list(&address);
    if !network.addresses.is_empty() {
        let one = |answer: &str| (!machine::is_address(answer)).then_some("none, or an IP address");
        network.gateway = ask_with_keyword("Gateway", "none", &before.gateway, one)?;
        let all = |answer: &str| {
            (!split_list(answer).iter().all(|one| machine::is_address(one)))
                .then_some("none, or IP addresses")
        };
        network.dns =
            split_list(&ask_with_keyword("DNS servers", "none", &before.dns.join(", "), all)?);
    } else if before.addresses.is_empty() {
        // DNS servers from an answers file are kept, because the dialogue does not ask for them
        // with DHCP.
        network.dns = before.dns;
    }
    machine.network = network;
    match machine.problem() {
        Some((field, expected)) => bail!("{field}: expected {expected}"),
        None => Ok(()),
    }
}

/// Prompts for a value that may also be the keyword `word` (such as `none` or `dhcp`), which is the
/// default if nothing is set. Returns an empty string for the keyword.
fn ask_with_keyword(
    question: &str,
    word: &str,
    current: &str,
    validate: impl Fn(&str) -> Option<&'static str>,
) -> Result<String> {
    let current = if current.is_empty() { word } else { current };
    let validate = |answer: &str| if answer == word { None } else { validate(answer) };
    let answer = terminal::ask(&format!("{question}, or {word}"), current, validate)?;
    Ok(if answer == word { String::new() } else { answer })
}

/// Prompts for the interface if there are several. Returns its MAC address, because interface names
/// can change with the hardware.
fn ask_interface(current: &str) -> Result<String> {
    let all = system::interfaces();
    // An answers file may have specified either the name or the MAC address.
    let current = all.iter().position(|one| one.0 == current || one.1 == current);
    let hardware = |position: usize| all.get(position).map(|one| one.1.clone());
    if all.len() < 2 {
        return Ok(current.and_then(hardware).unwrap_or_default());
    }
    println!("  0  all interfaces");
    for (position, (name, address)) in all.iter().enumerate() {
        let carrier =
            fs::read_to_string(format!("/sys/class/net/{name}/carrier")).unwrap_or_default();
        let cable = if carrier.trim() == "1" { "connected" } else { "no cable" };
        println!("  {}  {name} {address} ({cable})", position + 1);
    }
    let validate = |answer: &str| {
        (!answer.parse::<usize>().is_ok_and(|number| number <= all.len()))
            .then_some("one of the listed numbers")
    };
    let current = current.map_or(0, |position| position + 1).to_string();
    let chosen: usize = terminal::ask("Interface", &current, validate)?.parse().unwrap_or(0);
    Ok(chosen.checked_sub(1).and_then(hardware).unwrap_or_default())
}

/// Waits for the network settings to take effect and prints the resulting addresses.
fn wait_for_address(machine: &MachineSettings) {
    const MAX_ATTEMPTS: u32 = 30;
    let wanted: Vec<_> = machine
        .network
        .addresses
        .iter()
        .filter_map(|one| one.split('/').next()?.parse().ok())
        .collect();
    for _ in 0..MAX_ATTEMPTS {
        let found = addresses();
        let is_configured = if wanted.is_empty() {
            !found.is_empty()
        } else {
            wanted.iter().all(|one| found.contains(one))
        };
        if is_configured {
            let found: Vec<_> = found.iter().map(ToString::to_string).collect();
            println!("IP addresses of this machine: {}", found.join(", "));
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(500));
    }
    println!("This machine has no IP address yet: check the cable and the network settings.");
}

/// Splits text at commas and spaces.
fn split_list(text: &str) -> Vec<String> {
    text.split([',', ' ']).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_keyboard_is_chosen_by_number_or_name() {
        for (answer, layout) in [
            ("1", "us"),
            ("3", "de-latin1"),
            ("16", "fi-latin1"),
            ("17", "17"),
            ("0", "0"),
            ("trq", "trq"),
        ] {
            assert_eq!(resolve_layout(answer), layout);
        }
        let rows = layout_rows();
        assert!(rows.len() == 4 && rows.iter().all(|row| row.len() < 80), "{rows:#?}");
        assert!(rows[0].starts_with("   1  English (US)"), "{rows:#?}");
    }
}
