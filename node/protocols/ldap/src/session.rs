//! The LDAP session state machine, which decides what a connection may do and in which order. It
//! has no socket, clock or directory: it takes events and returns actions.

mod bind;
mod response;
#[cfg(test)]
mod tests;

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use ldap3_proto::proto::{
    LdapCompareRequest, LdapExtendedRequest, LdapMsg, LdapOp, LdapResultCode as Code,
    LdapSearchRequest, LdapSearchScope as Scope, OID_WHOAMI,
};
use posthouse_auth::AuthError;
use posthouse_directory::AccountId;

use crate::{
    ber::BerReader,
    codec::{LdapRequest, Operation},
    controls::{self, PagedResults, RequestControls, SortError, VlvError},
    entry::TreeEntry,
    result_pool::PooledList,
};
pub(crate) use response::{Responder, disconnect_notice};

/// StartTLS (RFC 4511 §4.14.1).
pub(crate) const START_TLS: &str = "1.3.6.1.4.1.1466.20037";
/// Cancel (RFC 3909).
pub(crate) const CANCEL: &str = "1.3.6.1.1.8";

/// The maximum number of outstanding searches per connection.
pub(crate) const MAX_SEARCHES: usize = 4;
/// The maximum number of open paged searches per connection. The oldest is evicted first.
const MAX_PAGED_SEARCHES: usize = 4;

/// The user as whom the connection is bound.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BoundUser {
    pub(crate) account: AccountId,
    /// The authorization identity (RFC 4513 §5.2.1.8): `u:` followed by the address.
    pub(crate) identity: String,
}

/// A search to run.
#[derive(Debug, PartialEq)]
pub(crate) struct SearchJob {
    pub(crate) id: i32,
    /// The bound user, or `None` for an unauthenticated client, which may read only the root DSE.
    pub(crate) account: Option<AccountId>,
    pub(crate) request: LdapSearchRequest,
    pub(crate) controls: RequestControls,
    /// The remaining results of a paged search that this request continues.
    pub(crate) resume: Option<RemainingResults>,
}

impl SearchJob {
    /// Returns the page size if the search is paged.
    pub(crate) fn page_size(&self) -> Option<usize> {
        self.controls.paged.as_ref().map(|paged| paged.size).filter(|size| *size > 0)
    }
}

/// The results of a paged search. The entries starting at `from` have not been sent yet.
#[derive(Clone, Debug)]
pub(crate) struct RemainingResults {
    pub(crate) entries: Arc<PooledList<TreeEntry>>,
    pub(crate) from: usize,
    /// The result code of the last page, which reflects the client's size limit.
    pub(crate) code: Code,
}

impl PartialEq for RemainingResults {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.entries, &other.entries) && self.from == other.from
    }
}

/// The result of a search.
#[derive(Debug)]
pub(crate) struct SearchDone {
    pub(crate) id: i32,
    pub(crate) code: Code,
    pub(crate) message: String,
    pub(crate) remaining: Option<RemainingResults>,
    pub(crate) sorted: Option<Result<(), SortError>>,
    /// The target position and the list size of a virtual list view.
    pub(crate) vlv: Option<Result<(u32, u32), VlvError>>,
}

impl SearchDone {
    /// Creates a result without response controls or remaining entries.
    pub(crate) fn new(id: i32, code: Code, message: impl Into<String>) -> Self {
        Self { id, code, message: message.into(), remaining: None, sorted: None, vlv: None }
    }
}

