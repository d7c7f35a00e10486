//! The console menu.

use std::{fs, path::Path};

use anyhow::{Context, Result, bail};

use super::{encrypt, install, repair, setup, terminal, view::Phase};
use crate::{
    NODE, PROGRAM, STATE, encryption, installer, node_config, system, system::Search, update,
};

/// The label of the volume from which updates are read and to which support bundles are written.
const VOLUME: &str = "POSTHOUSE";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    Install,
    SetUp,
    Status,
    Invite,
    Lost,
    Again,
    Password,
    Encryption,
    Network,
    Ports,
    KeyboardAndTime,
    Update,
    Rescue,
    Support,
    Reset,
    Restart,
    PowerOff,
}

/// Returns the menu entries of a phase in display order.
pub(super) fn entries(phase: Phase) -> &'static [Entry] {
    use Entry::*;
    match phase {
        Phase::Medium => &[Install, Support, Restart, PowerOff],
        Phase::Unset => &[
            SetUp,
            Install,
            Encryption,
            Network,
            KeyboardAndTime,
            Update,
            Rescue,
            Support,
            Restart,
            PowerOff,
        ],
        Phase::SetUp => &[
            Status,
            Invite,
            Lost,
            Again,
            Password,
            Encryption,
            Network,
            Ports,
            KeyboardAndTime,
            Update,
            Rescue,
            Support,
            Reset,
            Restart,
            PowerOff,
        ],
        // The administrator needs a way out if the answers file waits for a cluster that never
        // responds.
        Phase::Starting => &[SetUp, Network, Update, Rescue, Support, Reset, Restart, PowerOff],
        Phase::NoData => &[Rescue, Support, Reset, Restart, PowerOff],
    }
}

/// Returns the entries that are currently usable. Installation needs another disk, and encryption
/// can be enabled only before set-up.
pub(super) fn offered(phase: Phase) -> Vec<Entry> {
    let mut all = entries(phase).to_vec();
    if phase != Phase::Medium && installer::disks().is_empty() {
        all.retain(|entry| *entry != Entry::Install);
    }
    if phase == Phase::SetUp && encryption::device().is_none() {
        all.retain(|entry| *entry != Entry::Encryption);
    }
    all
}

/// Formats the entries in two columns. A BIOS screen has 25 lines, and the status above the menu
/// needs most of them.
pub(super) fn rows(entries: &[Entry]) -> Vec<String> {
    const WIDTH: usize = 38;
    let height = entries.len().div_ceil(2);
    let cell = |position: usize| {
        let entry = entries.get(position)?;
        // The numbers in each column are right-aligned.
        let last = if position < height { height } else { entries.len() };
        let digits = last.to_string().len();
        Some(format!("  {:digits$}  {}", position + 1, entry.title()))
    };
    let row = |row: usize| {
        let [left, right] = [row, row + height].map(|position| cell(position).unwrap_or_default());
        format!("{left:WIDTH$}{right}").trim_end().to_owned()
    };
    (0..height).map(row).collect()
}

impl Entry {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Install => "Install on a disk",
            Self::SetUp => "Set up here",
            Self::Status => "Status",
            Self::Invite => "Invite another node",
            Self::Lost => "Go on without lost nodes",
            Self::Again => "Let this node in again by a code",
            Self::Password => "New password for a user",
            Self::Encryption => "Disk encryption",
            Self::Network => "Network",
            Self::Ports => "Ports of the services",
            Self::KeyboardAndTime => "Keyboard and time",
            Self::Update => "Update",
            Self::Rescue => "Go back to the other release",
            Self::Support => "Support bundle",
            Self::Reset => "Reset to factory state",
            Self::Restart => "Restart",
            Self::PowerOff => "Power off",
        }
    }

    pub(super) fn act(self, data: &Path) -> Result<()> {
        match self {
            Self::Install => install::to_disk(),
            Self::SetUp => setup::everything(data),
            Self::Status => status(data),
            Self::Invite => repair::command(data, &["cluster", "invite"]).map(drop),
            Self::Lost => repair::without_lost(data),
            Self::Again => repair::again(data),
            Self::Password => repair::password(data),
            Self::Encryption => encrypt::choose(data),
            Self::Network => setup::network(data),
            Self::Ports => ports(data),
            Self::KeyboardAndTime => setup::keyboard_and_time(data),
            Self::Update => install(data),
            Self::Rescue => rescue(data),
            Self::Support => support(data),
            Self::Reset => reset(data),
            Self::Restart => end("reboot", "Restart now?"),
            Self::PowerOff => end("poweroff", "Power off now?"),
        }
    }
}

