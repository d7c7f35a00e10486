//! `posthouse top-addresses`: shows the senders and recipients with the most messages.

use anyhow::Result;
use posthouse_api_types::{AddressTotal, TopAddresses};
use serde_json::json;

use crate::{CliSession, output::TableColumn, units::format_size};

const COLUMNS: &[TableColumn<(&str, AddressTotal)>] = &[
    ("ROLE", |(role, _)| json!(role)),
    ("ADDRESS", |(_, total)| json!(total.address)),
    ("MESSAGES", |(_, total)| json!(total.messages)),
    ("SIZE", |(_, total)| json!(format_size(total.bytes))),
];

pub(super) async fn top_addresses(session: &CliSession, days: u32) -> Result<()> {
    let top =
        session.get_as::<TopAddresses>(&format!("messages/top-addresses?days={days}")).await?;
    let senders = top.senders.iter().map(|total| ("sender", total.clone()));
    let recipients = top.recipients.iter().map(|total| ("recipient", total.clone()));
    session.print_rows(&top.json, &Vec::from_iter(senders.chain(recipients)), None, COLUMNS)?;
    for host in &top.silent {
        eprintln!("The messages of {host} are not included.");
    }
    Ok(())
}