/// An action that the connection performs for the session.
#[derive(Debug, PartialEq)]
pub(crate) enum SessionAction {
    Send(Box<LdapMsg>),
    /// Starts TLS. Any data buffered after the request is treated as an injection attack.
    StartTls,
    /// Verifies a password. The result is reported to [`LdapSession::on_bind`].
    VerifyPassword {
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
    Search(Box<SearchJob>),
    Compare {
        id: i32,
        request: LdapCompareRequest,
    },
    /// Cancels a search without sending a response.
    AbandonSearch(i32),
    Close,
}

/// The result of one step of a bind.
#[derive(Debug)]
pub(crate) enum BindStep {
    /// The SASL exchange continues with this challenge.
    Challenge(Vec<u8>),
    /// The bind succeeded, with optional final SASL data.
    Done(BoundUser, Option<Vec<u8>>),
    Failed(AuthError),
}

struct PagedSearch {
    cookie: Vec<u8>,
    request: LdapSearchRequest,
    remaining: RemainingResults,
}

/// The protocol state of one connection.
pub(crate) struct LdapSession {
    tls: bool,
    bound: Option<BoundUser>,
    /// The mechanism of the SASL exchange that is waiting for the client.
    sasl: Option<String>,
    failures: u32,
    searches: HashMap<i32, Option<LdapSearchRequest>>,
    paged_searches: VecDeque<PagedSearch>,
}

impl LdapSession {
    pub(crate) fn new(tls: bool) -> Self {
        Self {
            tls,
            bound: None,
            sasl: None,
            failures: 0,
            searches: HashMap::new(),
            paged_searches: VecDeque::new(),
        }
    }

    pub(crate) fn is_tls(&self) -> bool {
        self.tls
    }

    pub(crate) fn bound(&self) -> Option<&BoundUser> {
        self.bound.as_ref()
    }

    /// Returns whether any search is outstanding.
    pub(crate) fn is_busy(&self) -> bool {
        !self.searches.is_empty()
    }

    /// Handles a request. The caller has checked that the bound user's session has not been
    /// revoked.
    pub(crate) fn on_request(&mut self, request: LdapRequest) -> Vec<SessionAction> {
        let responder = Responder::new(request.id, request.operation);
        if request.operation == Operation::Unbind {
            return vec![SessionAction::Close];
        }
        if self.searches.contains_key(&request.id) {
            let text = "duplicate message ID";
            return vec![
                SessionAction::Send(Box::new(disconnect_notice(Code::ProtocolError, text))),
                SessionAction::Close,
            ];
        }
        let controls = match RequestControls::parse(
            &request.controls,
            request.operation,
            self.bound.is_some(),
        ) {
            Ok(controls) => controls,
            Err((code, text)) => return responder.result(code, text),
        };
        let Some(op) = request.op else {
            return responder.result(Code::ProtocolError, "malformed request");
        };
        if self.sasl.is_some() && !matches!(op, LdapOp::BindRequest(_) | LdapOp::AbandonRequest(_))
        {
            return responder.result(Code::OperationsError, "a SASL bind is in progress");
        }
        match op {
            LdapOp::BindRequest(bind) => self.bind(responder, bind),
            LdapOp::SearchRequest(search) => self.search(responder, search, controls),
            LdapOp::CompareRequest(request) => self.compare(responder, request),
            LdapOp::AbandonRequest(id) => self.abandon(id),
            LdapOp::ExtendedRequest(extended) => self.extended(responder, &extended),
            _ => responder.result(Code::UnwillingToPerform, "the address book is read-only"),
        }
    }

    fn search(
        &mut self,
        responder: Responder,
        request: LdapSearchRequest,
        controls: RequestControls,
    ) -> Vec<SessionAction> {
        let is_root = request.base.trim().is_empty() && request.scope == Scope::Base;
        if self.bound.is_none() && !is_root {
            return responder
                .result(Code::InsufficentAccessRights, "authentication required: bind first");
        }
        if self.searches.len() >= MAX_SEARCHES {
            return responder.result(Code::Busy, "too many concurrent searches");
        }
        let mut resume = None;
        if let Some(PagedResults { size, cookie }) =
            controls.paged.as_ref().filter(|p| !p.cookie.is_empty())
        {
            let Some(remaining) = self.take_page(cookie, &request) else {
                return responder.result(
                    Code::UnwillingToPerform,
                    "the paged results cookie does not match this search",
                );
            };
            if *size == 0 {
                let last = vec![controls::paged_result(Vec::new())];
                return responder.search_done(Code::Success, "", last);
            }
            resume = Some(remaining);
        }
        let id = responder.id();
        let paged = controls.paged.is_some().then(|| request.clone());
        self.searches.insert(id, paged);
        let account = self.bound.as_ref().map(|bound| bound.account);
        vec![SessionAction::Search(Box::new(SearchJob { id, account, request, controls, resume }))]
    }

