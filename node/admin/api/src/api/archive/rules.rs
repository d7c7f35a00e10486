//! Archive rules: which mail is archived, and for how long.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::ErasurePreview;
use posthouse_archive::{
    ArchivePolicy, ArchiveRetentionRule, DomainScope,
    api::{ArchiveRetention, ArchiveRules, ArchiveScope},
};
use posthouse_directory::DomainId;
use uuid::Uuid;

use super::{accounts, address, apply_audited, archive};
use crate::{Caller, HttpContext, Input, Problem};

/// The maximum number of rules of each kind. Every incoming message is matched against all of them.
const MAX_RULES: usize = 500;
const MAX_RETENTION_DAYS: u32 = 36_500;

/// Returns the name of a domain, or its id if the domain was removed, because its mail stays in the
/// archive.
pub(super) fn domain_name(context: &HttpContext, id: Uuid) -> String {
    let name = accounts::domain_name(context, DomainId(id));
    if name.is_empty() { id.to_string() } else { name }
}

pub(super) fn domain_id(context: &HttpContext, field: &str, name: &str) -> Result<Uuid, Problem> {
    let id = context.directory.domain_by_name(name).map(|domain| domain.id.0);
    id.or_else(|| name.parse().ok())
        .ok_or_else(|| Problem::invalid(field, "there is no such domain"))
}

fn view(context: &HttpContext, rules: ArchivePolicy) -> ArchiveRules {
    let name = |domain: Option<Uuid>| domain.map(|id| domain_name(context, id));
    let scope = |DomainScope { domain, directions }| ArchiveScope {
        domain: name(domain),
        directions: directions.into_iter().collect(),
    };
    let retention = |ArchiveRetentionRule { domain, address, direction, days }| ArchiveRetention {
        domain: name(domain),
        address,
        direction,
        days,
    };
    ArchiveRules {
        scopes: rules.scopes.into_iter().map(scope).collect(),
        retention: rules.retention.into_iter().map(retention).collect(),
    }
}

fn validate_rules(context: &HttpContext, input: ArchiveRules) -> Result<ArchivePolicy, Problem> {
    if input.scopes.len().max(input.retention.len()) > MAX_RULES {
        return Err(Problem::invalid(
            "retention",
            format!("at most {MAX_RULES} rules are allowed"),
        ));
    }
    let id =
        |name: Option<String>| name.map(|name| domain_id(context, "domain", &name)).transpose();
    let mut rules = ArchivePolicy::default();
    for ArchiveScope { domain, directions } in input.scopes {
        let domain = id(domain)?;
        if rules.scopes.iter().any(|known| known.domain == domain) {
            return Err(Problem::invalid("domain", "a rule for this domain already exists"));
        }
        rules.scopes.push(DomainScope { domain, directions: directions.into_iter().collect() });
    }
    for ArchiveRetention { domain, address: entered_address, direction, days } in input.retention {
        if days.is_some_and(|days| !(1..=MAX_RETENTION_DAYS).contains(&days)) {
            return Err(Problem::invalid(
                "days",
                format!("the retention period must be between 1 and {MAX_RETENTION_DAYS} days"),
            ));
        }
        let address = entered_address.as_deref().map(address).transpose()?;
        rules.retention.push(ArchiveRetentionRule {
            domain: id(domain)?,
            address,
            direction,
            days,
        });
    }
    Ok(rules)
}

/// Returns the archive rules.
#[operation(GET "/archive/rules", Read, tag = "archive")]
async fn get_archive_rules(State(context): State<Arc<HttpContext>>) -> Json<ArchiveRules> {
    Json(view(&context, ArchivePolicy::load(&context.directory)))
}

/// Counts the archived messages that would be erased within hours under these rules.
#[operation(POST "/archive/rules/preview", Full, tag = "archive")]
async fn preview_archive_rules(
    State(context): State<Arc<HttpContext>>,
    Input(input): Input<ArchiveRules>,
) -> Result<Json<ErasurePreview>, Problem> {
    let rules = validate_rules(&context, input)?;
    let holds = posthouse_archive::holds(&context.directory);
    let archive = archive(&context);
    let expired = archive.count_expired(&rules, &holds, context.env.clock.now()).await;
    let (archived_messages, incomplete) = (expired.messages, expired.is_incomplete);
    Ok(Json(ErasurePreview { archived_messages, incomplete, ..ErasurePreview::default() }))
}

/// Replaces all archive rules. Retention rules also apply to mail that is already archived.
#[operation(PUT "/archive/rules", Full, tag = "archive")]
async fn put_archive_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ArchiveRules>,
) -> Result<Json<ArchiveRules>, Problem> {
    let rules = validate_rules(&context, input)?;
    let (change, shown) = (rules.set(), view(&context, rules));
    let text = format!("set the archive rules to {}", serde_json::json!(shown));
    apply_audited(&context, caller, change, text).await?;
    Ok(Json(shown))
}
