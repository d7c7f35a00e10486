//! The console menu.

use std::{fs, path::Path};

use anyhow::{Context, Result, bail};
use posthouse_logging::{Redactor, shareable_output};

use super::{encrypt, install, repair, setup, terminal, view::NodePhase};
use crate::{
    NODE_UNIT, SERVER_BINARY, STATE_DIR, data_disk, encryption, installer, node_config, system,
    system::VolumeScanner, update,
};

/// The label of the volume from which updates are read and to which support bundles are written.
const VOLUME_LABEL: &str = "POSTHOUSE";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MenuEntry {
    Install,
    SetUp,
    Status,
    Invite,
    RecoverCluster,
    Rejoin,
    Password,
    AdminNetworks,
    Encryption,
    DataDisk,
    Network,
    Ports,
    KeyboardAndTime,
    Update,
    Rollback,
    Support,
    Reset,
    Restart,
    PowerOff,
}

/// Returns the menu entries of a phase in display order.
pub(super) fn entries(phase: NodePhase) -> &'static [MenuEntry] {
    use MenuEntry::*;
    match phase {
        NodePhase::Installer => &[Install, Support, Restart, PowerOff],
        NodePhase::AwaitingSetup => &[
            SetUp,
            Install,
            Encryption,
            DataDisk,
            Network,
            KeyboardAndTime,
            Update,
            Rollback,
            Support,
            Restart,
            PowerOff,
        ],
        NodePhase::Configured => &[
            Status,
            Invite,
            RecoverCluster,
            Rejoin,
            Password,
            AdminNetworks,
            Encryption,
            DataDisk,
            Network,
            Ports,
            KeyboardAndTime,
            Update,
            Rollback,
            Support,
            Reset,
            Restart,
            PowerOff,
        ],
        // Offer the set-up and the reset while starting, because a node whose answers file names an
        // unreachable cluster would otherwise be stuck in this phase.
        NodePhase::Starting => {
            &[SetUp, Network, Update, Rollback, Support, Reset, Restart, PowerOff]
        }
        NodePhase::NoData => &[Rollback, Support, Reset, Restart, PowerOff],
        NodePhase::MovingData => &[Support, Restart, PowerOff],
    }
}

/// Returns the entries that are currently usable. Installation needs another disk, and encryption
/// can be enabled only before set-up.
pub(super) fn available_entries(phase: NodePhase) -> Vec<MenuEntry> {
    let mut all = entries(phase).to_vec();
    if phase != NodePhase::Installer && installer::disks().is_empty() {
        all.retain(|entry| *entry != MenuEntry::Install);
    }
    if phase == NodePhase::Configured && encryption::device().is_none() {
        all.retain(|entry| *entry != MenuEntry::Encryption);
    }
    all
}

/// Formats the entries in two columns. A BIOS screen has 25 lines, and the status above the menu
/// needs most of them.
pub(super) fn rows(entries: &[MenuEntry]) -> Vec<String> {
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

impl MenuEntry {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Install => "Install on a disk",
            Self::SetUp => "Set up this node",
            Self::Status => "Status",
            Self::Invite => "Invite another node",
            Self::RecoverCluster => "Recover from lost nodes",
            Self::Rejoin => "Rejoin with an invite code",
            Self::Password => "Reset a user's password",
            Self::AdminNetworks => "Reset the admin networks",
            Self::Encryption => "Disk encryption",
            Self::DataDisk => "Data disk",
            Self::Network => "Network",
            Self::Ports => "Service ports",
            Self::KeyboardAndTime => "Keyboard and time",
            Self::Update => "Update",
            Self::Rollback => "Roll back to the other release",
            Self::Support => "Support bundle",
            Self::Reset => "Factory reset",
            Self::Restart => "Restart",
            Self::PowerOff => "Power off",
        }
    }

    pub(super) fn run(self, data: &Path) -> Result<()> {
        match self {
            Self::Install => install::to_disk(),
            Self::SetUp => setup::run_setup(data),
            Self::Status => show_status(data),
            Self::Invite => repair::run_command(data, &["cluster", "invite"]).map(drop),
            Self::RecoverCluster => repair::recover_cluster(data),
            Self::Rejoin => repair::rejoin(data),
            Self::Password => repair::reset_password(data),
            Self::AdminNetworks => repair::reset_admin_networks(data),
            Self::Encryption => encrypt::configure(data),
            Self::DataDisk => super::data_disk::configure(data),
            Self::Network => setup::configure_network(data),
            Self::Ports => configure_ports(data),
            Self::KeyboardAndTime => setup::configure_keyboard_and_time(data),
            Self::Update => install_update(data),
            Self::Rollback => roll_back(data),
            Self::Support => write_support_bundle(data),
            Self::Reset => factory_reset(data),
            Self::Restart => confirm_shutdown("reboot", "Restart now?"),
            Self::PowerOff => confirm_shutdown("poweroff", "Power off now?"),
        }
    }
}

