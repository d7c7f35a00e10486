//! `posthouse contact`: external contacts, which appear in the address book but have no mailbox.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{AccountInput, ContactInput, ContactPage, ContactView, PersonView};
use serde_json::json;

use super::{
    CliSession,
    accounts::{ListArguments, SetArguments},
    output::TableColumn,
};

const CONTACTS: &[TableColumn<ContactView>] = &[
    ("NAME", |contact| json!(contact.account.name)),
    ("DISPLAY NAME", |contact| json!(contact.account.display_name)),
    ("MAIL", |contact| json!(contact.account.mail)),
    ("PHONE", |contact| json!(contact.person.phone)),
    ("COMPANY", |contact| json!(contact.person.company)),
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
        /// Short name, optionally followed by `@` and the domain.
        name: String,
        /// Email address of the contact.
        address: String,
        /// Display name.
        #[arg(long, default_value = "")]
        display_name: String,
        /// Domain of the contact. Defaults to the primary domain.
        #[arg(long)]
        domain: Option<String>,
        /// Take the address from the account that has it.
        #[arg(long)]
        take_over: bool,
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
        ContactCommand::List(list) => {
            let page = session.get_as::<ContactPage>(&list.list_path("contacts")).await?;
            session.print_rows(&page.json, &page.items, Some(page.total), CONTACTS)
        }
        ContactCommand::Show { name } => {
            session.print_object(&session.find("contacts", &name).await?)
        }
        ContactCommand::Add { name, address, display_name, domain, take_over } => {
            let named = session.new_account(&name, domain.as_deref()).await?;
            let account =
                AccountInput { addresses: vec![address], display_name, take_over, ..named };
            let body = ContactInput { account, person: PersonView::default() };
            let created = session.post("contacts", &body).await?;
            session.print_success(&format!("The contact {name} was added."), &created)
        }
        ContactCommand::Set(change) => session.set("contacts", &change).await,
        ContactCommand::Remove { name } => session.remove("contacts", &name).await,
    }
}
