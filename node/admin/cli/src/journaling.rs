//! `posthouse journaling`: journal reports for an external archive.

use anyhow::Result;
use clap::Subcommand;
use posthouse_filter::{api::JournalingConfig, rules::MailScope};

use super::{CliSession, mail_flow::parse_scope};

const PATH: &str = "journaling";
const OFF: &str = "Journaling is off.";

#[derive(Debug, Subcommand)]
pub enum JournalingCommand {
    /// Show the journal address and the mail that is journaled.
    Show,
    /// Send journal reports to an address.
    #[command(
        after_help = "Example:\n  posthouse journaling set journal@archive.example --scope inbound,outbound"
    )]
    Set {
        /// The address of the external archive.
        address: String,
        /// The mail to journal, separated by commas.
        #[arg(long = "scope", value_name = "SCOPE", value_parser = parse_scope, value_delimiter = ',', default_value = "inbound,outbound,internal")]
        scopes: Vec<MailScope>,
    },
    /// Stop journaling. Reports that are queued are still sent.
    Off,
}

pub(super) async fn journaling(session: &CliSession, command: JournalingCommand) -> Result<()> {
    let (text, config) = match command {
        JournalingCommand::Show => {
            let config = session.get_as::<JournalingConfig>(PATH).await?;
            return match config.address.is_empty() {
                true => session.print_success(OFF, &config.json),
                false => session.print_object(&config.json),
            };
        }
        JournalingCommand::Set { address, scopes } => (
            format!("Journal reports are sent to {address}."),
            JournalingConfig { address, scopes },
        ),
        JournalingCommand::Off => {
            let config = JournalingConfig { address: String::new(), scopes: Vec::new() };
            (OFF.to_owned(), config)
        }
    };
    session.print_state(&text, &session.put(PATH, &config).await?)
}
