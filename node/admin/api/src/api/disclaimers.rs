//! The disclaimer of a domain, and its preview.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::resources::validate_principals;
use posthouse_api_macros::operation;
use posthouse_api_types::{DisclaimerForm, DisclaimerPreview, DisclaimerPreviewInput};
use posthouse_directory::{AccountId, Change, Disclaimer, Person};
use posthouse_mta::disclaimer::{
    RenderedDisclaimer, SenderFields, reject_exchange_attributes, validate_html,
    validate_placeholders,
};
use uuid::Uuid;

use super::{domains, relay::apply_audited};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

const MAX_TEMPLATE_BYTES: usize = 16 << 10;

fn validate_form(form: &DisclaimerForm) -> Result<Disclaimer, Problem> {
    let text = validate::bounded("text", &form.text, MAX_TEMPLATE_BYTES, true)?;
    let html = validate::bounded("html", &form.html, MAX_TEMPLATE_BYTES, true)?;
    validate_placeholders(&text).map_err(|error| Problem::invalid("text", error))?;
    validate_html(&html).map_err(|error| Problem::invalid("html", error))?;
    let disclaimer = Disclaimer {
        enabled: form.enabled,
        text,
        html,
        external_only: form.external_only,
        exempt_senders: Vec::new(),
    };
    let sample = RenderedDisclaimer::new(&disclaimer, &sample_fields("example.com"));
    if disclaimer.enabled && sample.text.is_empty() {
        return Err(Problem::invalid("text", "an enabled disclaimer must contain text"));
    }
    Ok(disclaimer)
}

/// Refuses Exchange attributes, except in a template that is stored already. That disclaimer can
/// thus still be turned off or get exempt senders.
fn validate_attributes(new: &Disclaimer, stored: &Disclaimer) -> Result<(), Problem> {
    let templates = [("text", &new.text, &stored.text), ("html", &new.html, &stored.html)];
    templates.into_iter().filter(|(_, new, stored)| new != stored).try_for_each(
        |(field, new, _)| {
            reject_exchange_attributes(new).map_err(|error| Problem::invalid(field, error))
        },
    )
}

/// Returns the exempt senders to store, which are the current ones if `wanted` is `None`.
fn exempt_senders(
    context: &HttpContext,
    caller: &Caller,
    before: &Disclaimer,
    wanted: Option<&[Uuid]>,
) -> Result<Vec<AccountId>, Problem> {
    let Some(wanted) = wanted else { return Ok(before.exempt_senders.clone()) };
    let admin = context.admin(caller);
    Ok(validate_principals(&admin, "exempt_senders", &before.exempt_senders, wanted)?)
}

fn disclaimer_form(context: &HttpContext, caller: &Caller, stored: Disclaimer) -> DisclaimerForm {
    let Disclaimer { enabled, text, html, external_only, exempt_senders } = stored;
    let accounts = exempt_senders.iter().filter_map(|id| context.directory.account(*id));
    let visible = accounts.filter(|account| caller.can_see(account.domain));
    let (ids, names): (Vec<_>, Vec<_>) = visible.map(|one| (one.id.0, one.name.clone())).unzip();
    let (exempt_senders, exempt_sender_names) = (!ids.is_empty()).then_some((ids, names)).unzip();
    DisclaimerForm { enabled, text, html, external_only, exempt_senders, exempt_sender_names }
}

fn sample_fields(domain: &str) -> SenderFields {
    let person = Person {
        given_name: "Alex".into(),
        surname: "Sample".into(),
        title: "Account Manager".into(),
        department: "Sales".into(),
        company: "Example Ltd".into(),
        office: "Room 12".into(),
        phone: "+44 20 7946 0001".into(),
        mobile: "+44 7700 900001".into(),
        fax: "+44 20 7946 0002".into(),
        postal_address: "1 Sample Street, London".into(),
        ..Person::default()
    };
    SenderFields::new("Alex Sample", &format!("alex.sample@{domain}"), &person)
}

/// Returns the disclaimer of a domain.
#[operation(GET "/domains/{id}/disclaimer", SeeAccounts, tag = "domains")]
async fn get_disclaimer(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<DisclaimerForm>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    let stored = context.directory.get::<Disclaimer>(domain.id)?.unwrap_or_default();
    Ok(Json(disclaimer_form(&context, &caller, stored)))
}

/// Replaces the disclaimer of a domain.
#[operation(PUT "/domains/{id}/disclaimer", ChangeAccounts, tag = "domains")]
async fn put_disclaimer(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(form): Input<DisclaimerForm>,
) -> Result<Json<DisclaimerForm>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    // An unreadable disclaimer is repaired by replacing it.
    let before = context.directory.get::<Disclaimer>(domain.id).ok().flatten().unwrap_or_default();
    let exempt_senders =
        exempt_senders(&context, &caller, &before, form.exempt_senders.as_deref())?;
    let disclaimer = Disclaimer { exempt_senders, ..validate_form(&form)? };
    validate_attributes(&disclaimer, &before)?;
    let state = if disclaimer.enabled { "enabled" } else { "disabled" };
    let text = format!("changed the disclaimer of {}, which is {state}", domain.name);
    let change = Change::put_unless_default(domain.id, &disclaimer);
    let saved = disclaimer_form(&context, &caller, disclaimer);
    apply_audited(&context, caller, change, text).await?;
    Ok(Json(saved))
}

/// Returns a disclaimer with the directory fields of a sender filled in. This operation changes
/// nothing.
#[operation(POST "/domains/{id}/disclaimer/preview", SeeAccounts, without_quorum, tag = "domains")]
async fn preview_disclaimer(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<DisclaimerPreviewInput>,
) -> Result<Json<DisclaimerPreview>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    let disclaimer = validate_form(&DisclaimerForm { enabled: false, ..input.disclaimer })?;
    validate_attributes(&disclaimer, &Disclaimer::default())?;
    let fields = match input.sender.as_deref().map(str::trim).filter(|sender| !sender.is_empty()) {
        Some(sender) => {
            let owner = context.directory.address_owner(sender);
            let owner = owner.filter(|owner| caller.can_see(owner.domain)).ok_or_else(|| {
                Problem::invalid("sender", "no user or group has this email address")
            })?;
            SenderFields::of(&owner, sender)
        }
        None => sample_fields(&domain.name),
    };
    let RenderedDisclaimer { text, html } = RenderedDisclaimer::new(&disclaimer, &fields);
    Ok(Json(DisclaimerPreview { text, html }))
}
