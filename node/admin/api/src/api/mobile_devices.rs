//! The management of ActiveSync devices by administrators and by their users.

use std::{fmt::Write, sync::Arc, time::Duration};

use axum::{Json, extract::State, http::StatusCode, response::Response};
use posthouse_api_macros::operation;
use posthouse_devices::{
    AccessState, DeviceError, DeviceId, DeviceKey, DeviceStatus, MAX_TRACE_DURATION, Requester,
    Trace, WipeKind,
    api::{
        ActiveSyncAccessInput, DeviceAccessInput, DeviceTraceInput, DeviceWipeInput,
        DeviceWipeView, MobileDeviceList, MobileDeviceView, UserDevices,
    },
};
use posthouse_directory::{AccountId, Rights, key, name};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{accounts, credentials::caller_account, logs::attachment};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

const DEFAULT_LIMIT: usize = 200;
const MAX_LIMIT: usize = 1000;

impl From<DeviceError> for Problem {
    fn from(error: DeviceError) -> Self {
        let message = error.to_string();
        let conflict =
            |code, remedy| Self::new(StatusCode::CONFLICT, code, &message).remedy(remedy);
        match error {
            DeviceError::NotFound => Self::not_found("device"),
            DeviceError::WipePending => conflict(
                "wipe_pending",
                "Wait until the device has acknowledged the wipe, or cancel the wipe first.",
            ),
            DeviceError::NoPendingWipe => conflict(
                "no_pending_wipe",
                "To set up a wiped device again, remove it from the list.",
            ),
            DeviceError::AccountWipeUnsupported => conflict(
                "account_wipe_unsupported",
                "An administrator can block the device, or request a full wipe.",
            ),
            DeviceError::Reserved => Self::forbidden(&message).remedy("Ask your administrator."),
            DeviceError::Store(error) => error.into(),
            DeviceError::Change(error) => error.into(),
        }
    }
}

fn view(context: &HttpContext, status: DeviceStatus) -> MobileDeviceView {
    let DeviceStatus { key: (user, id), device, access, policy, wipe, looping_command } = status;
    let information = device.information.unwrap_or_default();
    MobileDeviceView {
        id: id.0,
        user: user.0,
        user_name: context.devices.user_name(user),
        user_deleted: context.devices.deleted_user(user).is_some(),
        device_id: device.client_id,
        device_type: device.device_type,
        name: information.name,
        model: information.model,
        os: information.os,
        user_agent: device.user_agent,
        protocol_version: device.protocol_version,
        supports_account_wipe: device.supports_account_wipe,
        first_sync: device.first_sync.0,
        last_sync: device.last_sync.0,
        address: device.address.map(|address| address.to_string()),
        access,
        policy,
        wipe: wipe.map(|wipe| DeviceWipeView {
            kind: wipe.kind,
            state: wipe.state,
            requester: wipe.requester,
            requested: wipe.requested.0,
            reported: wipe.reported.map(|at| at.0),
        }),
        looping_command,
    }
}

async fn device_view(
    context: &HttpContext,
    key: DeviceKey,
) -> Result<Json<MobileDeviceView>, Problem> {
    let status =
        context.devices.list(Some(key.0)).await.into_iter().find(|status| status.key == key);
    Ok(Json(view(context, status.ok_or(DeviceError::NotFound)?)))
}

async fn user_view(context: &HttpContext, user: AccountId) -> UserDevices {
    let devices = context.devices.list(Some(user)).await;
    UserDevices {
        enabled: !context.devices.user_options(user).disabled,
        service_enabled: context.directory.flag(key::ACTIVESYNC_ENABLED),
        trace_until: context.devices.trace_end(user).map(|end| end.0),
        items: devices.into_iter().map(|status| view(context, status)).collect(),
    }
}

/// Returns the key of a device whose user the caller may modify. A deleted user may have had any
/// role, so such devices need a full administrator.
fn managed_device(
    context: &HttpContext,
    caller: &Caller,
    user: Uuid,
    device: Uuid,
) -> Result<DeviceKey, Problem> {
    if caller.rights != Rights::Full || context.devices.deleted_user(AccountId(user)).is_none() {
        accounts::find_modifiable(context, caller, "user", user)?;
    }
    Ok((AccountId(user), DeviceId(device)))
}

fn own_device(caller: &Caller, device: Uuid) -> Result<DeviceKey, Problem> {
    Ok((caller_account(caller)?.id, DeviceId(device)))
}

