//! `posthouse contact`: external contacts, which appear in the address book but have no mailbox.

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;

use super::{
    CliSession,
    accounts::{ListArguments, SetArguments},
    output::Column,
};

const CONTACTS: &[Column] = &[
    ("NAME", "name"),
    ("DISPLAY NAME", "display_name"),
    ("MAIL", "mail"),
    ("PHONE", "person.phone"),
    ("COMPANY", "person.company"),
];

#[derive(Debug, Subcommand)]
pub enum ContactCommand {
    /// List contacts.
    List(ListArguments),
    /// Show the details of a contact.
    Show {
        /// Name or address of the contact.
        name: String,
    },
    /// Add a contact. Use `set` to change its other address book fields.
    #[command(after_help = "\
Example:
  posthouse contact add printers service@printers.example --display-name 'Printer service'
  posthouse contact set printers person.phone=+49-30-1234")]
    Add {
        /// Short name, unique in the domain.
        name: String,
        /// Email address of the contact.
        address: String,
        /// Display name.
        #[arg(long, default_value = "")]
        display_name: String,
    },
    /// Change fields of a contact: `person.phone=+49-30-1234 published=false`.
    Set(SetArguments),
    /// Remove a contact.
    Remove {
        /// Name or address of the contact.
        name: String,
    },
}

pub(super) async fn contact(session: &CliSession, command: ContactCommand) -> Result<()> {
    match command {
        ContactCommand::List(list) => session.list("contacts", &list, CONTACTS).await,
        ContactCommand::Show { name } => {
            session.print_object(&session.find("contacts", &name).await?)
        }
        ContactCommand::Add { name, address, display_name } => {
            let body =
                json!({ "name": name, "addresses": [address], "display_name": display_name });
            let created = session.post("contacts", &body).await?;
            session.print_success(&format!("The contact {name} was added."), &created)
        }
        ContactCommand::Set(change) => session.set("contacts", &change).await,
        ContactCommand::Remove { name } => session.remove("contacts", &name, "").await,
    }
}
