//! Named time ranges, which restrict a task to certain hours.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{ScheduleInput, ScheduleList, ScheduleView};
use posthouse_directory::{EtrnServer, TimeRange, TimeSchedule};

use super::relay::apply_audited;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

fn view(context: &HttpContext, name: String, range: TimeRange) -> ScheduleView {
    let uses = context.directory.get_all::<EtrnServer>().into_iter();
    let uses = uses.filter(|(_, etrn)| etrn.during.to_lowercase() == name.to_lowercase());
    let used_by = uses.map(|(_, etrn)| format!("ETRN server {}", etrn.server.host)).collect();
    let used_by = [used_by, super::collection::users_of_schedule(context, &name)].concat();
    let used_by = [used_by, super::queue::sending::users_of_schedule(context, &name)].concat();
    ScheduleView { name, times: range.times, description: range.description, used_by }
}

/// Lists the named time ranges.
#[operation(GET "/schedules", Read, operation_id = "list_schedules", tag = "settings")]
async fn list_times(State(context): State<Arc<HttpContext>>) -> Json<ScheduleList> {
    let all = context.directory.time_ranges().into_iter();
    Json(ScheduleList { items: all.map(|(name, range)| view(&context, name, range)).collect() })
}

/// Creates or replaces a named time range.
#[operation(PUT "/schedules/{name}", Full, operation_id = "put_schedule", tag = "settings")]
async fn put_times(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(name): PathParams<String>,
    Input(input): Input<ScheduleInput>,
) -> Result<Json<ScheduleView>, Problem> {
    let name = name.to_lowercase();
    if !TimeRange::is_valid_name(&name) {
        return Err(Problem::invalid(
            "name",
            "the name may contain only letters, digits, hyphens, underscores and dots",
        ));
    }
    let times = validate::line("times", &input.times)?;
    let parsed = TimeSchedule::parse(&times).map_err(|error| Problem::invalid("times", &error))?;
    if parsed == TimeSchedule::default() {
        return Err(Problem::invalid(
            "times",
            "enter at least one time range, such as Mon-Fri 08:00-18:00",
        ));
    }
    let description = validate::line("description", &input.description)?;
    let range = TimeRange { times, description };
    let text = format!("set the schedule {name} to {}", range.times);
    apply_audited(&context, caller, TimeRange::set(&name, Some(&range)), text).await?;
    Ok(Json(view(&context, name, range)))
}

/// Removes a time range. The time range must not be in use.
#[operation(DELETE "/schedules/{name}", Full, operation_id = "remove_schedule", tag = "settings",
    responses((status = 204)))]
async fn remove_times(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(name): PathParams<String>,
) -> Result<StatusCode, Problem> {
    // Only a missing time range is an error, so that one that cannot be decoded can still be
    // removed.
    let Some(range) = context.directory.time_range(&name).transpose() else {
        return Err(Problem::not_found("schedule"));
    };
    let uses = view(&context, name.clone(), range.unwrap_or_default()).used_by;
    if !uses.is_empty() {
        let text = format!("the schedule is used by: {}", uses.join(", "));
        return Err(Problem::invalid("name", &text));
    }
    apply_audited(
        &context,
        caller,
        TimeRange::set(&name, None),
        format!("deleted the schedule {name}"),
    )
    .await?;
    Ok(StatusCode::NO_CONTENT)
}