    /// Takes the remaining results for a cookie of this connection, provided that the request
    /// matches the original search.
    fn take_page(
        &mut self,
        cookie: &[u8],
        request: &LdapSearchRequest,
    ) -> Option<RemainingResults> {
        let at = self.paged_searches.iter().position(|page| page.cookie == cookie)?;
        let page = self.paged_searches.remove(at)?;
        let same = |a: &LdapSearchRequest, b: &LdapSearchRequest| {
            (&a.base, &a.scope, &a.filter, &a.attrs, a.typesonly)
                == (&b.base, &b.scope, &b.filter, &b.attrs, b.typesonly)
        };
        same(&page.request, request).then_some(page.remaining)
    }

    /// Handles the end of a search. `nonce` becomes the cookie if more pages remain.
    pub(crate) fn on_search_done(&mut self, done: SearchDone, nonce: u128) -> Vec<SessionAction> {
        let Some(request) = self.searches.remove(&done.id) else { return Vec::new() };
        let mut controls = Vec::new();
        if let Some(request) = request {
            let mut cookie = Vec::new();
            if let Some(remaining) = done.remaining {
                cookie = nonce.to_be_bytes().to_vec();
                if self.paged_searches.len() >= MAX_PAGED_SEARCHES {
                    self.paged_searches.pop_front();
                }
                self.paged_searches.push_back(PagedSearch {
                    cookie: cookie.clone(),
                    request,
                    remaining,
                });
            }
            controls.push(controls::paged_result(cookie));
        }
        controls.extend(done.sorted.as_ref().map(controls::sort_result));
        controls.extend(done.vlv.map(controls::vlv_result));
        Responder::new(done.id, Operation::Search).search_done(done.code, &done.message, controls)
    }

    fn compare(&mut self, responder: Responder, request: LdapCompareRequest) -> Vec<SessionAction> {
        match self.bound {
            None => responder
                .result(Code::InsufficentAccessRights, "authentication required: bind first"),
            Some(_) => vec![SessionAction::Compare { id: responder.id(), request }],
        }
    }

    fn abandon(&mut self, id: i32) -> Vec<SessionAction> {
        self.searches.remove(&id).map(|_| SessionAction::AbandonSearch(id)).into_iter().collect()
    }

    fn extended(
        &mut self,
        responder: Responder,
        extended: &LdapExtendedRequest,
    ) -> Vec<SessionAction> {
        match extended.name.as_str() {
            START_TLS if self.tls => {
                responder.result(Code::OperationsError, "TLS is already active")
            }
            START_TLS if self.is_busy() => {
                responder.result(Code::OperationsError, "searches are still in progress")
            }
            START_TLS => {
                let mut actions = responder.extended(Some(START_TLS), None);
                actions.push(SessionAction::StartTls);
                actions
            }
            OID_WHOAMI => {
                let identity = self.bound.as_ref().map(|b| b.identity.clone()).unwrap_or_default();
                responder.extended(None, Some(identity.into_bytes()))
            }
            CANCEL => self.cancel(responder, extended.value.as_deref().unwrap_or_default()),
            _ => responder.result(Code::ProtocolError, "the extended operation is not supported"),
        }
    }

    /// Cancels a search. Unlike Abandon, both operations receive a response (RFC 3909 §2).
    fn cancel(&mut self, responder: Responder, value: &[u8]) -> Vec<SessionAction> {
        let id = BerReader::from_element(value, 0x30).and_then(|mut reader| reader.integer(0x02));
        let Some(id) = id.and_then(|id| i32::try_from(id).ok()) else {
            return responder.result(Code::ProtocolError, "malformed request");
        };
        if self.searches.remove(&id).is_none() {
            return responder
                .result(Code::NoSuchOperation, "no operation with this message ID is in progress");
        }
        let mut actions = vec![SessionAction::AbandonSearch(id)];
        actions.extend(Responder::new(id, Operation::Search).result(Code::Canceled, ""));
        actions.extend(responder.extended(None, None));
        actions
    }

    /// Resets the session after the TLS handshake, discarding all earlier state except the failure
    /// count (RFC 4513 §3.1.3).
    pub(crate) fn on_tls(&mut self) {
        *self = Self { failures: self.failures, ..Self::new(true) };
    }
}
