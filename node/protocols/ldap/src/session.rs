//! The LDAP session state machine, which decides what a connection may do and in which order. It
//! has no socket, clock or directory: it takes events and returns actions.

mod reply;
#[cfg(test)]
mod tests;

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use ldap3_proto::proto::{
    LdapBindCred, LdapBindRequest, LdapCompareRequest, LdapExtendedRequest, LdapMsg, LdapOp,
    LdapResultCode as Code, LdapSearchRequest, LdapSearchScope as Scope, OID_WHOAMI,
};
use posthouse_auth::Reason;
use posthouse_directory::AccountId;

use crate::{
    ber::Elements,
    codec::{Operation, Request},
    controls::{self, Controls, NoView, Paged, Unsorted},
    held::Held,
    tree::Entry,
};
pub(crate) use reply::{Answer, notice};

/// StartTLS (RFC 4511 §4.14.1).
pub(crate) const START_TLS: &str = "1.3.6.1.4.1.1466.20037";
/// Cancel (RFC 3909).
pub(crate) const CANCEL: &str = "1.3.6.1.1.8";

/// The maximum number of outstanding searches per connection.
pub(crate) const MAX_SEARCHES: usize = 4;
/// The maximum number of open paged searches per connection. The oldest is evicted first.
const MAX_OPEN_PAGES: usize = 4;
/// The number of failed binds after which the connection is closed.
const MAX_FAILURES: u32 = 5;
/// The maximum length of the name in a bind request, in bytes.
const MAX_NAME: usize = 1_024;

/// The user as whom the connection is bound.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Bound {
    pub(crate) account: AccountId,
    /// The authorization identity (RFC 4513 §5.2.1.8): `u:` followed by the address.
    pub(crate) identity: String,
}

/// A search to run.
#[derive(Debug, PartialEq)]
pub(crate) struct Job {
    pub(crate) id: i32,
    /// The bound user, or `None` for an unauthenticated client, which may read only the root DSE.
    pub(crate) account: Option<AccountId>,
    pub(crate) request: LdapSearchRequest,
    pub(crate) controls: Controls,
    /// The remaining results of a paged search that this request continues.
    pub(crate) resume: Option<Rest>,
}

impl Job {
    /// Returns the page size if the search is paged.
    pub(crate) fn page(&self) -> Option<usize> {
        self.controls.paged.as_ref().map(|paged| paged.size).filter(|size| *size > 0)
    }
}

/// The results of a paged search. The entries starting at `from` have not been sent yet.
#[derive(Clone, Debug)]
pub(crate) struct Rest {
    pub(crate) entries: Arc<Held<Entry>>,
    pub(crate) from: usize,
    /// The result code of the last page, which reflects the client's size limit.
    pub(crate) code: Code,
}

impl PartialEq for Rest {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.entries, &other.entries) && self.from == other.from
    }
}

/// The result of a search.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) id: i32,
    pub(crate) code: Code,
    pub(crate) message: String,
    pub(crate) rest: Option<Rest>,
    pub(crate) sorted: Option<Result<(), Unsorted>>,
    /// The target position and the list size of a virtual list view.
    pub(crate) view: Option<Result<(u32, u32), NoView>>,
}

impl Ended {
    /// Creates a result without response controls or remaining entries.
    pub(crate) fn with(id: i32, code: Code, message: impl Into<String>) -> Self {
        Self { id, code, message: message.into(), rest: None, sorted: None, view: None }
    }
}

/// An action that the connection performs for the session.
#[derive(Debug, PartialEq)]
pub(crate) enum Action {
    Send(Box<LdapMsg>),
    /// Starts TLS. Any data buffered after the request is treated as an injection attack.
    StartTls,
    /// Verifies a password. The result is reported to [`LdapSession::on_bind`].
    Password {
        id: i32,
        name: String,
        password: String,
    },
    /// Starts a SASL exchange if `mechanism` is set, and otherwise continues it. The result is
    /// reported to [`LdapSession::on_bind`].
    Sasl {
        id: i32,
        mechanism: Option<String>,
        token: Vec<u8>,
    },
    Search(Box<Job>),
    Compare {
        id: i32,
        request: LdapCompareRequest,
    },
    /// Cancels a search without sending a response.
    Stop(i32),
    Close,
}

