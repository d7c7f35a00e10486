//! The console dialogue for installing to a disk: disk selection, a confirmation phrase and final
//! instructions.

use anyhow::{Result, ensure};

use super::terminal;
use crate::{installer, system};

const GIB: f64 = (1_u64 << 30) as f64;

/// Prompts for a disk and writes the release to it.
pub(super) fn to_disk() -> Result<()> {
    let Some(disk) = choose_disk_to_erase("installation medium")? else { return Ok(()) };
    installer::install(&disk, &mut |line| println!("{line}"))?;
    println!("\nPosthouse is installed. Remove the USB stick or CD now.");
    terminal::ask("Then press Enter to boot from the disk", "", |_| None)?;
    system::shut_down("reboot")
}

/// Prompts for an unused disk and for the confirmation that its contents may be destroyed.
/// `boot_disk` is what the user calls the disk from which the machine has booted.
pub(super) fn choose_disk_to_erase(boot_disk: &str) -> Result<Option<installer::Disk>> {
    let disks = installer::disks();
    ensure!(
        !disks.is_empty(),
        "no disk of 3 GiB or more was found besides the {boot_disk}: connect one, or check the \
         disk controller settings in the firmware"
    );
    for (position, disk) in disks.iter().enumerate() {
        println!("  {}  {}", position + 1, describe_disk(disk));
    }
    let chosen =
        |answer: &str| answer.parse::<usize>().ok()?.checked_sub(1).filter(|n| *n < disks.len());
    let validate = |answer: &str| {
        (!answer.is_empty() && chosen(answer).is_none()).then_some("one of the listed numbers")
    };
    let answer = terminal::ask("\nDisk number (empty: back)", "", validate)?;
    let Some(disk) = chosen(&answer).and_then(|position| disks.get(position)) else {
        return Ok(None);
    };
    println!("\nAll data on this disk will be lost:\n  {}\n", describe_disk(disk));
    let phrase = format!("erase {}", disk.name);
    if terminal::ask(&format!("Type \"{phrase}\" to continue"), "", |_| None)? != phrase {
        println!("\nNothing was changed.");
        return Ok(None);
    }
    println!();
    Ok(Some(disk.clone()))
}

/// Returns a line that distinguishes a disk from the others.
fn describe_disk(disk: &installer::Disk) -> String {
    let content = match disk.partitions {
        0 => "empty".to_owned(),
        1 => "1 partition".to_owned(),
        number => format!("{number} partitions"),
    };
    let model = if disk.model.is_empty() { "disk" } else { &disk.model };
    format!("{:8} {:8.1} GiB  {model}, {content}", disk.name, disk.size as f64 / GIB)
}
