//! `posthouse device`: the devices that synchronise with Exchange ActiveSync.

use std::{fs::OpenOptions, io::Write, os::unix::fs::OpenOptionsExt, path::PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use posthouse_devices::api::{
    ActiveSyncAccessInput, DeviceAccessInput, DeviceAccessState, DeviceTraceInput, DeviceWipeInput,
    DeviceWipeKind, MobileDeviceList, MobileDeviceView, UserDevices,
};
use posthouse_directory::name;
use posthouse_net::percent;
use serde_json::json;

use super::{
    CliSession,
    client::ApiResponse,
    output::{TableColumn, sanitized},
    prompt,
    time::format_utc,
    units,
};

const COLUMNS: &[TableColumn<MobileDeviceView>] = &[
    ("USER", |view| json!(view.user_name)),
    ("DEVICE ID", |view| json!(view.device_id)),
    ("MODEL", |view| json!(if view.model.is_empty() { &view.device_type } else { &view.model })),
    ("VERSION", |view| json!(view.protocol_version)),
    ("LAST SYNC", |view| json!(format_utc(view.last_sync))),
    ("ACCESS", |view| json!(view.access)),
    ("POLICY", |view| json!(view.policy)),
    ("WIPE", wipe_state),
    ("LOOP", |view| json!(view.looping_command)),
];

/// A wipe that the device cannot perform would otherwise look pending for ever.
fn wipe_state(view: &MobileDeviceView) -> serde_json::Value {
    match &view.wipe {
        Some(wipe) if wipe.kind == DeviceWipeKind::Account && !view.supports_account_wipe => {
            json!("unsupported")
        }
        wipe => json!(wipe.as_ref().map(|wipe| wipe.state)),
    }
}

/// One device of one user.
#[derive(Debug, Args)]
pub struct DeviceArguments {
    /// Name or address of the user.
    user: String,
    /// The device ID from the list, or the name that the device reports.
    device: String,
}

#[derive(Debug, Subcommand)]
pub enum DeviceCommand {
    /// List devices, the most recently used first.
    #[command(after_help = "\
Examples:
  posthouse device list iphone
  posthouse device list --user anna")]
    List {
        /// Show only devices whose user, ID or description contains this text.
        #[arg(default_value = "", conflicts_with = "user")]
        search: String,
        /// Show only the devices of this user.
        #[arg(long)]
        user: Option<String>,
        /// Show only quarantined devices.
        #[arg(long, conflicts_with = "user")]
        quarantined: bool,
        /// Maximum number of devices, up to 1000.
        #[arg(long, default_value_t = 1000, conflicts_with = "user")]
        limit: usize,
    },
    /// Show everything that is known about a device.
    Show(DeviceArguments),
    /// Let a blocked or quarantined device synchronise.
    Allow(DeviceArguments),
    /// Refuse all requests of a device. The data on it stays.
    Block(DeviceArguments),
    /// Let a device see its folders but no items.
    Quarantine(DeviceArguments),
    /// Remove the account from a device when it next connects, or erase the whole device.
    #[command(after_help = "\
Examples:
  posthouse device wipe anna ApplC39X1234
  posthouse device wipe anna ApplC39X1234 --full --confirm-device-id ApplC39X1234")]
    Wipe {
        #[command(flatten)]
        device: DeviceArguments,
        /// Erase everything on the device, including private data.
        #[arg(long, requires = "confirm_device_id")]
        full: bool,
        /// The device ID again, as the confirmation of --full.
        #[arg(long, requires = "full")]
        confirm_device_id: Option<String>,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Remove the account from all devices of a user.
    WipeAll {
        /// Name or address of the user.
        user: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Cancel a wipe that the device has not acknowledged.
    CancelWipe(DeviceArguments),
    /// Remove a device from the list. If it connects again, it counts as a new device.
    Remove(DeviceArguments),
    /// Turn ActiveSync on for a user.
    Enable {
        /// Name or address of the user.
        user: String,
    },
    /// Turn ActiveSync off for a user.
    Disable {
        /// Name or address of the user.
        user: String,
    },
    /// Record the requests of a user's mail and calendar clients, without credentials or content.
    #[command(subcommand)]
    Trace(TraceCommand),
}

#[derive(Debug, Subcommand)]
pub enum TraceCommand {
    /// Start the trace on all nodes.
    Start {
        /// Name or address of the user.
        user: String,
        /// Duration in minutes, or with a unit such as 2h. The maximum is 24 hours.
        #[arg(long, default_value_t = 60, value_parser = units::parse_minutes)]
        duration: u32,
    },
    /// Stop the trace. The recorded requests stay available for 24 hours.
    Stop {
        /// Name or address of the user.
        user: String,
    },
    /// Save the trace of all nodes to a new file.
    Save {
        /// Name or address of the user.
        user: String,
        /// The file to create.
        file: PathBuf,
    },
}

pub(super) async fn device(session: &CliSession, command: DeviceCommand) -> Result<()> {
    use DeviceAccessState::{Allowed, Blocked, Quarantined};
    match command {
        DeviceCommand::List { user: Some(user), .. } => {
            let found = user_devices(session, &user).await?;
            if !found.enabled {
                eprintln!("ActiveSync is turned off for this user.");
            }
            session.print_rows(&found.json, &found.items, None, COLUMNS)
        }
        DeviceCommand::List { search, user: None, quarantined, limit } => {
            let access = if quarantined { "&access=quarantined" } else { "" };
            let path =
                format!("devices?contains={}&limit={limit}{access}", percent::encode(&search));
            let list = session.get_as::<MobileDeviceList>(&path).await?;
            session.print_rows(&list.json, &list.items, Some(list.total), COLUMNS)
        }
        DeviceCommand::Show(device) => session.print_object(&json!(find(session, &device).await?)),
        DeviceCommand::Allow(device) => set_access(session, &device, Allowed).await,
        DeviceCommand::Block(device) => set_access(session, &device, Blocked).await,
        DeviceCommand::Quarantine(device) => set_access(session, &device, Quarantined).await,
        DeviceCommand::Wipe { device, full, confirm_device_id, yes } => {
            let kind = if full { DeviceWipeKind::Full } else { DeviceWipeKind::Account };
            wipe(session, &device, DeviceWipeInput { kind, confirm_device_id }, yes).await
        }
        DeviceCommand::WipeAll { user, yes } => wipe_all(session, &user, yes).await,
        DeviceCommand::CancelWipe(device) => {
            let path = format!("{}/wipe", path_of(&find(session, &device).await?));
            session.print_success("The wipe was cancelled.", &session.delete(&path).await?)
        }
        DeviceCommand::Remove(device) => {
            let path = path_of(&find(session, &device).await?);
            session.print_success("The device was removed.", &session.delete(&path).await?)
        }
        DeviceCommand::Enable { user } => set_enabled(session, &user, true).await,
        DeviceCommand::Disable { user } => set_enabled(session, &user, false).await,
        DeviceCommand::Trace(TraceCommand::Start { user, duration }) => {
            set_trace(session, &user, duration).await
        }
        DeviceCommand::Trace(TraceCommand::Stop { user }) => set_trace(session, &user, 0).await,
        DeviceCommand::Trace(TraceCommand::Save { user, file }) => {
            save_trace(session, &user, file).await
        }
    }
}

async fn user_devices(session: &CliSession, user: &str) -> Result<ApiResponse<UserDevices>> {
    session.get_as(&format!("users/{}/devices", session.id("users", user).await?)).await
}

async fn activesync_path(session: &CliSession, user: &str) -> Result<String> {
    Ok(format!("users/{}/activesync", session.id("users", user).await?))
}

async fn find(session: &CliSession, wanted: &DeviceArguments) -> Result<MobileDeviceView> {
    let DeviceArguments { user, device } = wanted;
    let is_wanted = |view: &MobileDeviceView| {
        view.device_id.eq_ignore_ascii_case(device) || view.id.to_string() == *device
    };
    let own = user_devices(session, user).await.and_then(|all| {
        let mut items = all.body.items;
        // A device chooses its own name, so the name never takes precedence over an ID.
        if let Some(index) = items.iter().position(is_wanted) {
            return Ok(items.swap_remove(index));
        }
        items.retain(|view| !view.name.is_empty() && name::is_same(&view.name, device));
        ensure!(items.len() < 2, "several devices are named {device}: specify the device ID");
        items
            .pop()
            .with_context(|| format!("{user} has no device {device}: see posthouse device list"))
    });
    let Err(error) = own else { return own };
    let path = format!("devices?contains={}", percent::encode(user));
    let all = session.get_as::<MobileDeviceList>(&path).await?.body.items.into_iter();
    let mut deleted = all.filter(|view| view.user_deleted && name::is_same(&view.user_name, user));
    deleted.find(is_wanted).ok_or(error)
}

fn path_of(view: &MobileDeviceView) -> String {
    format!("users/{}/devices/{}", view.user, view.id)
}

async fn set_access(
    session: &CliSession,
    device: &DeviceArguments,
    access: DeviceAccessState,
) -> Result<()> {
    let view = find(session, device).await?;
    let path = format!("{}/access", path_of(&view));
    let response = session.put(&path, &DeviceAccessInput { access }).await?;
    if view.wipe.is_some() {
        eprintln!("The device has a wipe request, so it receives no data in any state.");
    }
    session.print_state(&format!("The device is {}.", access.name()), &response)
}

fn confirm(session: &CliSession, question: &str, yes: bool) -> Result<()> {
    if !yes && !prompt::confirm(question, session.json)? {
        bail!("nothing was changed");
    }
    Ok(())
}

async fn wipe(
    session: &CliSession,
    device: &DeviceArguments,
    input: DeviceWipeInput,
    yes: bool,
) -> Result<()> {
    let view = find(session, device).await?;
    let action = match input.kind {
        DeviceWipeKind::Account => "Remove the account from",
        DeviceWipeKind::Full => "Erase everything, including private data, on",
    };
    let question =
        format!("{action} the {} {} of {}?", view.device_type, view.device_id, view.user_name);
    confirm(session, &sanitized(&question), yes)?;
    let response = session.post(&format!("{}/wipe", path_of(&view)), &input).await?;
    session.print_success("The wipe is pending until the device connects.", &response)
}

async fn wipe_all(session: &CliSession, user: &str, yes: bool) -> Result<()> {
    let path = format!("{}/wipe", activesync_path(session, user).await?);
    confirm(session, &format!("Remove the account from all devices of {user}?"), yes)?;
    let devices = session.post_as::<UserDevices>(&path, &json!({})).await?;
    let has_full_wipe = |view: &MobileDeviceView| {
        view.wipe.as_ref().is_some_and(|wipe| wipe.kind == DeviceWipeKind::Full)
    };
    for view in
        devices.items.iter().filter(|view| !view.supports_account_wipe && !has_full_wipe(view))
    {
        let id = sanitized(&view.device_id);
        eprintln!("{id} does not support an account-only wipe. It is refused, but keeps its data.");
    }
    session.print_rows(&devices.json, &devices.items, None, COLUMNS)?;
    session.print_outcome("Each wipe is pending until its device connects.");
    Ok(())
}

async fn set_enabled(session: &CliSession, user: &str, enabled: bool) -> Result<()> {
    let path = activesync_path(session, user).await?;
    let response = session.put(&path, &ActiveSyncAccessInput { enabled }).await?;
    let state = if enabled { "on" } else { "off" };
    session.print_state(&format!("ActiveSync is turned {state} for {user}."), &response)
}

async fn set_trace(session: &CliSession, user: &str, minutes: u32) -> Result<()> {
    let path = format!("{}/trace", activesync_path(session, user).await?);
    let devices = session.put_as::<UserDevices>(&path, &DeviceTraceInput { minutes }).await?;
    let text = match devices.trace_until {
        Some(end) => format!("The trace runs until {}.", format_utc(end)),
        None => "The trace is stopped.".to_owned(),
    };
    session.print_state(&text, &devices.json)
}

async fn save_trace(session: &CliSession, user: &str, file: PathBuf) -> Result<()> {
    let path = format!("{}/trace", activesync_path(session, user).await?);
    let mut trace = Vec::new();
    session.client.download(&path, |chunk| trace.write_all(chunk)).await?;
    let name = file.display().to_string();
    let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file);
    created
        .and_then(|mut file| file.write_all(&trace))
        .with_context(|| format!("cannot create {name}"))?;
    session.print_success(&format!("Saved the trace to {name}."), &json!({ "file": name }))
}