fn show_status(data: &Path) -> Result<()> {
    repair::run_command(data, &["status"])?;
    println!();
    repair::run_command(data, &["cluster", "status"])?;
    println!();
    for line in update::status_lines() {
        println!("{line}");
    }
    let mut usage = vec!["-h", "--output=size,used,avail,pcent,target", "/var"];
    if data_disk::name().is_some() {
        usage.push(system::utf8(data)?);
    }
    println!("\n{}", system::output("df", &usage)?.trim_end());
    println!("\n{}", system::output("ip", &["-brief", "address"])?.trim_end());
    println!("\nThe current time is {}", system::output("date", &[])?.trim());
    Ok(())
}

/// Changes service ports or disables services. The firewall is updated when the node starts.
fn configure_ports(data: &Path) -> Result<()> {
    repair::run_command(data, &["ports"])?;
    let question = "\nChanges, such as pop3=off smtp=2525 imap=usual (empty: back)";
    let changes = terminal::ask(question, "", |_| None)?;
    let changes: Vec<&str> = changes.split([' ', ',']).filter(|one| !one.is_empty()).collect();
    println!();
    if changes.is_empty() || !repair::run_command(data, &[&["ports"], &changes[..]].concat())? {
        return Ok(());
    }
    println!("\nStarting the node.");
    system::run("systemctl", &["restart", NODE_UNIT])
}

fn install_update(data: &Path) -> Result<()> {
    for line in update::status_lines() {
        println!("{line}");
    }
    let volume = VolumeScanner::default().find(&[VOLUME_LABEL]);
    let mut found: Vec<String> = Vec::new();
    if let Some(volume) = &volume {
        let entries = fs::read_dir(volume.folder())?.flatten().map(|entry| entry.path());
        let updates = entries.filter(|path| path.to_string_lossy().ends_with(update::FILE_SUFFIX));
        found.extend(updates.map(|path| path.to_string_lossy().into_owned()));
        found.sort();
    }
    println!(
        "\nUpdates on the volume {VOLUME_LABEL}:{}",
        if found.is_empty() { " none" } else { "" }
    );
    for (position, path) in found.iter().enumerate() {
        println!("  {}  {}", position + 1, path.rsplit('/').next().unwrap_or_default());
    }
    let choice = terminal::ask("\nNumber, or URL (empty: back)", "", |_| None)?;
    if choice.is_empty() {
        return Ok(());
    }
    let listed = choice.parse::<usize>().ok().and_then(|n| n.checked_sub(1));
    let source = match listed {
        Some(position) => found.get(position).context("that number is not in the list")?,
        None if choice.contains("://") => &choice,
        None => bail!("enter a number from the list or a URL"),
    };
    let done = repair::run_command(data, &["update", "install", source])?;
    drop(volume);
    if done { confirm_shutdown("reboot", "Restart now?") } else { Ok(()) }
}

fn roll_back(data: &Path) -> Result<()> {
    for line in update::status_lines() {
        println!("{line}");
    }
    if !terminal::confirm("\nRoll back to the other release and restart", false)? {
        return Ok(());
    }
    println!("Restarting into {}.", update::revert(data)?);
    system::shut_down("reboot")
}

fn factory_reset(data: &Path) -> Result<()> {
    let host = node_config(data).unwrap_or_default().host;
    let phrase = format!("delete {}", if host.is_empty() { "everything" } else { &host });
    println!("All mail, settings and accounts on this node will be permanently deleted.");
    if data_disk::is_in_use() {
        println!("The data disk is erased too, if it is connected.");
    }
    println!("Other nodes keep their data. Remove this node from the cluster on one of them.\n");
    if terminal::ask(&format!("Type \"{phrase}\" to continue"), "", |_| None)? != phrase {
        println!("\nNothing was changed.");
        return Ok(());
    }
    let _lock = crate::lock_data_directory()?;
    // A failed data disk must not prevent the reset.
    if let Err(error) = data_disk::erase(data) {
        println!("\nThe data disk cannot be erased and may still hold mail: {error:#}");
        terminal::ask("Press Enter to continue", "", |_| None)?;
    }
    system::recreate_data_partition("plain")?;
    println!("\nRestarting now to erase this node.");
    Ok(())
}

fn confirm_shutdown(verb: &str, question: &str) -> Result<()> {
    if terminal::confirm(question, true)? { system::shut_down(verb) } else { Ok(()) }
}

