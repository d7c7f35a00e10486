//! Rotates the machine account's password without failing any login.
//!
//! 1. The new password is stored as pending, and its keys are added to the keytab of all nodes
//!    under their future key version.
//! 2. The password is changed on a writable domain controller.
//! 3. The pending password becomes current. The previous keys stay in the keytab for the overlap
//!    period, because clients cache tickets and other controllers replicate late.
//!
//! A crash between steps 1 and 3 leaves both passwords stored. [`Membership::finish_rotation`] then
//! determines which one the directory has.

use std::time::Duration;

use posthouse_directory::{Actor, Change, SourceId, key};
use posthouse_sources::join::{
    self, AccountState, JoinTarget, Machine, MachineKey, generate_machine_password,
};

use super::{MachineAccount, Membership, MembershipError, run_to_completion};

/// The time allowed for the other nodes to load the new keytab before the password is changed in
/// the external directory.
const PROPAGATION_DELAY: Duration = Duration::from_secs(1);

/// The result of a password rotation.
#[derive(Clone, Debug)]
pub struct RotateReport {
    /// The previous key version.
    pub before: u32,
    /// The new key version.
    pub after: u32,
    /// The time until which tickets for the previous keys are accepted, in milliseconds since the
    /// Unix epoch.
    pub overlap_until: u64,
}

impl Membership {
    /// Changes the password of a source's machine account. With `forget`, tickets for previous keys
    /// are rejected immediately instead of after the overlap period. Use it if a key may have been
    /// stolen, because a key allows forging a ticket for any user.
    ///
    /// # Errors
    /// See [`MembershipError`]. After an error, either the previous password is still valid or
    /// [`Membership::maintain`] completes the rotation later.
    pub async fn rotate(
        &self,
        actor: Actor,
        source: SourceId,
        forget: bool,
    ) -> Result<RotateReport, MembershipError> {
        let this = self.clone();
        run_to_completion(async move {
            let lease = this.lease().await?;
            let rotated = this.rotate_locked(actor, source, forget).await;
            drop(lease);
            rotated
        })
        .await
    }

    /// Implements [`Membership::rotate`]. The caller must hold the lease.
    pub(super) async fn rotate_locked(
        &self,
        actor: Actor,
        source: SourceId,
        forget: bool,
    ) -> Result<RotateReport, MembershipError> {
        let member = self.require_machine_account(source)?;
        if member.machine.pending.is_some() {
            let finished = self.finish_rotation(actor.clone(), member).await?;
            if !forget {
                return Ok(finished);
            }
        }
        let mut machine = self.require_machine_account(source)?.machine;
        let next =
            self.new_key(machine.current.kvno.saturating_add(1), &generate_machine_password());
        machine.pending = Some(MachineKey { forgets: forget, ..next });
        self.store_machine(actor.clone(), source, &machine, Vec::new()).await?;
        tokio::time::sleep(PROPAGATION_DELAY).await;
        self.finish_rotation(actor, MachineAccount { source, machine }).await
    }

    /// Completes a pending rotation, changing the password in the directory if that has not
    /// happened yet.
    pub(super) async fn finish_rotation(
        &self,
        actor: Actor,
        member: MachineAccount,
    ) -> Result<RotateReport, MembershipError> {
        let MachineAccount { source, mut machine } = member;
        let spec = self.source(source);
        let spec = spec.ok_or_else(|| MembershipError::NotJoined(machine.domain.clone()))?;
        let target = JoinTarget::from_source(&spec);
        let Some(pending) = machine.pending.clone() else {
            return Err(MembershipError::NotJoined(machine.domain));
        };
        let new = self.decrypt_password(&pending).ok_or(MembershipError::NoPassword)?;
        let old = self.decrypt_password(&machine.current).ok_or(MembershipError::NoPassword)?;
        let state = join::change_password(&target, &machine.account, &old, &new).await?;
        let report = self.promote_pending_key(&mut machine, pending, &state);
        let spec = self.with_machine_bind(&spec, &machine, &new);
        let text = format!(
            "rotated the password of the machine account {} in {} to key version {}",
            machine.account, machine.domain, report.after
        );
        let others = vec![Change::PutSource(Box::new(spec)), Change::Audit(text)];
        self.store_machine(actor, source, &machine, others).await?;
        tracing::info!(target: "security", account = machine.account, kvno = report.after,
            "machine account password rotated");
        Ok(report)
    }

    /// Returns the time until which keys that are retired now remain accepted.
    pub(super) fn overlap_end(&self) -> u64 {
        let hours = self.directory.integer(key::MACHINE_OVERLAP_HOURS);
        self.now().after(Duration::from_secs(hours.saturating_mul(3_600))).0
    }

    fn promote_pending_key(
        &self,
        machine: &mut Machine,
        pending: MachineKey,
        state: &AccountState,
    ) -> RotateReport {
        let until = if pending.forgets { self.now().0 } else { self.overlap_end() };
        let before = machine.current.kvno;
        let kvno = if state.kvno == 0 { pending.kvno } else { state.kvno };
        let forgets = pending.forgets;
        let previous = std::mem::replace(&mut machine.current, MachineKey { kvno, ..pending });
        machine.previous.push(MachineKey { until, ..previous });
        if forgets {
            machine.previous.clear();
        }
        machine.pending = None;
        RotateReport { before, after: kvno, overlap_until: until }
    }

    pub(super) fn require_machine_account(
        &self,
        source: SourceId,
    ) -> Result<MachineAccount, MembershipError> {
        self.machine_account(source)
            .ok_or_else(|| MembershipError::NotJoined("this directory".to_owned()))
    }
}
