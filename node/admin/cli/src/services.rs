//! `posthouse service`: enables, disables and moves the services of all nodes.

use anyhow::{Result, bail};
use clap::Subcommand;
use posthouse_api_types::{ServiceList, ServiceSetting, ServiceStatus};
use serde_json::json;

use crate::{CliSession, client::ApiResponse, mail::percent_encode_all, output::TableColumn};

/// One service on one node.
struct Row {
    host: String,
    status: ServiceStatus,
    /// Whether the node has yet to act on the current setting.
    is_pending: bool,
}

const COLUMNS: &[TableColumn<Row>] = &[
    ("SERVICE", |row| json!(row.status.name)),
    ("NODE", |row| json!(row.host)),
    ("STATE", |row| json!(state(row))),
    ("LISTENING ON", |row| json!(row.status.addresses)),
    ("IN NODE.TOML", |row| json!(row.status.configured_locally)),
];

#[derive(Debug, Subcommand)]
pub enum ServiceCommand {
    /// List the services of all nodes with their listening addresses.
    List,
    /// Start a service on all nodes.
    Enable {
        /// Name of the service, such as pop3s.
        service: String,
    },
    /// Stop a service on all nodes, and close its connections.
    Disable {
        /// Name of the service, such as pop3s.
        service: String,
    },
    /// Change the port or the addresses of a service on all nodes.
    #[command(after_help = "Example:\n  posthouse service set submission --port 2587")]
    Set {
        /// Name of the service, such as pop3s.
        service: String,
        /// The port to listen on.
        #[arg(long, required_unless_present = "addresses")]
        port: Option<u16>,
        /// An IP address to listen on. Repeat the option to give an address of each node.
        #[arg(long = "address", value_name = "ADDRESS")]
        addresses: Vec<String>,
    },
    /// Return a service to its default port and addresses.
    Reset {
        /// Name of the service, such as pop3s.
        service: String,
    },
}

pub(super) async fn service(session: &CliSession, command: ServiceCommand) -> Result<()> {
    let list = session.get_as::<ServiceList>("services").await?;
    let stored = |name: &str| list.settings.get(name).cloned().unwrap_or_default();
    let (setting, name) = match command {
        ServiceCommand::List => return print(session, &list, &rows(&list)),
        ServiceCommand::Enable { service } => {
            (ServiceSetting { enabled: true, ..stored(&service) }, service)
        }
        ServiceCommand::Disable { service } => {
            (ServiceSetting { enabled: false, ..stored(&service) }, service)
        }
        ServiceCommand::Set { service, port, addresses } => {
            let before = stored(&service);
            let addresses = if addresses.is_empty() { before.addresses } else { addresses };
            let port = port.or(before.port);
            (ServiceSetting { enabled: before.enabled, port, addresses }, service)
        }
        ServiceCommand::Reset { service } => {
            let enabled = stored(&service).enabled;
            (ServiceSetting { enabled, ..ServiceSetting::default() }, service)
        }
    };
    change(session, &name, &setting).await
}

async fn change(session: &CliSession, name: &str, setting: &ServiceSetting) -> Result<()> {
    let path = format!("services/{}", percent_encode_all(name));
    session.client.use_list_version(&path);
    let list = session.put_as::<ServiceList>(&path, setting).await?;
    let mut rows = rows(&list);
    rows.retain(|row| row.status.name == name);
    print(session, &list, &rows)?;
    session.print_outcome(&format!("The service {name} was changed."));
    if !session.json && setting.enabled {
        for row in rows.iter().filter(|row| row.status.configured_locally) {
            say!("{}: node.toml takes precedence; see posthouse ports.", row.host);
        }
    }
    if rows.iter().any(|row| !row.status.unbound.is_empty()) {
        bail!("the setting was saved, but {name} cannot listen on its address on every node");
    }
    Ok(())
}

fn rows(list: &ServiceList) -> Vec<Row> {
    let row = |(host, status): (&str, &ServiceStatus)| Row {
        host: host.to_owned(),
        status: status.clone(),
        is_pending: list.settings.get(&status.name).is_some_and(|one| *one != status.applied),
    };
    list.of_all_nodes().map(row).collect()
}

fn state(row: &Row) -> &'static str {
    if row.is_pending {
        "changing"
    } else if !row.status.unbound.is_empty() {
        "failed"
    } else if row.status.addresses.is_empty() {
        "off"
    } else {
        "listening"
    }
}

fn print(session: &CliSession, list: &ApiResponse<ServiceList>, rows: &[Row]) -> Result<()> {
    session.print_rows(&list.json, rows, None, COLUMNS)?;
    if session.json {
        return Ok(());
    }
    for Row { host, status, .. } in rows {
        for problem in &status.unbound {
            say!(
                "{host}: {} is not listening on {}: {}",
                status.name,
                problem.address,
                problem.reason
            );
        }
    }
    for host in &list.silent {
        say!("{host} did not respond or needs an update.");
    }
    Ok(())
}
