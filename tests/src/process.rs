//! Starts programs that need a predictable share of the processor.

use std::process::Command;

/// Prepares a command that runs in a session of its own.
///
/// Linux divides processor time among sessions first, and then among their threads. Without its own
/// session, a program with one busy thread would compete with dozens of threads of other tests.
/// Signals for the test do not reach that session, so the kernel interrupts the program when the
/// test is killed.
pub fn in_own_session(program: &str) -> Command {
    let mut command = Command::new("setsid");
    command.args(["--wait", "setpriv", "--pdeathsig", "INT"]);
    // A shell starts its background jobs with SIGINT ignored.
    command.args(["env", "--default-signal=INT", program]);
    command
}