/// The devices to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Filter {
    /// Lists only the devices with this access state.
    #[param(inline)]
    access: Option<AccessState>,
    /// Matches text in the user, the device ID or the description of the device. Case is ignored.
    contains: Option<String>,
    /// The number of devices to skip.
    offset: Option<usize>,
    /// The maximum number of devices, up to 1000. The default is 200.
    limit: Option<usize>,
}

fn contains(view: &MobileDeviceView, lowercase: &str) -> bool {
    let MobileDeviceView { user_name, device_id, device_type, name, model, os, user_agent, .. } =
        view;
    [user_name, device_id, device_type, name, model, os, user_agent]
        .iter()
        .any(|field| field.to_lowercase().contains(lowercase))
}

/// Lists the ActiveSync devices of all users, including deleted ones.
///
/// Domain administrators see only those of their domain's users.
#[operation(GET "/devices", SeeAccounts, tag = "devices")]
async fn list_devices(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(filter): Params<Filter>,
) -> Json<MobileDeviceList> {
    let text = name::search_text(&filter.contains.unwrap_or_default()).to_lowercase();
    let is_visible = |id| {
        let deleted = || context.devices.deleted_user(id).map(|user| user.domain);
        let domain = context.directory.account(id).map(|user| user.domain).or_else(deleted);
        domain.is_some_and(|domain| caller.can_see(domain))
    };
    let mut devices = context.devices.list(None).await;
    devices.retain(|one| {
        filter.access.is_none_or(|access| access == one.access) && is_visible(one.key.0)
    });
    let views = devices.into_iter().map(|status| view(&context, status));
    let matches: Vec<_> = views.filter(|view| contains(view, &text)).collect();
    let (total, limit) = (matches.len(), filter.limit.unwrap_or(DEFAULT_LIMIT).min(MAX_LIMIT));
    let items = matches.into_iter().skip(filter.offset.unwrap_or(0)).take(limit).collect();
    Json(MobileDeviceList { items, total })
}

/// Returns a user's ActiveSync access and devices.
#[operation(GET "/users/{id}/devices", SeeAccounts, tag = "devices")]
async fn list_user_devices(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<UserDevices>, Problem> {
    Ok(Json(user_view(&context, accounts::find(&context, &caller, "user", id)?.id).await))
}

/// Turns ActiveSync on or off for a user. The devices still receive wipe requests.
#[operation(PUT "/users/{id}/activesync", ChangeAccounts, tag = "devices")]
async fn set_user_activesync(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ActiveSyncAccessInput>,
) -> Result<Json<UserDevices>, Problem> {
    let user = accounts::find_modifiable(&context, &caller, "user", id)?.id;
    context.devices.set_user_enabled(caller.actor, user, input.enabled).await?;
    Ok(Json(user_view(&context, user).await))
}

/// Requests an account-only wipe of all devices of a user.
///
/// A device that does not support it is refused instead. Existing wipe requests are kept.
#[operation(POST "/users/{id}/activesync/wipe", ChangeAccounts, tag = "devices")]
async fn wipe_user_devices(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<UserDevices>, Problem> {
    let user = accounts::find_modifiable(&context, &caller, "user", id)?.id;
    context.devices.wipe_all(caller.actor, user).await?;
    Ok(Json(user_view(&context, user).await))
}

/// Starts or stops the protocol trace of a user on all nodes.
#[operation(PUT "/users/{id}/activesync/trace", ChangeAccounts, tag = "devices")]
async fn set_device_trace(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<DeviceTraceInput>,
) -> Result<Json<UserDevices>, Problem> {
    let user = accounts::find_modifiable(&context, &caller, "user", id)?.id;
    let duration = Duration::from_secs(u64::from(input.minutes) * 60);
    if duration > MAX_TRACE_DURATION {
        return Err(Problem::invalid("minutes", "a trace runs for at most 1440 minutes"));
    }
    context.devices.set_trace(caller.actor, user, duration).await?;
    Ok(Json(user_view(&context, user).await))
}

/// Returns the protocol trace of a user from all nodes as a text file, oldest first.
///
/// The trace contains neither the content of items nor credentials.
#[operation(GET "/users/{id}/activesync/trace", SeeAccounts, tag = "devices",
    responses((status = 200, content_type = "text/plain", body = String)))]
