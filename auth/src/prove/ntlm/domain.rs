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
use posthouse_directory::{Sid, Space, Update};
use posthouse_netlogon::{Client, Failure, Limits, Logon, Validation};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    sync::broadcast::{self, error::RecvError},
    time::Instant,
};

use super::{
    Key, NtlmRefusal, TargetNames,
    holder::{ChannelHolder, hand_over},
    status,
    way::Road,
};
use crate::{
    Reason,
    ground::Ground,
    machine::{self, Member},
    prove::password::ldap::{self, Binder},
};

/// The part of a request's time limit that is reserved for the controller's response.
const ANSWER: Duration = Duration::from_millis(500);
/// How long a node tries to reach a controller for a forwarded request. The requesting node can
/// then try by itself.
const FOR_OTHERS: Duration = Duration::from_secs(2);

/// The UserFlags bits for a guest logon and for use of the LM password (MS-NRPC §2.2.1.4.11).
const GUEST: u32 = 1;
const USED_LM: u32 = 8;
/// USER_SMARTCARD_REQUIRED (MS-SAMR §2.2.1.12) and the corresponding NTSTATUS.
const SMARTCARD_REQUIRED: u32 = 0x1000;
const STATUS_SMARTCARD_LOGON_REQUIRED: u32 = 0xc000_0250;

/// A request that one node forwards to another.
#[derive(Serialize, Deserialize)]
enum Errand {
    /// Validates an NTLM response. The result is a [`ValidationInfo`].
    Logon(Logon),
    /// Checks that a controller responds. The result is its name.
    Check,
}

/// The Netlogon state for the joined domain, if there is one.
#[derive(Default)]
pub(crate) struct Domain {
    binder: Arc<Binder>,
    client: Client,
    member: RwLock<Option<Arc<Membership>>>,
    holder: RwLock<Option<Arc<dyn ChannelHolder>>>,
    /// Responds in place of a domain controller in tests.
    #[cfg(test)]
    pub(super) pretended: RwLock<Option<Pretended>>,
}

#[cfg(test)]
pub(super) type Pretended = Arc<dyn Fn(&Logon) -> Result<Validation, Failure> + Send + Sync>;

/// The machine account and the server's NTLM target names.
struct Membership {
    member: Member,
    names: TargetNames,
}

/// A user whom a domain controller has authenticated.
pub(crate) struct Verified {
    /// The account name. `domain` is the NetBIOS name of its domain.
    pub(crate) account: String,
    pub(crate) domain: String,
    pub(crate) sid: Option<Sid>,
    pub(crate) session_key: Key,
}

impl Domain {
    /// Creates the state. `binder` is used to locate domain controllers.
    pub(crate) fn new(binder: Arc<Binder>) -> Self {
        Self { binder, ..Self::default() }
    }

    /// Returns the server's names in the domain, or `None` if the cluster has not joined one.
    pub(crate) fn names(&self) -> Option<TargetNames> {
        self.member.read().as_ref().map(|membership| membership.names.clone())
    }

    /// Sets the forwarder that is tried before a controller is contacted directly.
    pub(crate) fn set_holder(&self, holder: Arc<dyn ChannelHolder>) {
        *self.holder.write() = Some(holder);
    }

    /// Reloads the domain membership. If several domains are joined, the earliest is used, because
    /// a CHALLENGE can name only one.
    pub(crate) fn look(&self, ground: &Ground) {
        let members = machine::members(&*ground.people).into_iter();
        let first = members.min_by_key(|member| (member.machine.joined, member.source.0));
        let found = first.map(|member| {
            let names = TargetNames {
                nb_computer: member.machine.computer().to_uppercase(),
                nb_domain: member.machine.netbios.clone(),
                dns_computer: ground.options.host.clone(),
                dns_domain: member.machine.domain.clone(),
                member: true,
            };
            Arc::new(Membership { member, names })
        });
        *self.member.write() = found;
    }

    /// Has a domain controller validate an NTLM response. The response is submitted only once,
    /// whatever the result, because the controller counts failures.
    pub(crate) async fn ask(
        &self,
        ground: &Ground,
        question: Logon,
        deadline: Instant,
    ) -> Result<Verified, Reason> {
        let errand = Errand::Logon(question);
        let answer = match self.elsewhere(&errand, deadline).await {
            Some(answer) => answer,
            None => {
                let Errand::Logon(question) = &errand else { return Err(Reason::Busy) };
                let reach = deadline.checked_sub(ANSWER).unwrap_or(deadline);
                self.ask_here(ground, question, Limits { reach, answer: deadline }).await
            }
        };
        believed(answer.map_err(reason)?)
    }

    /// Returns the name of a responsive domain controller.
    pub(crate) async fn check(&self, ground: &Ground) -> Result<String, Failure> {
        let deadline = Instant::now() + ldap::TIMEOUT;
        match self.elsewhere(&Errand::Check, deadline).await {
            Some(answer) => answer,
            None => self.check_here(ground, deadline).await,
        }
    }

