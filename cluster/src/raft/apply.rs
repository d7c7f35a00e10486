//! Applies commands, and distinguishes a failing command from failing storage.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;

use super::skip_markers::{SkipMarkers, command_digest};
use crate::{AppliedPosition, Command, FailedEntry, MachineError, StateMachine, failpoint};

/// The result of a transaction on working storage.
pub(super) enum BatchOutcome {
    /// The response to each command.
    Applied(Vec<Bytes>),
    /// A command failed for this reason, and the transaction had no effect.
    RolledBack(String),
}

/// Applies `commands` in one transaction.
pub(super) fn apply_commands(
    machine: &mut dyn StateMachine,
    markers: &SkipMarkers,
    commands: &[Command],
    position: &AppliedPosition,
) -> Result<BatchOutcome, MachineError> {
    if commands.iter().any(|command| markers.of_command(command.index, &command.data).is_some()) {
        return Ok(BatchOutcome::RolledBack("an administrator has begun to skip it".into()));
    }
    failpoint::hit(failpoint::BEFORE_APPLY);
    let reason = match catch_unwind(AssertUnwindSafe(|| machine.apply(commands, position))) {
        Ok(Ok(responses)) if responses.len() == commands.len() => {
            failpoint::hit(failpoint::AFTER_APPLY);
            return Ok(BatchOutcome::Applied(responses));
        }
        Ok(Ok(_)) => "the number of responses does not match the number of commands".to_owned(),
        Ok(Err(error @ (MachineError::Statement(_) | MachineError::Corrupt(_)))) => {
            error.to_string()
        }
        Ok(Err(error)) => return Err(error),
        Err(_) => "internal error (panic)".to_owned(),
    };
    // A command that has taken effect must be neither repeated nor skipped.
    if machine.applied()?.as_ref() == Some(position) {
        let index = position.index;
        return Err(MachineError::Corrupt(format!(
            "after log entry {index} was applied: {reason}"
        )));
    }
    Ok(BatchOutcome::RolledBack(reason))
}

/// Logs the failure of `command` and returns the error that stops the state machine.
pub(super) fn entry_error(
    machine: &dyn StateMachine,
    command: &Command,
    reason: &str,
) -> MachineError {
    // The decoder may be the code that panics.
    let kind = catch_unwind(AssertUnwindSafe(|| machine.command_kind(&command.data)));
    let entry = FailedEntry {
        index: command.index,
        kind: kind.unwrap_or_else(|_| "unknown".to_owned()),
        digest: command_digest(&command.data),
    };
    tracing::error!(target: "error", reason, "{entry}");
    MachineError::Entry(entry)
}
