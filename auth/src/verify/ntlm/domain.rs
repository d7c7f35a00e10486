//! NTLM pass-through authentication to the domain that the cluster has joined.
//!
//! A domain controller keeps one Netlogon session per machine account, and all nodes share one
//! account. One node therefore holds the secure channel, and the others forward their requests to
//! it ([`NetlogonForwarder`]). A node that cannot reach that node contacts a controller itself.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::RwLock;
use posthouse_directory::{DirectoryUpdate, DocumentSpace, Sid};
use posthouse_netlogon::{
    LogonDeadlines, LogonError, NetlogonClient, NetworkLogon, ValidationInfo,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    sync::broadcast::{self, error::RecvError},
    time::Instant,
};

use super::{
    Key, NtlmError, TargetNames,
    channel_config::MachineChannelConfig,
    forwarder::{NetlogonForwarder, forward_request},
    status,
};
use crate::{
    AuthError,
    context::AuthContext,
    jobs::JobReceiver,
    machine_account::{self, MachineAccount},
    verify::password::{ControllerPool, ldap},
};

/// The part of a request's time limit that is reserved for the controller's response.
const RESPONSE_RESERVE: Duration = Duration::from_millis(500);
/// How long a node tries to reach a controller for a forwarded request. After this time, the node
/// that forwarded the request can contact a controller itself.
const FORWARDED_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The UserFlags bits for a guest logon and for use of the LM password (MS-NRPC §2.2.1.4.11).
const GUEST: u32 = 1;
const USED_LM: u32 = 8;
/// USER_SMARTCARD_REQUIRED (MS-SAMR §2.2.1.12) and the corresponding NTSTATUS.
const SMARTCARD_REQUIRED: u32 = 0x1000;
const STATUS_SMARTCARD_LOGON_REQUIRED: u32 = 0xc000_0250;

/// A request that one node forwards to another.
#[derive(Serialize, Deserialize)]
enum NetlogonRequest {
    /// Validates an NTLM response. The result is a [`ValidationInfo`].
    Logon(NetworkLogon),
    /// Checks that a controller responds. The result is its name.
    Check,
}

/// The Netlogon state for the joined domain, if there is one.
#[derive(Default)]
pub(crate) struct NtlmDomain {
    controllers: Arc<ControllerPool>,
    client: NetlogonClient,
    member: RwLock<Option<Arc<DomainMembership>>>,
    forwarder: RwLock<Option<Arc<dyn NetlogonForwarder>>>,
    /// Responds in place of a domain controller in tests.
    #[cfg(test)]
    pub(super) mock_controller: RwLock<Option<MockController>>,
}

#[cfg(test)]
pub(super) type MockController =
    Arc<dyn Fn(&NetworkLogon) -> Result<ValidationInfo, LogonError> + Send + Sync>;

/// The machine account and the server's NTLM target names.
struct DomainMembership {
    member: MachineAccount,
    names: TargetNames,
}

/// A user whom a domain controller has authenticated.
pub(crate) struct VerifiedLogon {
    /// The account name. `domain` is the NetBIOS name of its domain.
    pub(crate) account: String,
    pub(crate) domain: String,
    pub(crate) sid: Option<Sid>,
    pub(crate) session_key: Key,
}

impl NtlmDomain {
    /// Creates the state.
    pub(crate) fn new(controllers: Arc<ControllerPool>) -> Self {
        Self { controllers, ..Self::default() }
    }

    /// Returns the server's names in the domain, or `None` if the cluster has not joined one.
    pub(crate) fn names(&self) -> Option<TargetNames> {
        self.member.read().as_ref().map(|membership| membership.names.clone())
    }

    /// Sets the forwarder that is tried before a controller is contacted directly.
    pub(crate) fn set_forwarder(&self, forwarder: Arc<dyn NetlogonForwarder>) {
        *self.forwarder.write() = Some(forwarder);
    }