    /// Forwards a request to the node that holds the secure channel. Returns `None` if this node
    /// holds it or no controller was contacted.
    async fn elsewhere<T: DeserializeOwned>(
        &self,
        errand: &Errand,
        deadline: Instant,
    ) -> Option<Result<T, Failure>> {
        let holder = self.holder.read().clone()?;
        let question = serde_json::to_string(errand).ok()?;
        let patience = deadline.saturating_duration_since(Instant::now());
        hand_over(&*holder, question, patience).await
    }

    /// Handles a request forwarded by another node.
    pub(crate) async fn answer(&self, ground: &Ground, question: &str) -> Result<Vec<u8>, String> {
        let errand = serde_json::from_str(question);
        let errand = errand.map_err(|_| "this program does not know the question".to_owned())?;
        let now = Instant::now();
        let (reach, answer) = (now + FOR_OTHERS, now + ldap::TIMEOUT);
        let done = match errand {
            Errand::Logon(question) => {
                let limits = Limits { reach, answer };
                serde_json::to_vec(&self.ask_here(ground, &question, limits).await)
            }
            Errand::Check => serde_json::to_vec(&self.check_here(ground, reach).await),
        };
        done.map_err(|error| error.to_string())
    }

    async fn ask_here(
        &self,
        ground: &Ground,
        question: &Logon,
        limits: Limits,
    ) -> Result<Validation, Failure> {
        #[cfg(test)]
        if let Some(answer) = self.pretended.read().clone() {
            return answer(question);
        }
        let membership = self.present()?;
        let road = Road { ground, binder: &self.binder, member: &membership.member };
        self.client.logon(&road, question, limits).await
    }

    async fn check_here(&self, ground: &Ground, reach: Instant) -> Result<String, Failure> {
        let membership = self.present()?;
        let road = Road { ground, binder: &self.binder, member: &membership.member };
        self.client.check(&road, reach).await.map_err(Failure::NotAsked)
    }

    fn present(&self) -> Result<Arc<Membership>, Failure> {
        let present = self.member.read().clone();
        let missing = || Failure::NotAsked("this cluster is no member of a domain".to_owned());
        present.ok_or_else(missing)
    }
}

fn reason(failure: Failure) -> Reason {
    match failure {
        Failure::Refused(code) => status::reason(code),
        Failure::NotAsked(text) | Failure::Lost(text) => Reason::DirectoryDown(text),
    }
}

fn believed(validation: Validation) -> Result<Verified, Reason> {
    let refused = |text: &str| Err(Reason::Ntlm(NtlmRefusal::ByController(text.to_owned())));
    let Validation { account, domain, user_flags, account_control, session_key, sid } = validation;
    if user_flags & GUEST != 0 {
        return refused("it answers a guest");
    }
    if user_flags & USED_LM != 0 {
        return refused("it answers that the LM password was used");
    }
    // Domain controllers require the smart card only for interactive logons. A password that is not
    // allowed there is rejected here too.
    if account_control & SMARTCARD_REQUIRED != 0 {
        return Err(status::reason(STATUS_SMARTCARD_LOGON_REQUIRED));
    }
    if account.is_empty() || domain.is_empty() {
        return refused("it answers nobody");
    }
    let sid = match sid.as_deref().map(Sid::from_bytes) {
        Some(None) => return refused("it returned an invalid SID"),
        sid => sid.flatten(),
    };
    Ok(Verified { account, domain, sid, session_key })
}

/// Reloads the membership after every join, leave or machine account change, until the
/// authenticator is dropped.
pub(crate) async fn follow(
    domain: Weak<Domain>,
    ground: Weak<Ground>,
    mut updates: broadcast::Receiver<Update>,
) {
    loop {
        match updates.recv().await {
            Ok(Update::Document(Space::Machine)) | Err(RecvError::Lagged(_)) => {
                let Some(domain) = domain.upgrade() else { return };
                let Some(ground) = ground.upgrade() else { return };
                domain.look(&ground);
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
    fn guests_holders_of_cards_and_people_without_a_name_are_not_believed() {
        let (account, domain) = ("alice".to_owned(), "EXAMPLE".to_owned());
        let good = Validation {
            account,
            domain,
            user_flags: 0x120,
            account_control: 0x10,
            session_key: Key::default(),
            sid: None,
        };
        assert!(believed(good.clone()).is_ok());
        for (bad, label) in [
            (Validation { user_flags: GUEST, ..good.clone() }, "ntlm_by_controller"),
            (Validation { user_flags: USED_LM, ..good.clone() }, "ntlm_by_controller"),
            (Validation { account_control: SMARTCARD_REQUIRED, ..good.clone() }, "smartcard_only"),
            (Validation { account: String::new(), ..good.clone() }, "ntlm_by_controller"),
            (Validation { sid: Some(vec![1]), ..good.clone() }, "ntlm_by_controller"),
            (Validation { domain: String::new(), ..good }, "ntlm_by_controller"),
        ] {
            assert_eq!(believed(bad).err().map(|reason| reason.label()), Some(label));
        }
    }
}
