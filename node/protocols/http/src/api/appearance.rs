//! What the pages for mail look like and what users may do there: for each domain, and for all.

use std::{ops::RangeInclusive, sync::Arc};

use axum::{Json, extract::State};
use posthouse_directory::{Allow, Appearance, DomainId, Link, Rights, name};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{domains, logos, relay::keep};
use crate::{Caller, Context, Input, Problem, problem::At, validate};

/// Most links.
const MAX_LINKS: usize = 8;
/// Most host names of a domain.
const MAX_HOSTS: usize = 32;
/// Least contrast of text and its ground (WCAG 2.2, 1.4.3).
const CONTRAST: f64 = 4.5;
/// How links may begin: others run scripts or open files.
const SCHEMES: [&str; 4] = ["https://", "http://", "mailto:", "tel:"];
/// Longest time that can be set for sessions, in seconds.
const MONTH: u64 = 2_592_000;

/// What is set for a domain, or for all. What a domain leaves out is taken from what is set for all.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AppearanceForm {
    /// Stands where the product's name would.
    name: Option<String>,
    /// The main colour, `#rrggbb`; white text on it must be legible (4.5:1).
    colour: Option<String>,
    /// Where the logo is fetched. It is set by an operation of its own.
    logo: Option<String>,
    /// Up to 8 links on the sign-on page and in the menu.
    links: Option<Vec<AppearanceLink>>,
    /// A line on the sign-on page.
    notice: Option<String>,
    /// Host names whose sign-on page is this domain's. Only full administrators change them.
    hosts: Vec<String>,
    /// Language of those whose browser asks for none that there is, such as `de`.
    language: Option<String>,
    /// Whether mail is shown in conversations to those who have not chosen.
    conversations: Option<bool>,
    /// Whether users' mail rules are taken and run. Out-of-office replies always are.
    rules: Option<bool>,
    /// Whether their rules may pass mail on to other servers.
    forward_outside: Option<bool>,
    /// Whether they may see pictures that mail names at other servers.
    remote_pictures: Option<bool>,
    /// Whether browsers may keep mail.
    offline: Option<bool>,
    /// Largest file that is attached on the pages.
    max_attachment_bytes: Option<u64>,
    /// Signature of those who have none.
    signature: Option<String>,
    /// Longest session, if that is shorter than `http.session_seconds`.
    session_seconds: Option<u64>,
    /// Longest time without a key or a click, if that is shorter than `http.idle_seconds`.
    idle_seconds: Option<u64>,
}

/// A link to the help desk, the imprint and the like.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AppearanceLink {
    /// What is shown.
    label: String,
    /// Where it leads: `https://`, `http://`, `mailto:` or `tel:`.
    url: String,
}

impl From<Appearance> for AppearanceForm {
    fn from(look: Appearance) -> Self {
        let link = |Link { label, url }| AppearanceLink { label, url };
        Self {
            name: look.name,
            colour: look.colour,
            logo: look.logo.as_deref().map(logos::address),
            links: look.links.map(|links| links.into_iter().map(link).collect()),
            notice: look.notice,
            hosts: look.hosts,
            language: look.language,
            conversations: look.conversations,
            rules: look.allow.rules,
            forward_outside: look.allow.forward_outside,
            remote_pictures: look.allow.remote_pictures,
            offline: look.allow.offline,
            max_attachment_bytes: look.max_attachment_bytes,
            signature: look.signature,
            session_seconds: look.session_seconds,
            idle_seconds: look.idle_seconds,
        }
    }
}

