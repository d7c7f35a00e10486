//! Sets up the node at the console: first the machine settings, then the same questions as
//! `posthouse setup`.

use std::{fs, path::Path};

use anyhow::{Context, Result, bail, ensure};
use nix::fcntl::Flock;
use posthouse_datadir::{
    addresses, erase,
    notice::{ANSWERS_FILE, ANSWERS_PROBLEM},
};

use super::{encrypt, terminal};
use crate::{
    NODE, PROGRAM, RUNTIME, host,
    machine::{self, Machine, Network},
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
/// The lock that prevents two consoles from running the set-up at the same time.
const LOCK: &str = "setup.lock";

fn lock() -> Result<Flock<fs::File>> {
    let held = "the node is being set up at another console";
    crate::lock(&Path::new(RUNTIME).join(LOCK), held)
}

/// Restarts the node if an interrupted set-up left it stopped.
pub(super) fn resume(data: &Path) {
    let set_up = node_config(data).is_ok_and(|config| !config.host.is_empty());
    if !set_up && lock().is_ok() {
        let _ = system::run("systemctl", &["--no-block", "start", NODE]);
    }
}

/// Configures the keyboard, network and time, and then sets up the node.
pub(super) fn everything(data: &Path) -> Result<()> {
    let _lock = lock()?;
    println!("Return takes what stands in brackets. Ctrl-C breaks off; then nothing is set up.\n");
    encrypt::recovery_key_if_missing()?;
    let mut machine = Machine::load();
    ask_keyboard(&mut machine)?;
    ask_network(&mut machine)?;
    ask_time(&mut machine)?;
    host::change(&machine, data)?;
    wait_for_address(&machine);
    println!();
    node(data)
}

fn node(data: &Path) -> Result<()> {
    // Only one set-up method may be active. The web set-up returns if the console set-up is
    // abandoned.
    system::run("systemctl", &["stop", NODE])?;
    for name in [ANSWERS_FILE, ANSWERS_PROBLEM] {
        let _ = erase(&data.join(name));
    }
    let folder = data.to_str().context("the data folder has a strange name")?;
    let user = ["--reuid=posthouse", "--regid=posthouse", "--clear-groups"];
    let rights =
        ["--inh-caps=+net_bind_service", "--ambient-caps=+net_bind_service", "--no-new-privs"];
    let setup = [PROGRAM, "setup", "--data", folder];
    let done = system::interactive("setpriv", &[&user[..], &rights, &setup].concat());
    println!("\nStarting the node.");
    system::run("systemctl", &["start", NODE])?;
    ensure!(done?, "the node is not set up");
    // The settings are applied again to set the host name.
    host::apply(&Machine::load(), data)
}

/// Prompts for the network settings and applies them.
pub(super) fn network(data: &Path) -> Result<()> {
    let mut machine = Machine::load();
    ask_network(&mut machine)?;
    host::change(&machine, data)?;
    wait_for_address(&machine);
    Ok(())
}

/// Prompts for the keyboard and time settings and applies them.
pub(super) fn keyboard_and_time(data: &Path) -> Result<()> {
    let mut machine = Machine::load();
    ask_keyboard(&mut machine)?;
    ask_time(&mut machine)?;
    host::change(&machine, data)?;
    println!("The clock shows {}", system::output("date", &[])?.trim());
    Ok(())
}

fn ask_keyboard(machine: &mut Machine) -> Result<()> {
    let present = if machine.keyboard.is_empty() { "us" } else { &machine.keyboard };
    for row in keyboards() {
        println!("{row}");
    }
    let good = |answer: &str| {
        (!host::is_keyboard(keyboard(answer))).then_some("a number, or the name of a layout,")
    };
    let answer = terminal::ask("Keyboard (number, or another layout's name)", present, good)?;
    machine.keyboard = keyboard(&answer).to_owned();
    // The layout is loaded immediately, because the next answers contain layout-dependent
    // characters.
    host::keyboard(&machine.keyboard);
    Ok(())
}

/// Returns the layout for a menu number or a layout name.
fn keyboard(answer: &str) -> &str {
    let number = answer.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
    number.and_then(|position| KEYBOARDS.get(position)).map_or(answer, |known| known.1)
}

/// Formats the common layouts with their numbers in aligned columns.
fn keyboards() -> Vec<String> {
    let cell =
        |(position, known): (usize, &(&str, _))| format!("  {:2}  {:13}", position + 1, known.0);
    let cells: Vec<String> = KEYBOARDS.iter().enumerate().map(cell).collect();
    cells.chunks(4).map(|row| row.concat().trim_end().to_owned()).collect()
}

fn ask_time(machine: &mut Machine) -> Result<()> {
    let present = if machine.time_zone.is_empty() { "UTC" } else { &machine.time_zone };
    let good = |answer: &str| {
        let probe = Machine { time_zone: answer.to_owned(), ..Machine::default() };
        let known = Path::new("/usr/share/zoneinfo").join(answer).is_file();
        (probe.problem().is_some() || !known).then_some("a time zone such as Europe/Berlin")
    };
    machine.time_zone = terminal::ask("Time zone", present, good)?;
    let good = |answer: &str| {
        let probe = Machine { time_servers: listed(answer), ..Machine::default() };
        probe.problem().map(|problem| problem.1)
    };
    let present = machine.time_servers.join(", ");
    machine.time_servers = listed(&or_word("Time servers", "dhcp", &present, good)?);
    Ok(())
}

fn ask_network(machine: &mut Machine) -> Result<()> {
    let before = machine.network.clone();
    let mut network =
        Network { interface: ask_interface(&before.interface)?, ..Network::default() };
    let vlan = before.vlan.map(|id| id.to_string()).unwrap_or_default();
    let vlan = or_word("VLAN", "none", &vlan, |answer| {
        let good = answer.parse().is_ok_and(|id: u16| (1..=4094).contains(&id));
        (!good).then_some("none, or a number from 1 to 4094,")
    })?;
    network.vlan = vlan.parse().ok();
    let present = before.addresses.join(", ");
    let address = or_word("Address with prefix (192.0.2.10/24)", "dhcp", &present, |answer| {
        (!listed(answer).iter().all(|one| machine::is_network(one)))
            .then_some("dhcp, or an address with a prefix such as 192.0.2.10/24,")
    })?;
    network.addresses = listed(&address);
    if !network.addresses.is_empty() {
        let one = |answer: &str| (!machine::is_address(answer)).then_some("none, or an address,");
        network.gateway = or_word("Gateway", "none", &before.gateway, one)?;
        let all = |answer: &str| {
            (!listed(answer).iter().all(|one| machine::is_address(one)))
                .then_some("none, or addresses")
        };
        network.dns = listed(&or_word("DNS servers", "none", &before.dns.join(", "), all)?);
    } else if before.addresses.is_empty() {
        // DNS servers from an answers file are kept, because the dialogue does not ask for them
        // with DHCP.
        network.dns = before.dns;
    }
    machine.network = network;
    match machine.problem() {
        Some((field, right)) => bail!("{field}: {right} is needed"),
        None => Ok(()),
    }
}

/// Prompts for a value that may also be the keyword `word` (such as `none` or `dhcp`), which is the
/// default if nothing is set. Returns an empty string for the keyword.
fn or_word(
    question: &str,
    word: &str,
    present: &str,
    good: impl Fn(&str) -> Option<&'static str>,
) -> Result<String> {
    let present = if present.is_empty() { word } else { present };
    let good = |answer: &str| if answer == word { None } else { good(answer) };
    let answer = terminal::ask(&format!("{question}, or {word}"), present, good)?;
    Ok(if answer == word { String::new() } else { answer })
}

/// Prompts for the interface if there are several. Returns its MAC address, because interface names
/// can change with the hardware.
fn ask_interface(present: &str) -> Result<String> {
    let all = system::interfaces();
    // An answers file may have specified either the name or the MAC address.
    let present = all.iter().position(|one| one.0 == present || one.1 == present);
    let hardware = |position: usize| all.get(position).map(|one| one.1.clone());
    if all.len() < 2 {
        return Ok(present.and_then(hardware).unwrap_or_default());
    }
    println!("  0  every interface");
    for (position, (name, address)) in all.iter().enumerate() {
        let carrier =
            fs::read_to_string(format!("/sys/class/net/{name}/carrier")).unwrap_or_default();
        let cable = if carrier.trim() == "1" { "connected" } else { "no cable" };
        println!("  {}  {name} {address} ({cable})", position + 1);
    }
    let good = |answer: &str| {
        (!answer.parse::<usize>().is_ok_and(|number| number <= all.len()))
            .then_some("one of the numbers")
    };
    let present = present.map_or(0, |position| position + 1).to_string();
    let chosen: usize = terminal::ask("Interface", &present, good)?.parse().unwrap_or(0);
    Ok(chosen.checked_sub(1).and_then(hardware).unwrap_or_default())
}

/// Waits for the network settings to take effect and prints the resulting addresses.
fn wait_for_address(machine: &Machine) {
    const TRIES: u32 = 30;
    let wanted: Vec<_> = machine
        .network
        .addresses
        .iter()
        .filter_map(|one| one.split('/').next()?.parse().ok())
        .collect();
    for _ in 0..TRIES {
        let found = addresses();
        let there = if wanted.is_empty() {
            !found.is_empty()
        } else {
            wanted.iter().all(|one| found.contains(one))
        };
        if there {
            let found: Vec<_> = found.iter().map(ToString::to_string).collect();
            println!("This machine has {}", found.join(", "));
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(500));
    }
    println!("This machine has no address yet: look at the cable, or answer again.");
}

/// Splits text at commas and spaces.
fn listed(text: &str) -> Vec<String> {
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
            assert_eq!(keyboard(answer), layout);
        }
        let rows = keyboards();
        assert!(rows.len() == 4 && rows.iter().all(|row| row.len() < 80), "{rows:#?}");
        assert!(rows[0].starts_with("   1  English (US)"), "{rows:#?}");
    }
}