    /// Reloads the domain membership. If several domains are joined, the earliest is used, because
    /// a CHALLENGE can name only one.
    pub(crate) fn reload(&self, ctx: &AuthContext) {
        let members = machine_account::machine_accounts(&*ctx.directory).into_iter();
        let first = members.min_by_key(|member| (member.machine.joined, member.source.0));
        let found = first.map(|member| {
            let names = TargetNames {
                nb_computer: member.machine.computer().to_uppercase(),
                nb_domain: member.machine.netbios.clone(),
                dns_computer: ctx.options.host.clone(),
                dns_domain: member.machine.domain.clone(),
                member: true,
            };
            Arc::new(DomainMembership { member, names })
        });
        *self.member.write() = found;
    }

    /// Has a domain controller validate an NTLM response.
    pub(crate) async fn validate_logon(
        &self,
        ctx: &AuthContext,
        logon: NetworkLogon,
        deadline: Instant,
    ) -> Result<VerifiedLogon, AuthError> {
        let request = NetlogonRequest::Logon(logon);
        let result = match self.forward(&request, deadline).await {
            Some(result) => result,
            None => {
                let NetlogonRequest::Logon(logon) = &request else { return Err(AuthError::Busy) };
                let connect = deadline.checked_sub(RESPONSE_RESERVE).unwrap_or(deadline);
                self.validate_locally(ctx, logon, LogonDeadlines { connect, response: deadline })
                    .await
            }
        };
        check_validation(result.map_err(reason)?)
    }

    /// Returns the name of a responsive domain controller.
    pub(crate) async fn check(&self, ctx: &AuthContext) -> Result<String, LogonError> {
        let deadline = Instant::now() + ldap::TIMEOUT;
        match self.forward(&NetlogonRequest::Check, deadline).await {
            Some(result) => result,
            None => self.check_locally(ctx, deadline).await,
        }
    }

    /// Forwards a request to the node that holds the secure channel. Returns `None` if this node
    /// holds the channel or the request reached no controller, in which case the caller contacts a
    /// controller itself.
    async fn forward<T: DeserializeOwned>(
        &self,
        request: &NetlogonRequest,
        deadline: Instant,
    ) -> Option<Result<T, LogonError>> {
        let forwarder = self.forwarder.read().clone()?;
        let payload = serde_json::to_string(request).ok()?;
        let time_limit = deadline.saturating_duration_since(Instant::now());
        forward_request(&*forwarder, payload, time_limit).await
    }

    /// Handles a request forwarded by another node.
    pub(crate) async fn handle_forwarded(
        &self,
        ctx: &AuthContext,
        payload: &str,
    ) -> Result<Vec<u8>, String> {
        let request = serde_json::from_str(payload);
        let request =
            request.map_err(|_| "this version does not support the request".to_owned())?;
        let now = Instant::now();
        let (connect, answer) = (now + FORWARDED_CONNECT_TIMEOUT, now + ldap::TIMEOUT);
        let done = match request {
            NetlogonRequest::Logon(payload) => {
                let limits = LogonDeadlines { connect, response: answer };
                serde_json::to_vec(&self.validate_locally(ctx, &payload, limits).await)
            }
            NetlogonRequest::Check => serde_json::to_vec(&self.check_locally(ctx, connect).await),
        };
        done.map_err(|error| error.to_string())
    }

    async fn validate_locally(
        &self,
        ctx: &AuthContext,
        logon: &NetworkLogon,
        limits: LogonDeadlines,
    ) -> Result<ValidationInfo, LogonError> {
        #[cfg(test)]
        if let Some(mock) = self.mock_controller.read().clone() {
            return mock(logon);
        }
        let membership = self.require_membership()?;
        let channel = MachineChannelConfig {
            ctx,
            controllers: &self.controllers,
            member: &membership.member,
        };
        self.client.logon(&channel, logon, limits).await
    }

