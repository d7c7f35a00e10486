//! The check for new releases, its settings, and the installation of the release that it found.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, Uri},
};
use posthouse_api_macros::operation;
use posthouse_api_types::{InstallReleaseInput, UpdateCheck, UpdateSettings};
use posthouse_directory::{Change, TimeSchedule, UpdateConfig};
use posthouse_releases::publisher_index_url;

use super::{relay::apply_audited, updates::audit};
use crate::{Caller, HttpContext, Input, Problem, validate};

fn view(config: Option<UpdateConfig>) -> Json<UpdateSettings> {
    let UpdateConfig { index_url, window } = config.unwrap_or_default();
    Json(UpdateSettings { index_url, window })
}

/// The URL must name a file, because the paths in the index are resolved against it. It must not
/// contain a secret, because read-only administrators and the audit log see it.
fn is_index_url(text: &str) -> bool {
    let Ok(url) = text.parse::<Uri>() else { return false };
    matches!(url.scheme_str(), Some("http" | "https"))
        && !url.path().ends_with('/')
        && !text.contains(['@', '?', '#'])
}

fn validate_window(text: &str) -> Result<Option<String>, Problem> {
    let window = validate::line("window", text)?;
    let schedule = TimeSchedule::parse(&window).map_err(|text| Problem::invalid("window", text))?;
    Ok((schedule != TimeSchedule::default()).then_some(window))
}

fn validate_settings(input: &UpdateSettings) -> Result<Option<UpdateConfig>, Problem> {
    let index_url = validate::line("index_url", &input.index_url)?;
    let window = validate_window(input.window.as_deref().unwrap_or_default())?;
    if index_url.is_empty() {
        return match window {
            Some(_) => Err(Problem::invalid("window", "a maintenance window requires a URL")),
            None => Ok(None),
        };
    }
    if !is_index_url(&index_url) {
        let text = "enter the HTTP or HTTPS URL of the index file, without credentials or a query";
        return Err(Problem::invalid("index_url", text));
    }
    Ok(Some(UpdateConfig { index_url, window }))
}

/// Returns the URL of the release index and the maintenance window.
#[operation(GET "/updates/settings", Read, tag = "updates")]
async fn get_update_settings(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<UpdateSettings>, Problem> {
    let stored = context.directory.get(UpdateConfig::KEY)?;
    Ok(view(UpdateConfig::effective(stored, publisher_index_url())))
}

/// Sets the URL of the release index and the maintenance window.
#[operation(PUT "/updates/settings", Full, tag = "updates")]
async fn put_update_settings(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<UpdateSettings>,
) -> Result<Json<UpdateSettings>, Problem> {
    let config = validate_settings(&input)?;
    let text = match &config {
        Some(UpdateConfig { index_url, window }) => format!(
            "set the release index to {index_url} and the maintenance window to {}",
            window.as_deref().unwrap_or("none")
        ),
        None => "turned off the check for updates".to_owned(),
    };
    // Without a document, the publisher's index would apply again.
    let stored = config.clone().or_else(|| publisher_index_url().map(|_| UpdateConfig::default()));
    let change = Change::put_or_remove(UpdateConfig::KEY, stored.as_ref());
    apply_audited(&context, caller, change, text).await?;
    Ok(view(config))
}

/// Makes this node check for a new release now. If the check fails, `problem` gives the reason.
#[operation(POST "/updates/check", Full, without_quorum, tag = "updates")]
async fn check_for_update(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<UpdateCheck>, Problem> {
    Ok(Json(context.updates.check().await?))
}

/// Downloads the available release and starts a rolling update of the appliances that run an older
/// one. The update status shows the progress.
#[operation(POST "/updates/install", Full, tag = "updates",
    responses((status = 202, description = "Started")))]
async fn install_release(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<InstallReleaseInput>,
) -> Result<StatusCode, Problem> {
    let version = validate::line("version", &input.version)?;
    context.updates.install(version.clone()).await?;
    audit(&context, &caller, format!("started installing the release {version}")).await;
    Ok(StatusCode::ACCEPTED)
}
