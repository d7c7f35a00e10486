//! `posthouse spam evaluate`: the error rates of the spam filter on a domain's own mail.

use std::time::Duration;

use anyhow::{Result, bail};
use posthouse_filter::{
    api::{EvaluationState, SpamEvaluation, ThresholdErrors},
    spam_score::format_points,
};
use serde_json::json;

use crate::{CliSession, output::table, sharing};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn evaluate(session: &CliSession, domain: Option<&str>) -> Result<()> {
    let path = format!("domains/{}/spam-evaluation", sharing::domain(session, domain).await?);
    let mut run = session.preview_as::<SpamEvaluation>(&path, &json!({})).await?;
    while run.state == EvaluationState::Running {
        tokio::time::sleep(POLL_INTERVAL).await;
        let shown = run.done;
        run = session.get_as::<SpamEvaluation>(&path).await?;
        if !session.json && run.state == EvaluationState::Running && run.done > shown {
            say!("{} of {} messages", run.done, run.total);
        }
    }
    if session.json {
        session.print_object(&run.json)?;
    }
    if let Some(problem) = &run.problem {
        bail!("{problem}");
    }
    if !session.json {
        say!("{}", report(&run.body).join("\n"));
    }
    Ok(())
}

fn report(run: &SpamEvaluation) -> Vec<String> {
    let SpamEvaluation { trained, scored, scored_days, .. } = run;
    let share = |count: u32, of: u32| {
        format!("{count} ({:.1} %)", 100.0 * f64::from(count) / f64::from(of.max(1)))
    };
    let row = |row: &ThresholdErrors| {
        let mark = if row.is_configured { " (configured)" } else { "" };
        let threshold = format!("{}{mark}", format_points(row.score));
        vec![threshold, share(row.missed, scored.spam), share(row.false_positives, scored.ham)]
    };
    let mut rows = vec![["THRESHOLD", "MISSED SPAM", "FALSE POSITIVES"].map(String::from).to_vec()];
    rows.extend(run.thresholds.iter().map(row));
    let mut lines = vec![
        format!("Trained on {} legitimate and {} spam messages.", trained.ham, trained.spam),
        format!(
            "Scored {} legitimate and {} spam messages of the newest {scored_days} days.",
            scored.ham, scored.spam
        ),
    ];
    lines.extend(table(&rows));
    lines.push(run.note.clone());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_shows_each_error_as_a_share_of_its_own_class() {
        let run = json!({
            "domain": uuid::Uuid::nil(), "state": "complete", "started": 0, "done": 0, "total": 0,
            "problem": null, "note": "From folders.", "scored_days": 30,
            "trained": { "ham": 400, "spam": 200 }, "scored": { "ham": 200, "spam": 50 },
            "thresholds": [
                { "score": 50, "is_configured": false, "missed": 1, "false_positives": 3 },
                { "score": 60, "is_configured": true, "missed": 2, "false_positives": 1 },
            ],
        });
        let expected = [
            "Trained on 400 legitimate and 200 spam messages.",
            "Scored 200 legitimate and 50 spam messages of the newest 30 days.",
            "THRESHOLD         MISSED SPAM  FALSE POSITIVES",
            "5.0               1 (2.0 %)    3 (1.5 %)",
            "6.0 (configured)  2 (4.0 %)    1 (0.5 %)",
            "From folders.",
        ];
        assert_eq!(report(&serde_json::from_value(run).unwrap()), expected);
    }
}
