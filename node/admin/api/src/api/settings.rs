//! Lists and changes the settings that the directory defines.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{SettingInput, SettingView};
use posthouse_certificates::admin::record_acme_consent;
use posthouse_directory::{Change, Rights, SETTINGS, SettingChange, SettingSpec, SettingType, key};
use posthouse_filter::{scan::ScannerAddress, spamhaus};
use posthouse_logging::{Redactor, SyslogServer};
use serde_json::Value;

use crate::{Caller, HttpContext, Input, Problem, admin_networks, problem::PathParams};

/// Returns what removes the secrets that are part of settings from a text.
pub(super) fn redactor(context: &HttpContext) -> Redactor {
    let lists = [key::FILTER_DNSBLS, key::FILTER_URIBLS].map(|name| context.directory.text(name));
    Redactor::new(&lists.join(","))
}

/// Returns `None` for a caller who may see those secrets, in order to edit them.
pub(super) fn redactor_for(context: &HttpContext, caller: &Caller) -> Option<Redactor> {
    (caller.rights != Rights::Full).then(|| redactor(context))
}

fn view(context: &HttpContext, spec: &SettingSpec) -> SettingView {
    let (kind, min, max) = match spec.kind {
        SettingType::Bool => ("bool", None, None),
        SettingType::Integer { min, max } => ("integer", Some(min), Some(max)),
        SettingType::Text { max } => ("text", None, Some(max as u64)),
        SettingType::Host { max } => ("host", None, Some(max as u64)),
        SettingType::HttpsOrigin { max } => ("https_origin", None, Some(max as u64)),
        SettingType::Choice { .. } => ("choice", None, None),
        SettingType::Hosts { max } => ("hosts", None, Some(max as u64)),
        SettingType::DomainAddresses { max } => ("domain_addresses", None, Some(max as u64)),
        SettingType::Networks { max } => ("networks", None, Some(max as u64)),
    };
    let choices: &[&str] = match spec.kind {
        SettingType::Choice { of } => of,
        _ => &[],
    };
    let json = |text: &str| serde_json::from_str(text).unwrap_or(Value::Null);
    let default = json(context.directory.setting_default(spec));
    let mut value =
        context.directory.setting(spec.name).map_or(default.clone(), |text| json(&text));
    spamhaus::hide_key_in_setting(spec.name, &mut value);
    SettingView {
        name: spec.name.to_owned(),
        description: spec.description.trim().to_owned(),
        kind: kind.to_owned(),
        choices: choices.iter().map(|&choice| choice.to_owned()).collect(),
        min,
        max,
        value,
        default,
    }
}

/// Checks the text settings whose syntax the configuration database does not know. Without this
/// check, one mistyped scanner address would be saved and would turn off all virus scanning.
fn validate_syntax(name: &str, text: &str) -> Result<(), String> {
    match name {
        key::FILTER_SCANNERS | key::FILTER_EXTERNAL_SCORER => {
            ScannerAddress::parse_list(text).map(drop)
        }
        key::ANTIVIRUS_MIRROR => super::antivirus::check_mirror(text),
        key::SYSLOG if !text.trim().is_empty() => text.parse::<SyslogServer>().map(drop),
        key::TLS_TRUSTED_CAS => posthouse_net::tls::system_roots_and(text).map(drop),
        _ => Ok(()),
    }
}

/// Removes the dot that ends an absolute DNS name. The directory cannot accept it, because replicas
/// of all releases must agree on whether a value is valid.
fn without_trailing_dots(list: &str) -> String {
    let names = list.split(',').map(|name| match name.trim_end().strip_suffix('.') {
        Some(relative) if !relative.trim().is_empty() => relative,
        _ => name,
    });
    names.collect::<Vec<_>>().join(",")
}

