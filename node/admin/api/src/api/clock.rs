//! The pause of expiry after a jump of the clock, and the confirmation that ends it.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{ClockConfirmation, ClockView};
use posthouse_cluster::Timestamp;
use posthouse_directory::GuardedTime;
use posthouse_health::findings;
use posthouse_mime::utc;

use super::relay::apply_audited;
use crate::{Caller, HttpContext, Input, Problem};

/// The maximum difference between the clock and the time that an administrator confirms.
const CONFIRMATION_TOLERANCE_MS: u64 = 3_600_000;

fn view(context: &HttpContext) -> ClockView {
    let status = context.directory.clock_status();
    ClockView {
        now: status.clock.0,
        guarded_time: status.guarded_time().0,
        paused: status.is_paused(),
    }
}

fn date(time: Timestamp) -> String {
    utc::format(time.seconds(), "%Y-%m-%d").unwrap_or_default()
}

/// Compares this node's clock with the guarded time, by which data expires.
#[operation(GET "/clock", Read, tag = "retention")]
async fn get_clock(State(context): State<Arc<HttpContext>>) -> Json<ClockView> {
    Json(view(&context))
}

/// Confirms that the clock is correct. Data that has expired by this time is then erased.
#[operation(POST "/clock/confirm", Full, tag = "retention")]
async fn confirm_clock(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ClockConfirmation>,
) -> Result<Json<ClockView>, Problem> {
    let status = context.directory.clock_status();
    if status.clock.0.abs_diff(input.now) > CONFIRMATION_TOLERANCE_MS {
        return Err(Problem::invalid("now", "the node's clock shows a different time"));
    }
    if status.clock < GuardedTime::EARLIEST {
        return Err(Problem::invalid(
            "now",
            "the date is earlier than this release: correct the clock",
        ));
    }
    check_other_clocks(&context).await?;
    let text = format!(
        "confirmed the clock at {} instead of {}{}",
        date(status.clock),
        date(status.guarded_time()),
        if input.restart_periods { ", and restarted all retention periods" } else { "" }
    );
    let change = status.confirmed(input.restart_periods).to_change();
    apply_audited(&context, caller, change, text).await?;
    Ok(Json(view(&context)))
}

/// The guarded time applies to the whole cluster, so one wrong clock must not move it.
async fn check_other_clocks(context: &HttpContext) -> Result<(), Problem> {
    let nodes = context.cluster.status().await?.nodes;
    let reachable = nodes.iter().filter(|node| node.reachable);
    let differences: Vec<_> = reachable.filter_map(|node| node.clock_difference_ms).collect();
    if most_clocks_agree(&differences) {
        return Ok(());
    }
    let reason = "this node's clock differs from those of other nodes by more than an hour";
    let remedy = "Compare the clocks with posthouse cluster status, and correct the wrong ones.";
    Err(Problem::new(StatusCode::CONFLICT, "clock", reason.to_owned()).remedy(remedy.to_owned()))
}

/// `differences_ms` includes this node. A tie is not enough, because either side may be wrong.
fn most_clocks_agree(differences_ms: &[i64]) -> bool {
    let agreeing =
        differences_ms.iter().filter(|ms| ms.unsigned_abs() <= CONFIRMATION_TOLERANCE_MS);
    differences_ms.is_empty() || agreeing.count() * 2 > differences_ms.len()
}

/// Fails while expiry is paused.
pub(super) fn check_not_paused(context: &HttpContext) -> Result<(), Problem> {
    let Some(paused) = findings::expiry_paused(&context.health) else { return Ok(()) };
    Err(Problem::new(StatusCode::CONFLICT, "expiry_paused", paused.message).remedy(paused.remedy))
}

#[cfg(test)]
mod tests {
    use super::most_clocks_agree;

    #[test]
    fn confirmation_needs_a_majority_of_the_clocks() {
        const DAY: i64 = 86_400_000;
        assert!(most_clocks_agree(&[0]));
        assert!(most_clocks_agree(&[0, -5_000, DAY]));
        assert!(!most_clocks_agree(&[0, DAY]));
        assert!(!most_clocks_agree(&[0, -DAY, -DAY]));
    }
}
