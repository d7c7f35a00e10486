//! Webmail branding and user permissions, per domain and globally.

use std::{ops::RangeInclusive, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{AppearanceForm, AppearanceLink};
use posthouse_directory::{Appearance, BrandingLink, DomainId, Rights, UserPermissions, name};
use uuid::Uuid;

use super::{domains, relay::apply_audited};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

const MAX_LINKS: usize = 8;
/// The maximum number of host names per domain.
const MAX_HOSTS: usize = 32;
/// The minimum contrast ratio between text and its background (WCAG 2.2, 1.4.3).
const MIN_CONTRAST: f64 = 4.5;
/// The allowed link schemes. Other schemes can run scripts or open files.
const LINK_SCHEMES: [&str; 4] = ["https://", "http://", "mailto:", "tel:"];
/// The longest session lifetime or idle timeout that can be configured.
const MAX_SESSION_SECONDS: u64 = 2_592_000;

fn validate_form(form: AppearanceForm, logo: Option<String>) -> Result<Appearance, Problem> {
    let AppearanceForm { rules, forward_outside, remote_pictures, offline, .. } = form;
    let bytes = form.max_attachment_bytes;
    Ok(Appearance {
        name: validate_optional(form.name, |text| Ok(validate::line("name", text)?))?,
        colour: validate_optional(form.colour, colour)?,
        logo,
        links: form.links.as_deref().map(links).transpose()?,
        notice: validate_optional(form.notice, |text| Ok(validate::text("notice", text)?))?,
        hosts: hosts(&form.hosts)?,
        language: validate_optional(form.language, language)?,
        conversations: form.conversations,
        allow: UserPermissions { rules, forward_outside, remote_pictures, offline },
        max_attachment_bytes: check_range("max_attachment_bytes", bytes, 1 << 10..=1 << 31)?,
        signature: validate_optional(form.signature, |text| {
            Ok(validate::text("signature", text)?)
        })?,
        session_seconds: check_range(
            "session_seconds",
            form.session_seconds,
            300..=MAX_SESSION_SECONDS,
        )?,
        idle_seconds: check_range("idle_seconds", form.idle_seconds, 60..=MAX_SESSION_SECONDS)?,
    })
}

/// Validates an optional string. A blank string counts as absent.
fn validate_optional(
    text: Option<String>,
    check: impl Fn(&str) -> Result<String, Problem>,
) -> Result<Option<String>, Problem> {
    text.as_deref().map(str::trim).filter(|text| !text.is_empty()).map(check).transpose()
}

fn check_range(
    field: &str,
    number: Option<u64>,
    range: RangeInclusive<u64>,
) -> Result<Option<u64>, Problem> {
    if number.is_some_and(|number| !range.contains(&number)) {
        let unit = field.rsplit('_').next().unwrap_or_default();
        return Err(Problem::invalid(
            field,
            format!("the value must be between {} and {} {unit}", range.start(), range.end()),
        ));
    }
    Ok(number)
}

fn colour(text: &str) -> Result<String, Problem> {
    let digits = text.strip_prefix('#').filter(|digits| {
        digits.len() == 6 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    });
    let Some(number) = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok()) else {
        return Err(Problem::invalid("colour", "the colour must have the form #1d5888"));
    };
    // Compute the relative luminance as WCAG defines it.
    let linearise = |part: u8| match f64::from(part) / 255.0 {
        part if part <= 0.04045 => part / 12.92,
        part => ((part + 0.055) / 1.055).powf(2.4),
    };
    let [_, red, green, blue] = number.to_be_bytes().map(linearise);
    let contrast = 1.05 / (0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05);
    if contrast < MIN_CONTRAST {
        let shown = (contrast * 10.0).floor() / 10.0;
        let text = format!(
            "white text on this colour is hard to read: the contrast is {shown:.1}:1, and \
             {MIN_CONTRAST}:1 is required"
        );
        return Err(Problem::invalid("colour", text).remedy("Choose a darker shade."));
    }
    Ok(text.to_ascii_lowercase())
}

pub(super) fn language(text: &str) -> Result<String, Problem> {
    let is_part = |part: &str| {
        (2..=8).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_alphanumeric())
    };
    if text.len() > 35 || !text.split('-').all(is_part) {
        return Err(Problem::invalid("language", "the language must be a code such as en or de"));
    }
    Ok(text.to_owned())
}

fn links(links: &[AppearanceLink]) -> Result<Vec<BrandingLink>, Problem> {
    if links.len() > MAX_LINKS {
        return Err(Problem::invalid("links", format!("at most {MAX_LINKS} links are allowed")));
    }
    let checked = |link: &AppearanceLink| {
        let label = validate::line("links", &link.label)?;
        let url = validate::bounded("links", &link.url, validate::MAX_TEXT_BYTES, false)?;
        if label.is_empty() {
            return Err(Problem::invalid("links", "a link needs a label"));
        }
        let lowercase = url.to_ascii_lowercase();
        if !LINK_SCHEMES
            .iter()
            .any(|scheme| lowercase.starts_with(scheme) && lowercase.len() > scheme.len())
        {
            let text =
                format!("the link {label:?} must begin with one of {}", LINK_SCHEMES.join(" "));
            return Err(Problem::invalid("links", text));
        }
        Ok(BrandingLink { label, url })
    };
    links.iter().map(checked).collect()
}