/// The result of one step of a bind.
#[derive(Debug)]
pub(crate) enum BindStep {
    /// The SASL exchange continues with this challenge.
    Challenge(Vec<u8>),
    /// The bind succeeded, with optional final SASL data.
    Done(Bound, Option<Vec<u8>>),
    Failed(Reason),
}

struct Page {
    cookie: Vec<u8>,
    request: LdapSearchRequest,
    rest: Rest,
}

/// The protocol state of one connection.
pub(crate) struct Session {
    tls: bool,
    bound: Option<Bound>,
    /// The mechanism of the SASL exchange that is waiting for the client.
    sasl: Option<String>,
    failures: u32,
    searches: HashMap<i32, Option<LdapSearchRequest>>,
    pages: VecDeque<Page>,
}

impl Session {
    pub(crate) fn new(tls: bool) -> Self {
        Self {
            tls,
            bound: None,
            sasl: None,
            failures: 0,
            searches: HashMap::new(),
            pages: VecDeque::new(),
        }
    }

    pub(crate) fn is_tls(&self) -> bool {
        self.tls
    }

    pub(crate) fn bound(&self) -> Option<&Bound> {
        self.bound.as_ref()
    }

    /// Returns whether any search is outstanding.
    pub(crate) fn is_busy(&self) -> bool {
        !self.searches.is_empty()
    }

    /// Handles a request. The caller has checked that the bound user's session has not been
    /// revoked.
    pub(crate) fn on_request(&mut self, request: Request) -> Vec<Action> {
        let answer = Answer::to(request.id, request.operation);
        if request.operation == Operation::Unbind {
            return vec![Action::Close];
        }
        if self.searches.contains_key(&request.id) {
            let text = "a message ID is used twice";
            return vec![Action::Send(Box::new(notice(Code::ProtocolError, text))), Action::Close];
        }
        let controls =
            match Controls::read(&request.controls, request.operation, self.bound.is_some()) {
                Ok(controls) => controls,
                Err((code, text)) => return answer.refuse(code, text),
            };
        let Some(op) = request.op else {
            return answer.refuse(Code::ProtocolError, "the request makes no sense");
        };
        if self.sasl.is_some() && !matches!(op, LdapOp::BindRequest(_) | LdapOp::AbandonRequest(_))
        {
            return answer.refuse(Code::OperationsError, "the sign-on is not finished");
        }
        match op {
            LdapOp::BindRequest(bind) => self.bind(answer, bind),
            LdapOp::SearchRequest(search) => self.search(answer, search, controls),
            LdapOp::CompareRequest(request) => self.compare(answer, request),
            LdapOp::AbandonRequest(id) => self.abandon(id),
            LdapOp::ExtendedRequest(extended) => self.extended(answer, &extended),
            _ => answer.refuse(Code::UnwillingToPerform, "the address book is for reading"),
        }
    }

