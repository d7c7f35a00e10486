//! `posthouse resource`: rooms and equipment.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{AccountInput, ManagersInput, ResourceInput, ResourcePage, ResourceView};
use serde_json::json;

use super::{
    CliSession,
    accounts::{ListArguments, SetArguments},
    output::{TableColumn, sanitized},
    sites::describe_site,
};

const RESOURCES: &[TableColumn<ResourceView>] = &[
    ("RESOURCE", |resource| json!(resource.account.name)),
    ("DISPLAY NAME", |resource| json!(resource.account.display_name)),
    ("ADDRESS", |resource| json!(resource.account.mail)),
    ("LOCATION", |resource| json!(resource.place)),
    ("CAPACITY", |resource| json!(resource.capacity)),
    ("MANAGERS", |resource| json!(resource.manager_names)),
    ("SITE", |resource| json!(describe_site(&resource.site))),
    ("AVAILABLE", |resource| json!(!resource.unavailable)),
];

#[derive(Debug, Subcommand)]
pub enum ResourceCommand {
    /// List rooms and equipment.
    List(ListArguments),
    /// Show a resource.
    Show {
        /// Name of the resource.
        name: String,
    },
    /// Add a room or a piece of equipment. Resources from an external directory are added
    /// automatically.
    #[command(after_help = "\
Examples:
  posthouse resource add 'room 12' reception --address room12 --capacity 8 --place '2nd floor'
  posthouse resource add projector anna --equipment")]
    Add {
        /// Name of the resource, optionally followed by `@` and the domain.
        name: String,
        /// Users and groups who manage the resource and receive its mail.
        managers: Vec<String>,
        /// Local part of the resource's address. A resource without an address receives no mail.
        #[arg(long)]
        address: Option<String>,
        /// Display name.
        #[arg(long, default_value = "")]
        display_name: String,
        /// Domain of the resource. Defaults to the primary domain.
        #[arg(long)]
        domain: Option<String>,
        /// Create equipment instead of a room.
        #[arg(long, conflicts_with = "capacity")]
        equipment: bool,
        /// Seating capacity of the room.
        #[arg(long)]
        capacity: Option<u32>,
        /// Location of the resource.
        #[arg(long, default_value = "")]
        place: String,
        /// The site in which the calendar is created and belongs.
        #[arg(long)]
        site: Option<String>,
        /// Take the address from the account that has it.
        #[arg(long)]
        take_over: bool,
    },
    /// Change fields: `capacity=12 'place=3rd floor' room=true window_days=365 ask_managers=true`.
    ///
    /// With `max_conflicts=3`, the resource accepts a series that has up to three conflicts, and
    /// declines only those occurrences.
    Set(SetArguments),
    /// Remove a resource. A resource from an external directory is added again automatically.
    Remove {
        /// Name of the resource.
        name: String,
    },
    /// Show or replace the managers of a resource, who also receive its mail.
    #[command(after_help = "\
Example:
  posthouse resource managers 'room 12' anna reception")]
    Managers {
        /// Name of the resource.
        name: String,
        /// Users and groups.
        managers: Vec<String>,
        /// Remove all managers. The resource then accepts no mail.
        #[arg(long, conflicts_with = "managers")]
        none: bool,
    },
    /// Show or replace the users who may book a resource in addition to its managers.
    #[command(after_help = "Example:\n  posthouse resource bookers boardroom directors")]
    Bookers {
        /// Name of the resource.
        name: String,
        /// Users and groups.
        bookers: Vec<String>,
        /// Let all colleagues book the resource.
        #[arg(long, conflicts_with = "bookers")]
        everyone: bool,
    },
}

pub(super) async fn resource(session: &CliSession, command: ResourceCommand) -> Result<()> {
    match command {
        ResourceCommand::List(list) => {
            let page = session.get_as::<ResourcePage>(&list.list_path("resources")).await?;
            session.print_rows(&page.json, &page.items, Some(page.total), RESOURCES)
        }
        ResourceCommand::Show { name } => {
            session.print_object(&session.find("resources", &name).await?)
        }
        ResourceCommand::Add {
            name,
            managers,
            address,
            display_name,
            equipment,
            capacity,
            place,
            site,
            domain,
            take_over,
        } => {
            let named = session.new_account(&name, domain.as_deref()).await?;
            let addresses = address.into_iter().collect();
            let body = ResourceInput {
                account: AccountInput { display_name, addresses, take_over, ..named },
                room: !equipment,
                capacity,
                place,
                site,
                managers: Some(session.member_ids(&managers).await?),
                ..ResourceInput::default()
            };
            let created = session.post("resources", &body).await?;
            session.print_success(&format!("{name} was added."), &created)
        }
        ResourceCommand::Set(change) => session.set("resources", &change).await,
        ResourceCommand::Remove { name } => session.remove("resources", &name).await,
        ResourceCommand::Bookers { name, bookers: names, everyone } => {
            bookers(session, &name, &names, everyone).await
        }
        ResourceCommand::Managers { name, managers: names, none } => {
            managers(session, &name, &names, none).await
        }
    }
}

/// Replaces the bookers if any are given, and shows them.
async fn bookers(session: &CliSession, name: &str, names: &[String], everyone: bool) -> Result<()> {
    let response = if names.is_empty() && !everyone {
        session.find("resources", name).await?
    } else {
        let ids = session.member_ids(names).await?;
        let change = |room: &mut ResourceInput| {
            (room.open_to_all, room.bookers) = (Some(everyone), Some(ids));
        };
        session.edit_as("resources", name, change).await?
    };
    let resource: ResourceView = serde_json::from_value(response.clone())?;
    let who = match resource.booker_names.as_slice() {
        _ if resource.open_to_all => "all colleagues".to_owned(),
        [] => "its managers only".to_owned(),
        names => sanitized(&names.join(", ")),
    };
    session.print_state(&format!("{name} can be booked by {who}."), &response)
}

/// Replaces the managers if any are given, and shows them.
async fn managers(session: &CliSession, name: &str, names: &[String], none: bool) -> Result<()> {
    let path = format!("resources/{}", session.id("resources", name).await?);
    let resource = if names.is_empty() && !none {
        session.get_as::<ResourceView>(&path).await?
    } else {
        let body = ManagersInput { managers: session.member_ids(names).await?, changed: None };
        session.put_as::<ResourceView>(&format!("{path}/managers"), &body).await?
    };
    let text = match resource.manager_names.as_slice() {
        [] => format!("{name} has no managers."),
        names => format!("{name} is managed by {}.", sanitized(&names.join(", "))),
    };
    session.print_state(&text, &resource.json)
}