fn hosts(hosts: &[String]) -> Result<Vec<String>, Problem> {
    if hosts.len() > MAX_HOSTS {
        return Err(Problem::invalid(
            "hosts",
            format!("at most {MAX_HOSTS} host names are allowed"),
        ));
    }
    let checked = |host: &String| {
        name::domain(host)
            .ok_or_else(|| Problem::invalid("hosts", format!("{host:?} is not a valid host name")))
    };
    validate::lines("hosts", hosts)?.iter().map(checked).collect()
}

/// The scope of appearance settings: one domain or all domains.
pub(super) struct AppearanceScope {
    pub(super) domain: Option<DomainId>,
    /// The name of the scope in the audit log.
    pub(super) name: String,
}

impl AppearanceScope {
    pub(super) fn all() -> Self {
        Self { domain: None, name: "all domains".to_owned() }
    }

    pub(super) fn domain(
        context: &HttpContext,
        caller: &Caller,
        id: Uuid,
    ) -> Result<Self, Problem> {
        let domain = domains::find(context, caller, id)?;
        Ok(Self { domain: Some(domain.id), name: domain.name.clone() })
    }
}

/// Prevents a domain administrator from changing host names, which could take over another sign-in
/// page, and from allowing what is forbidden globally.
fn check_domain_admin_limits(
    context: &HttpContext,
    before: &Appearance,
    appearance: &Appearance,
) -> Result<(), Problem> {
    if appearance.hosts != before.hosts {
        return Err(
            Problem::forbidden("only full administrators can change host names").field("hosts")
        );
    }
    let each = |allow: UserPermissions| {
        [allow.rules, allow.forward_outside, allow.remote_pictures, allow.offline]
    };
    let general = each(context.directory.configured_appearance(None).allow);
    let mut all = each(appearance.allow).into_iter().zip(each(before.allow)).zip(general);
    if all.any(|((now, was), general)| now == Some(true) && was != now && general == Some(false)) {
        return Err(Problem::forbidden(
            "only full administrators can enable a feature that is disabled for all domains",
        ));
    }
    Ok(())
}

/// Names what has changed, for the audit log.
fn changed_part(before: &Appearance, after: &Appearance) -> &'static str {
    if before.allow == after.allow {
        "appearance"
    } else if *before == (Appearance { allow: before.allow, ..after.clone() }) {
        "user permissions"
    } else {
        "appearance and user permissions"
    }
}

async fn set(
    context: &HttpContext,
    caller: Caller,
    scope: AppearanceScope,
    form: AppearanceForm,
) -> Result<Json<AppearanceForm>, Problem> {
    let before = context.directory.configured_appearance(scope.domain);
    let appearance = validate_form(form, before.logo.clone())?;
    if caller.rights != Rights::Full {
        check_domain_admin_limits(context, &before, &appearance)?;
    }
    for host in appearance.hosts.iter().filter(|host| !before.hosts.contains(host)) {
        if scope.domain.is_none() {
            return Err(Problem::invalid(
                "hosts",
                "host names can be set only for a single domain",
            ));
        }
        if context.directory.find_appearance(host, |one| one.hosts.contains(host)).is_some() {
            return Err(Problem::invalid(
                "hosts",
                format!("{host} is already used by another domain"),
            ));
        }
    }
    let text = format!("changed the {} of {}", changed_part(&before, &appearance), scope.name);
    apply_audited(context, caller, appearance.set(scope.domain), text).await?;
    Ok(Json(appearance.into()))
}

/// Returns the global appearance settings, which domains inherit.
#[operation(GET "/appearance", SeeAccounts, tag = "appearance")]
async fn get_appearance(State(context): State<Arc<HttpContext>>) -> Json<AppearanceForm> {
    Json(context.directory.configured_appearance(None).into())
}

/// Replaces the global appearance settings, which domains inherit.
#[operation(PUT "/appearance", Full, tag = "appearance")]
async fn put_appearance(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(form): Input<AppearanceForm>,
) -> Result<Json<AppearanceForm>, Problem> {
    set(&context, caller, AppearanceScope::all(), form).await
}

/// Returns the appearance settings of a domain.
#[operation(GET "/domains/{id}/appearance", SeeAccounts, tag = "appearance")]
async fn get_domain_appearance(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<AppearanceForm>, Problem> {
    let scope = AppearanceScope::domain(&context, &caller, id)?;
    Ok(Json(context.directory.configured_appearance(scope.domain).into()))
}

/// Replaces the appearance settings of a domain.
#[operation(PUT "/domains/{id}/appearance", ChangeAccounts, tag = "appearance")]
async fn put_domain_appearance(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(form): Input<AppearanceForm>,
) -> Result<Json<AppearanceForm>, Problem> {
    let scope = AppearanceScope::domain(&context, &caller, id)?;
    set(&context, caller, scope, form).await
}
