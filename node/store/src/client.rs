//! The typed client of the store. Each method sends one kind of [`Request`] and returns the content
//! of its [`Response`]. A refusal is an error, so a caller cannot mistake it for success.

mod deliveries;
mod documents;
mod export;
mod mail;
mod objects;
mod results;
mod store_wide;

use futures_util::future::BoxFuture;
use posthouse_cluster::{GroupId, Timestamp};

use crate::{
    Call, DetachedStore, MailboxId, Refusal, Request, RequestId, Response, Store, StoreError,
    Stores,
};
pub use deliveries::{NewDelivery, QuarantineHold};
pub use objects::{ObjectMove, ObjectPut};
pub use results::*;

/// The reason why a call to a store did not succeed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CallError {
    /// The store refused the request and changed nothing.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// There is no response. A write may have taken effect.
    #[error(transparent)]
    Failed(#[from] StoreError),
}

impl CallError {
    /// Converts a response other than the expected one.
    fn from_response(response: Response) -> Self {
        match response {
            Response::Refused(refusal) => refusal.into(),
            _ => Self::unexpected_response(),
        }
    }

    pub(crate) fn unexpected_response() -> Self {
        StoreError::Unavailable("unexpected response from the store".into()).into()
    }
}

pub type CallResult<T> = Result<T, CallError>;

/// Carries the requests of a client to something other than [`Stores`], such as a detached replica
/// or the backend of a protocol session.
pub trait StoreTransport: Sync {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, StoreError>>;
}

/// The way in which a client sends its requests.
#[derive(Clone, Copy)]
enum Route<'a> {
    ByMailbox(&'a Stores),
    ToStore(&'a Stores, GroupId),
    ByMailboxOnce(&'a Stores, RequestId, Timestamp),
    ToStoreOnce(&'a Stores, GroupId, RequestId),
    Transport(&'a dyn StoreTransport),
}

impl<'a> Route<'a> {
    fn send(self, request: Request) -> BoxFuture<'a, Result<Response, StoreError>> {
        match self {
            Self::ByMailbox(stores) => stores.call(stores.new_call(request)),
            Self::ToStore(stores, store) => stores.call_in(store, stores.new_call(request)),
            Self::ByMailboxOnce(stores, id, at) => stores.call(Call { id, at, request }),
            Self::ToStoreOnce(stores, store, id) => {
                stores.call_in(store, Call { id, ..stores.new_call(request) })
            }
            Self::Transport(transport) => transport.send(request),
        }
    }
}

/// Sends a request, and extracts the value of the expected response.
macro_rules! call {
    ($client:expr, $request:expr, $expected:pat => $value:expr) => {
        match $client.send($request).await? {
            $expected => Ok($value),
            other => Err($crate::CallError::from_response(other)),
        }
    };
}
use call;

/// A client for one mailbox. It checks no rights.
#[derive(Clone, Copy)]
pub struct MailboxClient<'a> {
    route: Route<'a>,
    mailbox: MailboxId,
    hides_private: bool,
}

impl<'a> MailboxClient<'a> {
    pub fn new(transport: &'a dyn StoreTransport, mailbox: MailboxId) -> Self {
        Self { route: Route::Transport(transport), mailbox, hides_private: false }
    }

    pub fn id(self) -> MailboxId {
        self.mailbox
    }

    /// Sets whether reads and writes treat private messages as absent. The counters of folders are
    /// not affected; see [`Self::folders_without_private`].
    pub fn hiding_private(self, hides_private: bool) -> Self {
        Self { hides_private, ..self }
    }

    fn send(self, request: Request) -> BoxFuture<'a, Result<Response, StoreError>> {
        self.route.send(if self.hides_private { request.without_private() } else { request })
    }
}

/// A client for the data of a store that belongs to no single mailbox, such as the spool.
#[derive(Clone, Copy)]
pub struct StoreClient<'a> {
    route: Route<'a>,
}

impl<'a> StoreClient<'a> {
    pub fn new(transport: &'a dyn StoreTransport) -> Self {
        Self { route: Route::Transport(transport) }
    }

    fn send(self, request: Request) -> BoxFuture<'a, Result<Response, StoreError>> {
        self.route.send(request)
    }

    /// Returns a client for a mailbox in this store, regardless of where the directory places it.
    pub fn mailbox(self, mailbox: MailboxId) -> MailboxClient<'a> {
        MailboxClient { route: self.route, mailbox, hides_private: false }
    }
}

impl Stores {
    /// Returns a client for a mailbox, which follows the mailbox if it moves to another store.
    pub fn mailbox(&self, mailbox: MailboxId) -> MailboxClient<'_> {
        MailboxClient { route: Route::ByMailbox(self), mailbox, hides_private: false }
    }

    /// Returns a client for a single write, which takes effect once however often it is repeated
    /// with the same `id`. See [`Call`].
    pub fn mailbox_once(
        &self,
        mailbox: MailboxId,
        id: RequestId,
        at: Timestamp,
    ) -> MailboxClient<'_> {
        MailboxClient { route: Route::ByMailboxOnce(self, id, at), mailbox, hides_private: false }
    }

    /// Returns a client for a specific store.
    pub fn in_store(&self, store: GroupId) -> StoreClient<'_> {
        StoreClient { route: Route::ToStore(self, store) }
    }

    /// Like [`Self::in_store`], for a single write that the caller repeats until it is answered.
    /// All calls of the client have the same request id, so only one of them takes effect. Each has
    /// its own time, which the store ignores when it recognises a repetition.
    pub fn in_store_once(&self, store: GroupId) -> StoreClient<'_> {
        StoreClient { route: Route::ToStoreOnce(self, store, self.new_request_id()) }
    }

    /// Returns a client that sends each delivery to the store of its local recipients. There must
    /// be at least one, and all of them must be in the same store.
    pub fn by_recipient(&self) -> StoreClient<'_> {
        StoreClient { route: Route::ByMailbox(self) }
    }
}

impl StoreTransport for Store {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, StoreError>> {
        Box::pin(self.request(request))
    }
}

impl StoreTransport for DetachedStore {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, StoreError>> {
        Box::pin(self.request(request))
    }
}
