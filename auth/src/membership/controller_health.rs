//! The state of each domain controller, as findings of the health check and as metrics.

use std::collections::BTreeSet;

use posthouse_directory::{SourceKind, SourceSpec};
use posthouse_sources::{ControllerStatus, SourceError, check_controllers, join::Machine};

use super::{CheckStatus, MachineAccount, Membership, findings::Findings};

/// The time after which a rotation that is still pending counts as failed, in milliseconds.
const ROTATION_GRACE_MILLIS: u64 = 30_000;

pub(super) const READ_ONLY_REMEDY: &str = "Restore the connection to a writable domain controller. \
    Without one, a read-only controller serves only the members of the Allowed RODC Password \
    Replication Group, so add the machine account and the site's users to it.";

/// Exports the state of the controllers as this node sees them, and notices when it changes.
#[derive(Default)]
pub struct ControllerMonitor {
    /// The directory and the controller of each exported series.
    exported: BTreeSet<(String, String)>,
    /// The failed controllers and rotations at the last check.
    faults: BTreeSet<String>,
}

impl ControllerMonitor {
    /// Checks every controller without signing in. Returns whether a fault has begun or ended since
    /// the last call.
    pub async fn check(&mut self, membership: &Membership) -> bool {
        let (mut exported, mut faults) = (BTreeSet::new(), BTreeSet::new());
        for spec in membership.directory.ldap_sources().iter().filter(|spec| spec.enabled) {
            for status in check_controllers(spec, None).await.unwrap_or_default() {
                let series = (spec.name.clone(), status.controller.to_string());
                set_gauge(series.clone(), f64::from(u8::from(status.state.is_ok())));
                faults.extend(status.state.is_err().then(|| series.1.clone()));
                exported.insert(series);
            }
        }
        // A series cannot be removed, so one whose controller is no longer listed becomes unknown.
        self.exported.difference(&exported).for_each(|gone| set_gauge(gone.clone(), f64::NAN));
        let machines = membership.machine_accounts().into_iter().map(|member| member.machine);
        faults.extend(machines.filter(|it| membership.is_rotation_stuck(it)).map(|it| it.domain));
        let has_changed = faults != self.faults;
        *self = Self { exported, faults };
        has_changed
    }
}

fn set_gauge((directory, controller): (String, String), value: f64) {
    metrics::gauge!("posthouse_directory_controller_up", "directory" => directory, "controller" => controller)
        .set(value);
}

impl Membership {
    /// Adds a finding for each server of a source, and one for a rotation that keeps failing.
    pub(super) async fn check_each_controller(&self, spec: &SourceSpec, findings: &mut Findings) {
        let member = self.machine_account(spec.id);
        let password = member.as_ref().and_then(|_| self.auth.bind_password(spec));
        // A failed discovery is reported with the domain's controllers and its synchronisation.
        let statuses = check_controllers(spec, password.as_ref()).await.unwrap_or_default();
        report_controllers(spec.kind, &statuses, findings);
        if let Some(MachineAccount { machine, .. }) = member
            && self.is_rotation_stuck(&machine)
        {
            let detail = format!("the password of {} cannot be changed", machine.account);
            let remedy = "Make a writable domain controller reachable. To see the cause, run \
                 posthouse directory rotate-key.";
            findings.add("password", CheckStatus::Warning, detail, remedy);
        }
    }

    fn is_rotation_stuck(&self, machine: &Machine) -> bool {
        let began = machine.pending.as_ref().map(|key| key.made);
        began.is_some_and(|began| self.now().0.saturating_sub(began) > ROTATION_GRACE_MILLIS)
    }
}

fn report_controllers(kind: SourceKind, statuses: &[ControllerStatus], findings: &mut Findings) {
    let working: Vec<_> = statuses.iter().filter_map(|status| status.state.as_ref().ok()).collect();
    for ControllerStatus { controller, state } in statuses {
        let (verdict, detail, remedy) = match state {
            Ok(state) => {
                let read_only = if state.is_read_only { ", and is read-only" } else { "" };
                let password = match state.has_other_password {
                    true => "; it has not yet replicated the machine account's password",
                    false => "",
                };
                (CheckStatus::Ok, format!("{controller} is responding{read_only}{password}"), "")
            }
            // The only server's failure is the failure of the source, which is reported anyway.
            Err(_) if statuses.len() == 1 => continue,
            Err(SourceError::WrongPassword) => (
                CheckStatus::Warning,
                format!("{controller} does not accept the machine account"),
                "This ends when the controller has replicated the join or the new password. If it \
                 lasts, check the replication (repadmin /showrepl).",
            ),
            Err(error) => (CheckStatus::Warning, error.to_string(), error.remedy()),
        };
        findings.add("controller", verdict, detail, remedy);
    }
    let is_read_only = !working.is_empty() && working.iter().all(|state| state.is_read_only);
    if kind == SourceKind::ActiveDirectory && is_read_only && working.len() < statuses.len() {
        let detail = "only read-only domain controllers are usable, so no password can be changed";
        findings.add("controllers", CheckStatus::Warning, detail.to_owned(), READ_ONLY_REMEDY);
    }
}

#[cfg(test)]
mod tests {
    use posthouse_sources::{Controller, WorkingController};

    use super::*;

    #[test]
    fn each_controller_gets_a_finding() {
        let status = |host: &str, state| ControllerStatus {
            controller: Controller { host: host.into(), port: 389 },
            state,
        };
        let up = |is_read_only| Ok(WorkingController { is_read_only, has_other_password: false });
        let down = || Err(SourceError::Unreachable { host: "dc1:389".into(), cause: "".into() });
        for (first, second, expected) in [
            (up(false), up(true), &[][..]),
            (up(true), up(true), &[]),
            (down(), up(false), &["dc1:389 is not responding"]),
            (Err(SourceError::WrongPassword), up(false), &["dc1:389 does not accept"]),
            (down(), up(true), &["dc1:389 is not responding", "only read-only"]),
        ] {
            let mut findings = Findings::new("ad.test");
            let statuses = [status("dc1", first), status("dc2", second)];
            report_controllers(SourceKind::ActiveDirectory, &statuses, &mut findings);
            assert!(findings.all[1].detail.starts_with("dc2:389 is responding"));
            findings.all.retain(|finding| finding.verdict != CheckStatus::Ok);
            assert_eq!(findings.all.len(), expected.len(), "{:?}", findings.all);
            for (finding, start) in findings.all.iter().zip(expected) {
                assert!(finding.detail.starts_with(start) && !finding.remedy.is_empty());
            }
        }
    }
}