fn status(data: &Path) -> Result<()> {
    repair::command(data, &["status"])?;
    println!();
    repair::command(data, &["cluster", "status"])?;
    println!();
    for line in update::describe() {
        println!("{line}");
    }
    println!(
        "\n{}",
        system::output("df", &["-h", "--output=size,used,avail,pcent,target", "/var"])?.trim_end()
    );
    println!("\n{}", system::output("ip", &["-brief", "address"])?.trim_end());
    println!("\nThe clock shows {}", system::output("date", &[])?.trim());
    Ok(())
}

/// Changes service ports or disables services. The firewall is updated when the node starts.
fn ports(data: &Path) -> Result<()> {
    repair::command(data, &["ports"])?;
    let question = "\nChanges, such as pop3=off smtp=2525 imap=usual (empty: back)";
    let changes = terminal::ask(question, "", |_| None)?;
    let changes: Vec<&str> = changes.split([' ', ',']).filter(|one| !one.is_empty()).collect();
    println!();
    if changes.is_empty() || !repair::command(data, &[&["ports"], &changes[..]].concat())? {
        return Ok(());
    }
    println!("\nStarting the node.");
    system::run("systemctl", &["restart", NODE])
}

fn install(data: &Path) -> Result<()> {
    for line in update::describe() {
        println!("{line}");
    }
    let volume = Search::default().find(&[VOLUME]);
    let mut found: Vec<String> = Vec::new();
    if let Some(volume) = &volume {
        let entries = fs::read_dir(volume.folder())?.flatten().map(|entry| entry.path());
        let updates = entries.filter(|path| path.to_string_lossy().ends_with(update::SUFFIX));
        found.extend(updates.map(|path| path.to_string_lossy().into_owned()));
        found.sort();
    }
    println!("\nOn the volume {VOLUME}:{}", if found.is_empty() { " nothing" } else { "" });
    for (position, path) in found.iter().enumerate() {
        println!("  {}  {}", position + 1, path.rsplit('/').next().unwrap_or_default());
    }
    let choice = terminal::ask("\nNumber, or URL (empty: back)", "", |_| None)?;
    if choice.is_empty() {
        return Ok(());
    }
    let listed = choice.parse::<usize>().ok().and_then(|n| n.checked_sub(1));
    let source = match listed {
        Some(position) => found.get(position).context("there is no such number")?,
        None if choice.contains("://") => &choice,
        None => bail!("a number from the list or a URL is needed"),
    };
    let done = repair::command(data, &["update", "install", source])?;
    drop(volume);
    if done { end("reboot", "Restart now?") } else { Ok(()) }
}

fn rescue(data: &Path) -> Result<()> {
    for line in update::describe() {
        println!("{line}");
    }
    if !terminal::yes("\nGo back to the other release and restart", false)? {
        return Ok(());
    }
    println!("{} is started now.", update::revert(data)?);
    system::end("reboot")
}

fn reset(data: &Path) -> Result<()> {
    let host = node_config(data).unwrap_or_default().host;
    let phrase = format!("delete {}", if host.is_empty() { "everything" } else { &host });
    println!(
        "All mail, settings and accounts on this node will be deleted, and cannot be brought back."
    );
    println!("Other nodes of the cluster keep what they have; remove this one there.\n");
    if terminal::ask(&format!("Type \"{phrase}\" to go on"), "", |_| None)? != phrase {
        println!("\nNothing was changed.");
        return Ok(());
    }
    system::renew_data("plain")?;
    println!("\nThe node is deleted at the next start, which is now.");
    Ok(())
}

fn end(verb: &str, question: &str) -> Result<()> {
    if terminal::yes(question, true)? { system::end(verb) } else { Ok(()) }
}

