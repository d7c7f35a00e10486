//! The top of the status screen: the verdict, and as many findings as fit.

use posthouse_api_types::StatusProblem;

use super::{MARGIN, Overview, TEXT_COLUMNS};
use crate::{
    layout::{labelled, wrap, wrap_within},
    units::format_count,
};

/// The height of a finding when there is no room for all of them in full.
const BRIEF_LINES: usize = 2;

/// Renders the verdict and the findings, critical ones first, in at most `height` lines.
pub(super) fn lines(overview: &Overview, height: usize) -> Vec<String> {
    let mut problems = Vec::from_iter(&overview.status.problems);
    problems.sort_by_key(|problem| !problem.grave);
    let mut lines = labelled("Health", MARGIN, vec![verdict(overview)]);

    let full: Vec<_> = problems.iter().copied().flat_map(in_full).take(height).collect();
    if lines.len() + full.len() <= height {
        lines.extend(full);
        return lines;
    }
    let mut omitted = problems.len();
    for problem in problems {
        let brief = wrap_within(&problem.message, TEXT_COLUMNS, BRIEF_LINES);
        // The last line is reserved for the reference to the full list.
        if lines.len() + brief.len() >= height {
            break;
        }
        lines.extend(with_severity(problem, brief));
        omitted -= 1;
    }
    let reference = match omitted {
        0 => "`posthouse alert list` shows the remedies.".to_owned(),
        _ => format!("{omitted} more: `posthouse alert list` shows all, with remedies."),
    };
    lines.extend(labelled("", MARGIN, vec![reference]));
    lines
}

/// Counts the findings by severity. Returns `None` if there are none.
pub(super) fn tally<'a>(problems: impl Iterator<Item = &'a StatusProblem>) -> Option<String> {
    let (critical, warnings): (Vec<&StatusProblem>, Vec<_>) =
        problems.partition(|problem| problem.grave);
    let warnings_text = format_count(warnings.len(), "warning", "warnings");
    match (critical.len(), warnings.len()) {
        (0, 0) => None,
        (0, _) => Some(warnings_text),
        (critical, 0) => Some(format!("{critical} CRITICAL")),
        (critical, _) => Some(format!("{critical} CRITICAL, {warnings_text}")),
    }
}

fn verdict(Overview { status, cluster, sources, today }: &Overview) -> String {
    let is_complete = cluster.is_ok() && sources.is_ok() && today.is_ok();
    match tally(status.problems.iter()) {
        Some(tally) => tally,
        None if !status.ready => "this node is NOT READY".to_owned(),
        None if !is_complete => "no problems found, but some parts were not read".to_owned(),
        None => "OK, no problems found".to_owned(),
    }
}

fn in_full(problem: &StatusProblem) -> Vec<String> {
    let mut text = wrap(&problem.message, TEXT_COLUMNS);
    if !problem.remedy.is_empty() {
        text.extend(wrap(&format!("Remedy: {}", problem.remedy), TEXT_COLUMNS));
    }
    with_severity(problem, text)
}

fn with_severity(problem: &StatusProblem, text: Vec<String>) -> Vec<String> {
    labelled(if problem.grave { "  CRITICAL" } else { "  warning" }, MARGIN, text)
}