    fn bind(&mut self, answer: Answer, bind: LdapBindRequest) -> Vec<Action> {
        // A bind abandons outstanding operations and resets the connection to anonymous
        // (RFC 4511 §4.2.1).
        let mut actions: Vec<Action> =
            self.searches.drain().map(|(id, _)| Action::Stop(id)).collect();
        self.bound = None;
        self.pages.clear();
        let refuse = |mut actions: Vec<Action>, code, text| {
            actions.extend(answer.refuse(code, text));
            actions
        };
        if bind.version != 3 {
            return refuse(actions, Code::ProtocolError, "only version 3 is spoken here");
        }
        if bind.dn.len() > MAX_NAME {
            self.sasl = None;
            return refuse(actions, Code::InvalidDNSyntax, "the name is too long");
        }
        match bind.cred {
            LdapBindCred::Simple(password) => {
                self.sasl = None;
                let empty = (bind.dn.is_empty(), password.is_empty());
                if !self.tls {
                    return refuse(
                        actions,
                        Code::ConfidentialityRequired,
                        "passwords need TLS: StartTLS or LDAPS",
                    );
                }
                match empty {
                    // Reject anonymous binds and unauthenticated binds, which have a name but no
                    // password (RFC 4513 §5.1.1, §5.1.2).
                    (true, _) => refuse(
                        actions,
                        Code::InappropriateAuthentication,
                        "sign on with a name and a password",
                    ),
                    (false, true) => {
                        refuse(actions, Code::UnwillingToPerform, "the password is empty")
                    }
                    (false, false) => {
                        actions.push(Action::Password { id: answer.id(), name: bind.dn, password });
                        actions
                    }
                }
            }
            LdapBindCred::SASL(sasl) => {
                let goes_on = self.sasl.as_deref() == Some(sasl.mechanism.as_str());
                self.sasl = None;
                if sasl.mechanism.is_empty() || sasl.mechanism.len() > 64 {
                    return refuse(
                        actions,
                        Code::AuthMethodNotSupported,
                        "the mechanism is not supported",
                    );
                }
                let mechanism = (!goes_on).then(|| sasl.mechanism.clone());
                self.sasl = Some(sasl.mechanism);
                actions.push(Action::Sasl { id: answer.id(), mechanism, token: sasl.credentials });
                actions
            }
            LdapBindCred::Unsupported => {
                self.sasl = None;
                refuse(actions, Code::AuthMethodNotSupported, "sign on by password or SASL")
            }
        }
    }

    /// Handles the result of a bind, or the next SASL challenge.
    pub(crate) fn on_bind(&mut self, id: i32, step: BindStep) -> Vec<Action> {
        let answer = Answer::to(id, Operation::Bind);
        match step {
            BindStep::Challenge(data) => answer.bind(Code::SaslBindInProgress, "", Some(data)),
            BindStep::Done(bound, last) => {
                self.sasl = None;
                self.failures = 0;
                self.bound = Some(bound);
                answer.bind(Code::Success, "", last)
            }
            BindStep::Failed(reason) => {
                self.sasl = None;
                self.failures += 1;
                let mut actions = answer.bind(self.code_of(&reason), reason.public(), None);
                if self.failures >= MAX_FAILURES {
                    let text = "too many failed sign-ons";
                    actions.push(Action::Send(Box::new(notice(Code::UnwillingToPerform, text))));
                    actions.push(Action::Close);
                }
                actions
            }
        }
    }

    fn code_of(&self, reason: &Reason) -> Code {
        match reason {
            reason if reason.is_temporary() => Code::Unavailable,
            Reason::NotAvailable(_) if !self.tls => Code::ConfidentialityRequired,
            Reason::NotAvailable(_) => Code::AuthMethodNotSupported,
            _ => Code::InvalidCredentials,
        }
    }

    fn search(
        &mut self,
        answer: Answer,
        request: LdapSearchRequest,
        controls: Controls,
    ) -> Vec<Action> {
        let is_root = request.base.trim().is_empty() && request.scope == Scope::Base;
        if self.bound.is_none() && !is_root {
            return answer.refuse(Code::InsufficentAccessRights, "sign on first");
        }
        if self.searches.len() >= MAX_SEARCHES {
            return answer.refuse(Code::Busy, "too many searches at a time");
        }
        let mut resume = None;
        if let Some(Paged { size, cookie }) =
            controls.paged.as_ref().filter(|p| !p.cookie.is_empty())
        {
            let Some(rest) = self.take_page(cookie, &request) else {
                return answer.refuse(Code::UnwillingToPerform, "the cookie is not of this search");
            };
            if *size == 0 {
                let last = vec![controls::page(Vec::new())];
                return answer.search_done(Code::Success, "", last);
            }
            resume = Some(rest);
        }
        let id = answer.id();
        let paged = controls.paged.is_some().then(|| request.clone());
        self.searches.insert(id, paged);
        let account = self.bound.as_ref().map(|bound| bound.account);
        vec![Action::Search(Box::new(Job { id, account, request, controls, resume }))]
    }