/// Writes logs and status information, without mail or secrets, to a removable volume.
fn support(data: &Path) -> Result<()> {
    let volume = Search::default().find(&[VOLUME]);
    let volume = volume.with_context(|| {
        format!("connect a USB stick with a FAT file system that is labelled {VOLUME}")
    })?;
    volume.make_writable()?;
    let folder = Path::new(STATE).join("support");
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder)?;
    let data_folder = data.to_str().unwrap_or_default();
    let parts: [(&str, &str, &[&str]); 9] = [
        ("journal.txt", "journalctl", &["--no-pager", "-n", "50000", "-o", "short-iso-precise"]),
        ("kernel.txt", "journalctl", &["--no-pager", "-k", "-b"]),
        ("units.txt", "systemctl", &["--no-pager", "--all", "list-units"]),
        ("network.txt", "ip", &["address"]),
        ("routes.txt", "ip", &["route"]),
        ("disk.txt", "df", &["-a"]),
        ("status.json", PROGRAM, &["status", "--json", "--data", data_folder]),
        ("cluster.json", PROGRAM, &["cluster", "status", "--json", "--data", data_folder]),
        ("update.txt", PROGRAM, &["update", "status"]),
    ];
    for (name, tool, arguments) in parts {
        let text = system::output(tool, arguments).unwrap_or_else(|error| format!("{error:#}\n"));
        fs::write(folder.join(name), text)?;
    }
    let now = system::output("date", &["+%Y%m%d-%H%M%S"])?;
    let file = volume.folder().join(format!("posthouse-support-{}.tar.gz", now.trim()));
    let (target, from) =
        (file.to_string_lossy().into_owned(), folder.to_string_lossy().into_owned());
    system::run("tar", &["-czf", &target, "-C", &from, "."])?;
    let _ = fs::remove_dir_all(&folder);
    nix::unistd::sync();
    println!(
        "Written to the volume {VOLUME}: {}",
        file.file_name().unwrap_or_default().to_string_lossy()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_menu_shows_every_choice_once_and_fits_below_what_a_browser_needs() {
        let all = entries(Phase::Unset);
        let rows = rows(all);
        assert!(rows.len() <= 5 && rows.iter().all(|row| row.len() < 80), "{rows:?}");
        let text = rows.join("\n");
        for (position, entry) in all.iter().enumerate() {
            let shown = format!("  {}  {}", position + 1, entry.title());
            assert_eq!(text.matches(&shown).count(), 1, "{shown} in {text}");
        }
    }

    #[test]
    fn numbers_and_titles_stand_below_each_other() {
        let all = entries(Phase::SetUp);
        assert!(all.len() > 9, "a number of two digits is what this is about");
        let rows = rows(all);
        for column in [&all[..rows.len()], &all[rows.len()..]] {
            let places = rows.iter().zip(column).map(|(row, entry)| row.find(entry.title()));
            let places: Vec<_> = places.collect();
            assert!(places.iter().all(|place| place.is_some() && *place == places[0]), "{rows:#?}");
        }
    }

    #[test]
    fn only_a_node_without_settings_is_copied_to_another_disk() {
        for phase in [Phase::NoData, Phase::Starting, Phase::Unset, Phase::SetUp, Phase::Medium] {
            let copied = matches!(phase, Phase::Unset | Phase::Medium);
            assert_eq!(entries(phase).contains(&Entry::Install), copied, "{phase:?}");
        }
        assert!(!entries(Phase::Medium).contains(&Entry::SetUp), "there is nowhere to keep it");
    }

    #[test]
    fn a_node_that_is_set_up_is_never_set_up_again_and_every_phase_has_a_way_out() {
        for phase in [Phase::NoData, Phase::Starting, Phase::Unset, Phase::SetUp] {
            let all = entries(phase);
            let unset = matches!(phase, Phase::Starting | Phase::Unset);
            assert_eq!(all.contains(&Entry::SetUp), unset, "{phase:?}");
            for entry in [Entry::Rescue, Entry::Support, Entry::Restart, Entry::PowerOff] {
                assert!(all.contains(&entry), "{entry:?} in {phase:?}");
            }
        }
    }
}
