//! Shows and changes which mail is archived, and for how long.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use posthouse_api_types::ErasurePreview;
use posthouse_archive::api::{ArchiveRetention, ArchiveRules, ArchiveScope, ArchiveVolume};
use posthouse_directory::name;
use posthouse_store::Direction;
use serde::Serialize;
use serde_json::{Value, json};

use super::DIRECTIONS;
use crate::{
    CliSession,
    client::ApiResponse,
    output::TableColumn,
    prompt::{at_least, confirm_erasure},
    units,
};

const PATH: &str = "archive/rules";

const SCOPES: &[TableColumn<ArchiveScope>] = &[
    ("DOMAIN", |scope| cell_or(&scope.domain, "all")),
    ("ARCHIVED", |scope| {
        if scope.directions.is_empty() { json!("nothing") } else { json!(scope.directions) }
    }),
];
const RETENTION: &[TableColumn<ArchiveRetention>] = &[
    ("DOMAIN", |rule| cell_or(&rule.domain, "all")),
    ("ADDRESS", |rule| cell_or(&rule.address, "all")),
    ("DIRECTION", |rule| cell_or(&rule.direction, "all")),
    ("DAYS", |rule| cell_or(&rule.days, "forever")),
];

fn cell_or(value: &Option<impl Serialize>, placeholder: &str) -> Value {
    value.as_ref().map_or_else(|| json!(placeholder), |value| json!(value))
}

pub(super) async fn show(session: &CliSession) -> Result<()> {
    print(session, &session.get_as(PATH).await?)
}

/// Archives the mail of a domain in the given directions, or in all directions if none is given.
pub(super) async fn enable(
    session: &CliSession,
    domain: Option<String>,
    directions: Vec<String>,
) -> Result<()> {
    let directions = if directions.is_empty() { json!(DIRECTIONS) } else { json!(directions) };
    set_scope(session, domain, serde_json::from_value(directions)?).await
}

/// Stops archiving the mail of a domain or, if none is given, of all domains.
pub(super) async fn disable(session: &CliSession, domain: Option<String>) -> Result<()> {
    match domain {
        Some(_) => set_scope(session, domain, BTreeSet::new()).await,
        None => update(session, |rules| rules.scopes.clear()).await,
    }
}

async fn set_scope(
    session: &CliSession,
    domain: Option<String>,
    directions: BTreeSet<Direction>,
) -> Result<()> {
    let domain = domain.as_deref().map(name::canonical);
    update(session, |rules| match rules.scopes.iter().position(|scope| scope.domain == domain) {
        Some(index) => rules.scopes[index].directions = directions,
        None => rules.scopes.push(ArchiveScope { domain, directions }),
    })
    .await
}

/// Replaces the retention rule that has these criteria. `period` is a number of days, `forever`, or
/// `none` to remove the rule.
pub(super) async fn set_retention(
    session: &CliSession,
    period: &str,
    domain: Option<String>,
    address: Option<String>,
    direction: Option<String>,
    yes: bool,
) -> Result<()> {
    let days = match (period, units::parse_days(period)) {
        ("none" | "forever", _) => None,
        (_, Ok(days)) => Some(days),
        (_, Err(error)) => bail!("invalid retention period: {error}, `forever` or `none`"),
    };
    let new = ArchiveRetention {
        domain: domain.as_deref().map(name::canonical),
        address: address.as_deref().map(name::canonical),
        direction: serde_json::from_value(json!(direction))?,
        days,
    };
    let mut rules = session.get_as::<ArchiveRules>(PATH).await?.body;
    let is_same = |old: &mut ArchiveRetention| {
        old.domain == new.domain
            && old.address.as_deref().map(name::canonical) == new.address
            && old.direction == new.direction
    };
    // The rule keeps its place, because another order would count as a change.
    let place = rules.retention.iter_mut().position(is_same).unwrap_or(rules.retention.len());
    let replaced: Vec<_> = rules.retention.extract_if(.., is_same).map(|old| old.days).collect();
    let may_shorten = match period {
        // The removed rule may have overridden a shorter one.
        "none" => !replaced.is_empty() && rules.retention.iter().any(|rule| rule.days.is_some()),
        _ => days.is_some_and(|days| {
            replaced.is_empty() || replaced.iter().any(|old| old.is_none_or(|old| days < old))
        }),
    };
    if period != "none" {
        rules.retention.insert(place, new);
    }
    if may_shorten && !yes {
        confirm_shorter_period(session, &rules).await?;
    }
    print(session, &session.put_as(PATH, &rules).await?)
}

/// Asks unless the archive is empty.
async fn confirm_shorter_period(session: &CliSession, rules: &ArchiveRules) -> Result<()> {
    let preview = session.post_as::<ErasurePreview>(&format!("{PATH}/preview"), rules).await?;
    let volumes = session.get_as::<Vec<ArchiveVolume>>("archive/volumes").await?;
    if volumes.iter().all(|volume| volume.messages == 0) {
        return Ok(());
    }
    let loss = format!(
        "{}{} archived messages would be permanently deleted within hours, and others when they \
         reach the age that applies to them.",
        at_least(preview.incomplete),
        preview.archived_messages
    );
    confirm_erasure(&loss, session.json)
}

/// Fetches the rules, applies `change`, stores the rules and prints them.
async fn update(session: &CliSession, change: impl FnOnce(&mut ArchiveRules)) -> Result<()> {
    let mut rules = session.get_as::<ArchiveRules>(PATH).await?.body;
    change(&mut rules);
    print(session, &session.put_as(PATH, &rules).await?)
}

fn print(session: &CliSession, rules: &ApiResponse<ArchiveRules>) -> Result<()> {
    if session.json {
        return session.print_object(&rules.json);
    }
    match rules.scopes.is_empty() {
        true => say!("Archiving is disabled."),
        false => session.print_rows(&rules.json, &rules.scopes, None, SCOPES)?,
    }
    if rules.retention.is_empty() {
        say!("\nArchived mail is retained forever.");
    } else {
        say!("");
        session.print_rows(&rules.json, &rules.retention, None, RETENTION)?;
    }
    session.print_outcome("The rules were saved.");
    Ok(())
}
