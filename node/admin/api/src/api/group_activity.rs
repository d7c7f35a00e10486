//! The report of when groups, mailing lists and aliases last received mail.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{GroupActivity, GroupActivityKind, GroupActivityReport};
use posthouse_directory::{Account, AccountFilter, AccountKind, Directory, MailingList};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::{Caller, HttpContext, Problem, problem::Params};

/// The number of days for which the nodes keep their records.
const RECORDED_DAYS: u64 = 400;

/// Selects groups, mailing lists and aliases.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ActivityFilter {
    /// Matches those without recorded mail in this number of days, from 1 to 400.
    idle_days: Option<u64>,
}

fn activity(directory: &Directory, account: Account, last_received: Option<u64>) -> GroupActivity {
    let domain = directory.domains().into_iter().find(|domain| domain.id == account.domain);
    GroupActivity {
        id: account.id.0,
        kind: match account.kind {
            AccountKind::Alias(_) => GroupActivityKind::Alias,
            _ if directory.contains::<MailingList>(account.id) => GroupActivityKind::MailingList,
            _ => GroupActivityKind::Group,
        },
        domain_name: domain.map(|domain| domain.name.clone()).unwrap_or_default(),
        mail: directory.address_of(&account).unwrap_or_default(),
        created: account.created.0,
        name: account.name,
        last_received,
    }
}

/// Returns when each group, mailing list and alias last received mail.
///
/// Mail that arrives through an alias, a forward or another group counts too.
#[operation(GET "/group-activity", SeeAccounts, tag = "groups")]
async fn get_group_activity(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(ActivityFilter { idle_days }): Params<ActivityFilter>,
) -> Result<Json<GroupActivityReport>, Problem> {
    if idle_days.is_some_and(|days| !(1..=RECORDED_DAYS).contains(&days)) {
        return Err(Problem::invalid("idle_days", format!("enter 1 to {RECORDED_DAYS} days")));
    }
    let usage = context.nodes.group_use().await;
    let directory = &context.directory;
    let accounts = ["group", "alias"].into_iter().flat_map(|kind| {
        let domain = caller.domain_scope();
        directory.list_all(&AccountFilter { kind: Some(kind), domain, ..AccountFilter::default() })
    });
    let describe = |account: Account| {
        let last_received = usage.last_received.get(&account.id).copied();
        activity(directory, account, last_received)
    };
    let mut items: Vec<_> = accounts.map(describe).collect();
    if let Some(days) = idle_days {
        let period = Duration::from_hours(24 * days).as_millis() as u64;
        let start = context.env.clock.now().0.saturating_sub(period);
        items.retain(|item| item.last_received.is_none_or(|at| at < start));
    }
    items.sort_by(|a, b| (a.last_received, &a.name).cmp(&(b.last_received, &b.name)));
    let since = usage.nodes.iter().map(|node| node.since).max();
    Ok(Json(GroupActivityReport { items, since, nodes: usage.nodes, silent: usage.silent }))
}