    async fn check_locally(&self, ctx: &AuthContext, reach: Instant) -> Result<String, LogonError> {
        let membership = self.require_membership()?;
        let channel = MachineChannelConfig {
            ctx,
            controllers: &self.controllers,
            member: &membership.member,
        };
        self.client.check(&channel, reach).await.map_err(LogonError::NotSent)
    }

    fn require_membership(&self) -> Result<Arc<DomainMembership>, LogonError> {
        let current = self.member.read().clone();
        let missing = || {
            LogonError::NotSent("this cluster has not joined an Active Directory domain".to_owned())
        };
        current.ok_or_else(missing)
    }
}

fn reason(failure: LogonError) -> AuthError {
    match failure {
        LogonError::Refused(code) => status::reason(code),
        LogonError::NotSent(text) | LogonError::OutcomeUnknown(text) => {
            AuthError::DirectoryDown(text)
        }
    }
}

fn check_validation(validation: ValidationInfo) -> Result<VerifiedLogon, AuthError> {
    let refused = |text: &str| Err(AuthError::Ntlm(NtlmError::ByController(text.to_owned())));
    let ValidationInfo { account, domain, user_flags, account_control, session_key, sid } =
        validation;
    if user_flags & GUEST != 0 {
        return refused("it authenticated the user as a guest");
    }
    if user_flags & USED_LM != 0 {
        return refused("it verified the LM password");
    }
    // Domain controllers enforce the smart card requirement only for interactive logons, not for
    // this network logon, so it is enforced here.
    if account_control & SMARTCARD_REQUIRED != 0 {
        return Err(status::reason(STATUS_SMARTCARD_LOGON_REQUIRED));
    }
    if account.is_empty() || domain.is_empty() {
        return refused("it returned no account name");
    }
    let sid = match sid.as_deref().map(Sid::from_bytes) {
        Some(None) => return refused("it returned an invalid SID"),
        sid => sid.flatten(),
    };
    Ok(VerifiedLogon { account, domain, sid, session_key })
}

/// Reloads the membership after every join, leave or machine account change, until the
/// authenticator is dropped.
pub(crate) async fn watch_membership(
    (domain, ctx): (Weak<NtlmDomain>, Weak<AuthContext>),
    mut updates: JobReceiver<broadcast::Receiver<DirectoryUpdate>>,
) {
    loop {
        match updates.recv().await {
            Ok(DirectoryUpdate::Document(DocumentSpace::MachineAccount))
            | Err(RecvError::Lagged(_)) => {
                let Some(domain) = domain.upgrade() else { return };
                let Some(ctx) = ctx.upgrade() else { return };
                domain.reload(&ctx);
                if domain.names().is_none() {
                    domain.client.close().await;
                }
            }
            Ok(_) => {}
            Err(RecvError::Closed) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guest_smartcard_and_nameless_validations_are_rejected() {
        let (account, domain) = ("alice".to_owned(), "EXAMPLE".to_owned());
        let good = ValidationInfo {
            account,
            domain,
            user_flags: 0x120,
            account_control: 0x10,
            session_key: Key::default(),
            sid: None,
        };
        assert!(check_validation(good.clone()).is_ok());
        for (bad, label) in [
            (ValidationInfo { user_flags: GUEST, ..good.clone() }, "ntlm_by_controller"),
            (ValidationInfo { user_flags: USED_LM, ..good.clone() }, "ntlm_by_controller"),
            (
                ValidationInfo { account_control: SMARTCARD_REQUIRED, ..good.clone() },
                "smartcard_only",
            ),
            (ValidationInfo { account: String::new(), ..good.clone() }, "ntlm_by_controller"),
            (ValidationInfo { sid: Some(vec![1]), ..good.clone() }, "ntlm_by_controller"),
            (ValidationInfo { domain: String::new(), ..good }, "ntlm_by_controller"),
        ] {
            assert_eq!(check_validation(bad).err().map(|reason| reason.label()), Some(label));
        }
    }
}
