//! The status of a task and its percentage, which Exchange keeps consistent.

use serde_json::json;

use super::{Record, TaskPatch};
use crate::merge::text;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskStatus {
    NotStarted,
    InProgress,
    Completed,
    WaitingOnOthers,
    /// A cancelled task also has this status.
    Deferred,
}

/// The statuses that iCalendar lacks, with their stored names.
pub(super) const REFINED: [(TaskStatus, &str); 2] =
    [(TaskStatus::WaitingOnOthers, "WAITING"), (TaskStatus::Deferred, "DEFERRED")];

impl Record<'_> {
    pub(super) fn status(&self) -> TaskStatus {
        match text(&self.json["progress"]) {
            "completed" => TaskStatus::Completed,
            "in-process" => TaskStatus::InProgress,
            "cancelled" | "failed" => TaskStatus::Deferred,
            _ => self.refined_status.unwrap_or(TaskStatus::NotStarted),
        }
    }

    pub(super) fn percent_complete(&self) -> u8 {
        let stored = self.json["percentComplete"].as_u64().and_then(|one| one.try_into().ok());
        if self.is_complete() { 100 } else { stored.unwrap_or(0) }
    }

    pub(super) fn set_progress(&mut self, patch: &TaskPatch) {
        use TaskStatus::*;
        let old = self.status();
        let percent = patch.percent_complete.filter(|new| *new != self.percent_complete());
        let is_complete = patch.is_complete.filter(|_| patch.status.is_none());
        let implied = match (percent, is_complete, old) {
            (Some(100), ..) => Completed,
            (Some(1..), _, Completed) => InProgress,
            (None, Some(true), _) => Completed,
            (Some(0), _, Completed) | (_, Some(false), Completed) => NotStarted,
            (Some(0), _, InProgress) if patch.status.is_none() => NotStarted,
            (Some(1..), _, NotStarted) => InProgress,
            _ => old,
        };
        let new = patch.status.filter(|new| *new != old).unwrap_or(implied);
        if new != old {
            self.json["progress"] = json!(match new {
                Completed => "completed",
                InProgress => "in-process",
                NotStarted | WaitingOnOthers | Deferred => "needs-action",
            });
            self.refined_status = Some(new);
            if old == Completed || matches!(new, Completed | NotStarted) {
                self.json["percentComplete"] = json!((new == Completed).then_some(100));
            }
        }
        if let Some(percent) = percent.filter(|_| new != Completed) {
            self.json["percentComplete"] = json!(percent);
        }
    }
}