/// Fails unless the text is empty or an address in a local domain that receives mail.
fn check_local_recipient(context: &HttpContext, address: &str) -> Result<(), Problem> {
    let directory = &context.directory;
    let domain = address.rsplit_once('@').and_then(|(_, host)| directory.domain_by_name(host));
    if address.is_empty() || (domain.is_some() && !directory.resolve(address).targets.is_empty()) {
        return Ok(());
    }
    let text = format!("{address:?} is not the address of a local user, group or alias");
    Err(Problem::invalid("value", text))
}

/// Fails for a mode that would have no effect, because the node has no built-in resolver.
fn check_resolver(context: &HttpContext, mode: &Value) -> Result<(), Problem> {
    if context.mta.has_builtin_resolver() || (mode != "builtin" && mode != "unvalidated") {
        return Ok(());
    }
    let remedy = "Only the appliance has one. Configure the operating system's resolver instead.";
    Err(Problem::invalid("value", "this node has no built-in resolver").remedy(remedy))
}

/// Lists all settings. Only full administrators see the access keys and credentials in values.
#[operation(GET "/settings", Read, tag = "settings")]
async fn list_settings(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Json<Vec<SettingView>> {
    let mut all: Vec<_> = SETTINGS.iter().map(|spec| view(&context, spec)).collect();
    if let Some(redactor) = redactor_for(&context, &caller) {
        for setting in &mut all {
            redactor.redact_json(&mut setting.value);
        }
    }
    Json(all)
}

/// Changes a setting.
#[operation(PUT "/settings/{name}", Full, tag = "settings")]
async fn set_setting(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(name): PathParams<String>,
    Input(mut input): Input<SettingInput>,
) -> Result<Json<SettingView>, Problem> {
    let spec = posthouse_directory::spec(&name).ok_or_else(|| {
        Problem::not_found("setting").remedy(
            "See posthouse setting list. The change log lists renamed and removed settings.",
        )
    })?;
    if let (SettingType::Hosts { .. }, Value::String(list)) = (&spec.kind, &mut input.value) {
        *list = without_trailing_dots(list);
    }
    spamhaus::restore_key_in_setting(&context.directory, spec.name, &mut input.value);
    if let Some(text) = input.value.as_str() {
        validate_syntax(spec.name, text).map_err(|problem| Problem::invalid("value", problem))?;
    }
    let value = (!input.value.is_null()).then(|| input.value.to_string());
    if let Some(value) = &value {
        spec.validate(value).map_err(|problem| Problem::invalid("value", problem))?;
    }
    if spec.name == key::ADMIN_NETWORKS {
        let list = input.value.as_str().unwrap_or_default();
        super::networks::check(&context, list).map_err(|problem| problem.field("value"))?;
        admin_networks::check_new_list(&context.directory, &caller, list)?;
    }
    if spec.name == key::SITE_MOVE_SCHEDULE
        && let Some(name) = input.value.as_str().map(str::trim).filter(|name| !name.is_empty())
    {
        super::queue::sending::existing_schedule(&context, name)
            .map_err(|problem| problem.field("value"))?;
    }
    if spec.name == key::DNS_RESOLVER {
        check_resolver(&context, &input.value)?;
    }
    if spec.name == key::QUOTA_WARNING_COPY {
        check_local_recipient(&context, input.value.as_str().unwrap_or_default().trim())?;
    }
    if spec.name == key::QUARANTINE_SUMMARY_TO {
        super::quarantine::check_summary_address(
            &context,
            input.value.as_str().unwrap_or_default(),
        )?;
    }
    if spec.name == key::ANTIVIRUS_ENABLED && input.value == true {
        super::antivirus::check_requirements(super::antivirus::status(&context, false).await)?;
    }
    super::trusted_proxies::check_setting(&context, &caller, spec.name, input.value.as_str())?;
    let change = Change::Set(SettingChange { name: spec.name.to_owned(), value });
    context.directory.change(caller.actor.clone(), change).await?;
    if spec.name == key::ACME && context.directory.flag(key::ACME) {
        record_acme_consent(&context.certificates(), caller.actor).await?;
    }
    Ok(Json(view(&context, spec)))
}