impl AppearanceForm {
    fn checked(self, logo: Option<String>) -> Result<Appearance, Problem> {
        let Self { rules, forward_outside, remote_pictures, offline, .. } = self;
        let bytes = self.max_attachment_bytes;
        Ok(Appearance {
            name: given(self.name, |text| validate::line("name", text))?,
            colour: given(self.colour, colour)?,
            logo,
            links: self.links.as_deref().map(links).transpose()?,
            notice: given(self.notice, |text| validate::text("notice", text))?,
            hosts: hosts(&self.hosts)?,
            language: given(self.language, language)?,
            conversations: self.conversations,
            allow: Allow { rules, forward_outside, remote_pictures, offline },
            max_attachment_bytes: within("max_attachment_bytes", bytes, 1 << 10..=1 << 31)?,
            signature: given(self.signature, |text| validate::text("signature", text))?,
            session_seconds: within("session_seconds", self.session_seconds, 300..=MONTH)?,
            idle_seconds: within("idle_seconds", self.idle_seconds, 60..=MONTH)?,
        })
    }
}

/// An empty text is none.
fn given(
    text: Option<String>,
    check: impl Fn(&str) -> Result<String, Problem>,
) -> Result<Option<String>, Problem> {
    text.as_deref().map(str::trim).filter(|text| !text.is_empty()).map(check).transpose()
}

fn within(
    field: &str,
    number: Option<u64>,
    range: RangeInclusive<u64>,
) -> Result<Option<u64>, Problem> {
    if number.is_some_and(|number| !range.contains(&number)) {
        let unit = field.rsplit('_').next().unwrap_or_default();
        return Err(Problem::invalid(
            field,
            format!("from {} to {} {unit}", range.start(), range.end()),
        ));
    }
    Ok(number)
}

fn colour(text: &str) -> Result<String, Problem> {
    let digits = text.strip_prefix('#').filter(|digits| {
        digits.len() == 6 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    });
    let Some(number) = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok()) else {
        return Err(Problem::invalid("colour", "a colour is written as #1d5888"));
    };
    // relative luminance, as WCAG defines it
    let light = |part: u8| match f64::from(part) / 255.0 {
        part if part <= 0.04045 => part / 12.92,
        part => ((part + 0.055) / 1.055).powf(2.4),
    };
    let [_, red, green, blue] = number.to_be_bytes().map(light);
    let contrast = 1.05 / (0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05);
    if contrast < CONTRAST {
        let shown = (contrast * 10.0).floor() / 10.0;
        let text = format!(
            "white text on this colour is hard to read: the contrast is {shown:.1}:1, and {CONTRAST}:1 is needed"
        );
        return Err(Problem::invalid("colour", text).remedy("Choose a darker shade."));
    }
    Ok(text.to_ascii_lowercase())
}

fn language(text: &str) -> Result<String, Problem> {
    let is_part = |part: &str| {
        (2..=8).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_alphanumeric())
    };
    if text.len() > 35 || !text.split('-').all(is_part) {
        return Err(Problem::invalid("language", "a language is written as en or de"));
    }
    Ok(text.to_owned())
}

fn links(links: &[AppearanceLink]) -> Result<Vec<Link>, Problem> {
    if links.len() > MAX_LINKS {
        return Err(Problem::invalid("links", format!("at most {MAX_LINKS} links")));
    }
    let checked = |link: &AppearanceLink| {
        let label = validate::line("links", &link.label)?;
        let url = validate::bounded("links", &link.url, validate::TEXT, false)?;
        if label.is_empty() {
            return Err(Problem::invalid("links", "a link needs a label"));
        }
        let small = url.to_ascii_lowercase();
        if !SCHEMES.iter().any(|scheme| small.starts_with(scheme) && small.len() > scheme.len()) {
            let text = format!("the link {label:?} must begin with one of {}", SCHEMES.join(" "));
            return Err(Problem::invalid("links", text));
        }
        Ok(Link { label, url })
    };
    links.iter().map(checked).collect()
}

fn hosts(hosts: &[String]) -> Result<Vec<String>, Problem> {
    if hosts.len() > MAX_HOSTS {
        return Err(Problem::invalid("hosts", format!("at most {MAX_HOSTS} host names")));
    }
    let checked = |host: &String| {
        name::domain(host)
            .ok_or_else(|| Problem::invalid("hosts", format!("{host:?} is no host name")))
    };
    validate::lines("hosts", hosts)?.iter().map(checked).collect()
}