/// Writes logs and status information, without mail or secrets, to a removable volume.
fn write_support_bundle(data: &Path) -> Result<()> {
    let volume = VolumeScanner::default().find(&[VOLUME_LABEL]);
    let volume = volume.with_context(|| {
        format!("connect a USB stick with a FAT file system that is labelled {VOLUME_LABEL}")
    })?;
    volume.make_writable()?;
    let folder = Path::new(STATE_DIR).join("support");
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
        ("status.json", SERVER_BINARY, &["status", "--json", "--data", data_folder]),
        ("cluster.json", SERVER_BINARY, &["cluster", "status", "--json", "--data", data_folder]),
        ("update.txt", SERVER_BINARY, &["update", "status"]),
    ];
    for (name, tool, arguments) in parts {
        let text = system::output(tool, arguments).unwrap_or_else(|error| format!("{error:#}\n"));
        fs::write(folder.join(name), shareable(&text))?;
    }
    let now = system::output("date", &["+%Y%m%d-%H%M%S"])?;
    let file = volume.folder().join(format!("posthouse-support-{}.tar.gz", now.trim()));
    let (target, from) =
        (file.to_string_lossy().into_owned(), folder.to_string_lossy().into_owned());
    system::run("tar", &["-czf", &target, "-C", &from, "."])?;
    let _ = fs::remove_dir_all(&folder);
    nix::unistd::sync();
    println!(
        "Written to the volume {VOLUME_LABEL}: {}",
        file.file_name().unwrap_or_default().to_string_lossy()
    );
    Ok(())
}

/// Reduces the node's lines in the journal to their permitted part, and removes secrets from all.
fn shareable(text: &str) -> String {
    let reduced = text.lines().map(|line| match line.split_once("]: ") {
        Some((head, output)) if head.contains(" posthouse[") => {
            format!("{head}]: {}\n", shareable_output(output))
        }
        _ => format!("{line}\n"),
    });
    Redactor::default().redact(&reduced.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn support_bundle_has_neither_users_texts_nor_credentials() {
        let journal = "08:00 mail posthouse[7]: no folder \"Merger\"\n\
                       08:01 mail systemd[1]: Started \"x\" at https://me:pw@a.test/\n";
        let expected = "08:00 mail posthouse[7]: no folder ?\n\
                        08:01 mail systemd[1]: Started \"x\" at https://[redacted]@a.test/\n";
        assert_eq!(shareable(journal), expected);
    }

    #[test]
    fn menu_lists_each_entry_once_and_fits_below_setup_details() {
        let all = entries(NodePhase::AwaitingSetup);
        let rows = rows(all);
        assert!(rows.len() <= 6 && rows.iter().all(|row| row.len() < 80), "{rows:?}");
        let text = rows.join("\n");
        for (position, entry) in all.iter().enumerate() {
            let shown = format!("  {}  {}", position + 1, entry.title());
            assert_eq!(text.matches(&shown).count(), 1, "{shown} in {text}");
        }
    }

    #[test]
    fn menu_numbers_and_titles_are_aligned() {
        let all = entries(NodePhase::Configured);
        assert!(all.len() > 9, "a number of two digits is what this is about");
        let rows = rows(all);
        for column in [&all[..rows.len()], &all[rows.len()..]] {
            let offsets = rows.iter().zip(column).map(|(row, entry)| row.find(entry.title()));
            let offsets: Vec<_> = offsets.collect();
            assert!(
                offsets.iter().all(|offset| offset.is_some() && *offset == offsets[0]),
                "{rows:#?}"
            );
        }
    }

    #[test]
    fn install_is_offered_only_before_setup() {
        for phase in [
            NodePhase::NoData,
            NodePhase::Starting,
            NodePhase::AwaitingSetup,
            NodePhase::Configured,
            NodePhase::Installer,
        ] {
            let copied = matches!(phase, NodePhase::AwaitingSetup | NodePhase::Installer);
            assert_eq!(entries(phase).contains(&MenuEntry::Install), copied, "{phase:?}");
        }
        assert!(
            !entries(NodePhase::Installer).contains(&MenuEntry::SetUp),
            "there is nowhere to keep it"
        );
    }

    #[test]
    fn setup_is_offered_only_once_and_every_phase_offers_recovery() {
        for phase in [
            NodePhase::NoData,
            NodePhase::Starting,
            NodePhase::AwaitingSetup,
            NodePhase::Configured,
        ] {
            let all = entries(phase);
            let unset = matches!(phase, NodePhase::Starting | NodePhase::AwaitingSetup);
            assert_eq!(all.contains(&MenuEntry::SetUp), unset, "{phase:?}");
            for entry in
                [MenuEntry::Rollback, MenuEntry::Support, MenuEntry::Restart, MenuEntry::PowerOff]
            {
                assert!(all.contains(&entry), "{entry:?} in {phase:?}");
            }
        }
    }
}