    /// Takes the remaining results for a cookie of this connection, provided that the request
    /// matches the original search.
    fn take_page(&mut self, cookie: &[u8], request: &LdapSearchRequest) -> Option<Rest> {
        let at = self.pages.iter().position(|page| page.cookie == cookie)?;
        let page = self.pages.remove(at)?;
        let same = |a: &LdapSearchRequest, b: &LdapSearchRequest| {
            (&a.base, &a.scope, &a.filter, &a.attrs, a.typesonly)
                == (&b.base, &b.scope, &b.filter, &b.attrs, b.typesonly)
        };
        same(&page.request, request).then_some(page.rest)
    }

    /// Handles the end of a search. `nonce` becomes the cookie if more pages remain.
    pub(crate) fn on_search(&mut self, ended: Ended, nonce: u128) -> Vec<Action> {
        let Some(request) = self.searches.remove(&ended.id) else { return Vec::new() };
        let mut controls = Vec::new();
        if let Some(request) = request {
            let mut cookie = Vec::new();
            if let Some(rest) = ended.rest {
                cookie = nonce.to_be_bytes().to_vec();
                if self.pages.len() >= MAX_OPEN_PAGES {
                    self.pages.pop_front();
                }
                self.pages.push_back(Page { cookie: cookie.clone(), request, rest });
            }
            controls.push(controls::page(cookie));
        }
        controls.extend(ended.sorted.as_ref().map(controls::sort_result));
        controls.extend(ended.view.map(controls::view_result));
        Answer::to(ended.id, Operation::Search).search_done(ended.code, &ended.message, controls)
    }

    fn compare(&mut self, answer: Answer, request: LdapCompareRequest) -> Vec<Action> {
        match self.bound {
            None => answer.refuse(Code::InsufficentAccessRights, "sign on first"),
            Some(_) => vec![Action::Compare { id: answer.id(), request }],
        }
    }

    fn abandon(&mut self, id: i32) -> Vec<Action> {
        self.searches.remove(&id).map(|_| Action::Stop(id)).into_iter().collect()
    }

    fn extended(&mut self, answer: Answer, extended: &LdapExtendedRequest) -> Vec<Action> {
        match extended.name.as_str() {
            START_TLS if self.tls => answer.refuse(Code::OperationsError, "TLS is on already"),
            START_TLS if self.is_busy() => {
                answer.refuse(Code::OperationsError, "wait for the searches that are under way")
            }
            START_TLS => {
                let mut actions = answer.extended(Some(START_TLS), None);
                actions.push(Action::StartTls);
                actions
            }
            OID_WHOAMI => {
                let identity = self.bound.as_ref().map(|b| b.identity.clone()).unwrap_or_default();
                answer.extended(None, Some(identity.into_bytes()))
            }
            CANCEL => self.cancel(answer, extended.value.as_deref().unwrap_or_default()),
            _ => answer.refuse(Code::ProtocolError, "the extended operation is not supported"),
        }
    }

    /// Cancels a search. Unlike Abandon, both operations receive a response (RFC 3909 §2).
    fn cancel(&mut self, answer: Answer, value: &[u8]) -> Vec<Action> {
        let id = Elements::within(value, 0x30).and_then(|mut inside| inside.integer(0x02));
        let Some(id) = id.and_then(|id| i32::try_from(id).ok()) else {
            return answer.refuse(Code::ProtocolError, "the request makes no sense");
        };
        if self.searches.remove(&id).is_none() {
            return answer.refuse(Code::NoSuchOperation, "nothing of that number is under way");
        }
        let mut actions = vec![Action::Stop(id)];
        actions.extend(Answer::to(id, Operation::Search).refuse(Code::Canceled, ""));
        actions.extend(answer.extended(None, None));
        actions
    }

    /// Resets the session after the TLS handshake, discarding all earlier state except the failure
    /// count (RFC 4513 §3.1.3).
    pub(crate) fn on_tls(&mut self) {
        *self = Self { failures: self.failures, ..Self::new(true) };
    }
}
