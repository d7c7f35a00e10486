//! What a connection may do, in which order. Knows no socket, no clock and no directory: events in, actions out.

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

/// Searches that one connection may have under way.
pub(crate) const MAX_SEARCHES: usize = 4;
/// Paged searches that one connection may leave open; the oldest gives way.
const MAX_OPEN_PAGES: usize = 4;
/// Failed sign-ons after which a connection is closed.
const MAX_FAILURES: u32 = 5;
/// Longest name or SASL token in a bind, in bytes.
const MAX_NAME: usize = 1_024;

/// Who is signed on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Bound {
    pub(crate) account: AccountId,
    /// Authorization identity (RFC 4513 §5.2.1.8): `u:` and the address.
    pub(crate) identity: String,
}

/// A search to run.
#[derive(Debug, PartialEq)]
pub(crate) struct Job {
    pub(crate) id: i32,
    /// Who asks; `None`: a stranger, who is shown the root only.
    pub(crate) account: Option<AccountId>,
    pub(crate) request: LdapSearchRequest,
    pub(crate) controls: Controls,
    /// Rest of an earlier page.
    pub(crate) resume: Option<Rest>,
}

impl Job {
    /// Entries of one page, if there are several.
    pub(crate) fn page(&self) -> Option<usize> {
        self.controls.paged.as_ref().map(|paged| paged.size).filter(|size| *size > 0)
    }
}

/// Entries of a paged search that were not sent yet: those from `from` on.
#[derive(Clone, Debug)]
pub(crate) struct Rest {
    pub(crate) entries: Arc<Held<Entry>>,
    pub(crate) from: usize,
    /// How the last page ends: the client may have asked for fewer entries than there are.
    pub(crate) code: Code,
}

impl PartialEq for Rest {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.entries, &other.entries) && self.from == other.from
    }
}

/// How a search ended.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) id: i32,
    pub(crate) code: Code,
    pub(crate) message: String,
    pub(crate) rest: Option<Rest>,
    pub(crate) sorted: Option<Result<(), Unsorted>>,
    /// Position and number of entries of a list view.
    pub(crate) view: Option<Result<(u32, u32), NoView>>,
}

impl Ended {
    /// The end of a search that found nothing, or could not.
    pub(crate) fn with(id: i32, code: Code, message: impl Into<String>) -> Self {
        Self { id, code, message: message.into(), rest: None, sorted: None, view: None }
    }
}

/// What is to be done.
#[derive(Debug, PartialEq)]
pub(crate) enum Action {
    Send(Box<LdapMsg>),
    /// Begin TLS. What was read beyond the request is an attack.
    StartTls,
    /// Verify a password and report with [`Session::on_bind`].
    Password {
        id: i32,
        name: String,
        password: String,
    },
    /// Start (with a mechanism) or go on with a SASL exchange, and report with [`Session::on_bind`].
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
    /// End a search without an answer.
    Stop(i32),
    Close,
}

/// What comes of a bind.
#[derive(Debug)]
pub(crate) enum BindStep {
    /// SASL goes on with this challenge.
    Challenge(Vec<u8>),
    /// Signed on; last data of SASL.
    Done(Bound, Option<Vec<u8>>),
    Failed(Reason),
}

struct Page {
    cookie: Vec<u8>,
    request: LdapSearchRequest,
    rest: Rest,
}

/// One connection.
pub(crate) struct Session {
    tls: bool,
    bound: Option<Bound>,
    /// Mechanism of the SASL exchange that waits for the client.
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

    /// Whether the connection is under TLS.
    pub(crate) fn is_tls(&self) -> bool {
        self.tls
    }

    /// Who is signed on.
    pub(crate) fn bound(&self) -> Option<&Bound> {
        self.bound.as_ref()
    }

    /// Whether searches are under way.
    pub(crate) fn is_busy(&self) -> bool {
        !self.searches.is_empty()
    }

    /// A request came, of somebody who may still be signed on.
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
        // a bind ends what is under way, and whoever was signed on no longer is (RFC 4511 §4.2.1)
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
                    // anonymous, and a name without a password that would prove nothing (RFC 4513 §5.1.1, §5.1.2)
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

    /// A bind has come to an end, or SASL goes on.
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

    /// The rest of a paged search of this connection, if the request is the same but for its page.
    fn take_page(&mut self, cookie: &[u8], request: &LdapSearchRequest) -> Option<Rest> {
        let at = self.pages.iter().position(|page| page.cookie == cookie)?;
        let page = self.pages.remove(at)?;
        let same = |a: &LdapSearchRequest, b: &LdapSearchRequest| {
            (&a.base, &a.scope, &a.filter, &a.attrs, a.typesonly)
                == (&b.base, &b.scope, &b.filter, &b.attrs, b.typesonly)
        };
        same(&page.request, request).then_some(page.rest)
    }

    /// A search has ended. `nonce` becomes the cookie, if there is more.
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

    /// As abandon, but both operations are answered (RFC 3909 §2).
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

    /// TLS is on. Nothing that was said before counts (RFC 4513 §3.1.3).
    pub(crate) fn on_tls(&mut self) {
        *self = Self { failures: self.failures, ..Self::new(true) };
    }
}