/// A domain, or all.
pub(super) struct Whose {
    pub(super) domain: Option<DomainId>,
    /// For the audit log.
    pub(super) name: String,
}

impl Whose {
    pub(super) fn all() -> Self {
        Self { domain: None, name: "all domains".to_owned() }
    }

    pub(super) fn domain(context: &Context, caller: &Caller, id: Uuid) -> Result<Self, Problem> {
        let domain = domains::find(context, caller, id)?;
        Ok(Self { domain: Some(domain.id), name: domain.name.clone() })
    }
}

/// The administrator of one domain takes nobody's sign-on page, and allows nothing that is forbidden for all.
fn check_reach(context: &Context, before: &Appearance, look: &Appearance) -> Result<(), Problem> {
    if look.hosts != before.hosts {
        return Err(Problem::forbidden("only full administrators change host names").field("hosts"));
    }
    let each =
        |allow: Allow| [allow.rules, allow.forward_outside, allow.remote_pictures, allow.offline];
    let general = each(context.directory.appearance_set(None).allow);
    let mut all = each(look.allow).into_iter().zip(each(before.allow)).zip(general);
    if all.any(|((now, was), general)| now == Some(true) && was != now && general == Some(false)) {
        return Err(Problem::forbidden(
            "only full administrators allow what is forbidden for all domains",
        ));
    }
    Ok(())
}

async fn set(
    context: &Context,
    caller: Caller,
    whose: Whose,
    form: AppearanceForm,
) -> Result<Json<AppearanceForm>, Problem> {
    let before = context.directory.appearance_set(whose.domain);
    let look = form.checked(before.logo.clone())?;
    if caller.rights != Rights::Full {
        check_reach(context, &before, &look)?;
    }
    for host in look.hosts.iter().filter(|host| !before.hosts.contains(host)) {
        if whose.domain.is_none() {
            return Err(Problem::invalid("hosts", "host names are set for one domain"));
        }
        if context.directory.appearance_with(host, |one| one.hosts.contains(host)).is_some() {
            return Err(Problem::invalid("hosts", format!("{host} is a name of another domain")));
        }
    }
    let text = format!("the appearance of {} was changed", whose.name);
    keep(context, caller, look.set(whose.domain), text).await?;
    Ok(Json(look.into()))
}

/// What holds for all domains that have nothing of their own.
#[utoipa::path(get, path = "/appearance", tag = "appearance", responses((status = 200, body = AppearanceForm)))]
pub(crate) async fn get_appearance(State(context): State<Arc<Context>>) -> Json<AppearanceForm> {
    Json(context.directory.appearance_set(None).into())
}

/// Replaces what holds for all domains that have nothing of their own.
#[utoipa::path(put, path = "/appearance", tag = "appearance", request_body = AppearanceForm,
    responses((status = 200, body = AppearanceForm)))]
pub(crate) async fn put_appearance(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(form): Input<AppearanceForm>,
) -> Result<Json<AppearanceForm>, Problem> {
    set(&context, caller, Whose::all(), form).await
}

/// What is set for a domain.
#[utoipa::path(get, path = "/domains/{id}/appearance", tag = "appearance", params(("id" = Uuid, Path)),
    responses((status = 200, body = AppearanceForm)))]
pub(crate) async fn get_domain_appearance(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<AppearanceForm>, Problem> {
    let whose = Whose::domain(&context, &caller, id)?;
    Ok(Json(context.directory.appearance_set(whose.domain).into()))
}

/// Replaces what is set for a domain.
#[utoipa::path(put, path = "/domains/{id}/appearance", tag = "appearance", params(("id" = Uuid, Path)),
    request_body = AppearanceForm, responses((status = 200, body = AppearanceForm)))]
pub(crate) async fn put_domain_appearance(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(form): Input<AppearanceForm>,
) -> Result<Json<AppearanceForm>, Problem> {
    let whose = Whose::domain(&context, &caller, id)?;
    set(&context, caller, whose, form).await
}