async fn download_device_trace(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Response, Problem> {
    let user = accounts::find(&context, &caller, "user", id)?.id;
    let text = trace_text(&context, user).await;
    Ok(attachment(&context, ("protocol-trace", "txt"), "text/plain; charset=utf-8", text.into()))
}

pub(super) async fn trace_text(context: &HttpContext, account: AccountId) -> String {
    let Trace { entries, silent } = context.devices.trace(account).await;
    let user = context.devices.user_name(account);
    let mut text = format!("# Protocol trace of {user}, entries: {}\n", entries.len());
    for node in silent {
        let _ = writeln!(text, "# The requests to {node} are missing, because it did not respond.");
    }
    for entry in entries {
        let time = posthouse_mime::utc::format(entry.at.seconds(), "%FT%T").unwrap_or_default();
        let _ = write!(text, "\n{time}.{:03}Z {}: {}", entry.at.0 % 1000, entry.node, entry.text);
    }
    text
}

/// Allows, quarantines or blocks a device.
#[operation(PUT "/users/{id}/devices/{device}/access", ChangeAccounts, tag = "devices")]
async fn set_device_access(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, device)): PathParams<(Uuid, Uuid)>,
    Input(input): Input<DeviceAccessInput>,
) -> Result<Json<MobileDeviceView>, Problem> {
    let key = managed_device(&context, &caller, id, device)?;
    context.devices.set_access(caller.actor, key, input.access).await?;
    device_view(&context, key).await
}

/// Requests a remote wipe, which the device performs when it next connects.
#[operation(POST "/users/{id}/devices/{device}/wipe", ChangeAccounts, tag = "devices")]
async fn wipe_device(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, device)): PathParams<(Uuid, Uuid)>,
    Input(input): Input<DeviceWipeInput>,
) -> Result<Json<MobileDeviceView>, Problem> {
    let key = managed_device(&context, &caller, id, device)?;
    let device = context.devices.device(key).ok_or(DeviceError::NotFound)?;
    let is_confirmed =
        input.confirm_device_id.is_some_and(|id| id.trim().eq_ignore_ascii_case(&device.client_id));
    if input.kind == WipeKind::Full && !is_confirmed {
        let text = "a full wipe erases everything on the device, including private photos";
        return Err(Problem::invalid("confirm_device_id", text)
            .remedy("Confirm it with the device ID, or request an account-only wipe."));
    }
    context.devices.request_wipe(caller.actor, Requester::Administrator, key, input.kind).await?;
    device_view(&context, key).await
}

/// Cancels a wipe that the device has not acknowledged.
#[operation(DELETE "/users/{id}/devices/{device}/wipe", ChangeAccounts, tag = "devices")]
async fn cancel_device_wipe(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, device)): PathParams<(Uuid, Uuid)>,
) -> Result<Json<MobileDeviceView>, Problem> {
    let key = managed_device(&context, &caller, id, device)?;
    context.devices.cancel_wipe(caller.actor, Requester::Administrator, key).await?;
    device_view(&context, key).await
}

/// Removes a device with its sync state. If it connects again, it counts as a new device.
#[operation(DELETE "/users/{id}/devices/{device}", ChangeAccounts, tag = "devices",
    responses((status = 204)))]
async fn remove_device(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, device)): PathParams<(Uuid, Uuid)>,
) -> Result<StatusCode, Problem> {
    let key = managed_device(&context, &caller, id, device)?;
    context.devices.remove(caller.actor, Requester::Administrator, key).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the caller's ActiveSync access and devices.
#[operation(GET "/session/devices", Authenticated, tag = "devices")]
async fn list_own_devices(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<UserDevices>, Problem> {
    Ok(Json(user_view(&context, caller_account(&caller)?.id).await))
}

/// Requests an account-only wipe of one of the caller's devices.
#[operation(POST "/session/devices/{id}/wipe", Authenticated, tag = "devices")]
async fn wipe_own_device(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MobileDeviceView>, Problem> {
    let key = own_device(&caller, id)?;
    context.devices.request_wipe(caller.actor, Requester::Owner, key, WipeKind::Account).await?;
    device_view(&context, key).await
}

/// Cancels a wipe that the caller has requested.
#[operation(DELETE "/session/devices/{id}/wipe", Authenticated, tag = "devices")]
async fn cancel_own_device_wipe(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MobileDeviceView>, Problem> {
    let key = own_device(&caller, id)?;
    context.devices.cancel_wipe(caller.actor, Requester::Owner, key).await?;
    device_view(&context, key).await
}

/// Removes one of the caller's devices, unless it is blocked, quarantined or wiped by someone else.
#[operation(DELETE "/session/devices/{id}", Authenticated, tag = "devices",
    responses((status = 204)))]
async fn remove_own_device(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let key = own_device(&caller, id)?;
    context.devices.remove(caller.actor, Requester::Owner, key).await?;
    Ok(StatusCode::NO_CONTENT)
}
