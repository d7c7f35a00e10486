//! The console dialogue that moves the node's data to a second disk.

use std::path::Path;

use anyhow::Result;

use super::install;
use crate::data_disk::{self, Overwrite};

const INTRODUCTION: &str = "\
All mail and settings of this node can be moved to a second disk. The node is
stopped while its data is copied and verified. If the move fails or is
interrupted, the data remains on the system disk.
";

pub(super) fn configure(data: &Path) -> Result<()> {
    if let Some(name) = data_disk::name() {
        println!("The data of this node is on {name}. For more space, enlarge it and restart.");
        return Ok(());
    }
    println!("{INTRODUCTION}");
    if let Some(problem) = data_disk::status(data).problem {
        println!("Note: {problem}\n");
    }
    let Some(disk) = install::choose_disk_to_erase("system disk")? else { return Ok(()) };
    data_disk::start_move(data, &disk.name, Overwrite::Confirmed)?;
    println!("The move has started. The main screen shows its progress.");
    Ok(())
}
