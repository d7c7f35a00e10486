//! The registry of method groups. Each group provides capabilities, methods, push states and
//! routes.

use std::sync::Arc;

use axum::Router;
use futures_util::future::BoxFuture;
use serde_json::Value;

use super::{Account, Answer, Call, Context, Viewer};
use crate::{
    codec::{MethodError, Object},
    groupware, mail, sending,
};

pub(super) const ALL: [&Area; 3] = [&mail::AREA, &sending::AREA, &groupware::AREA];

/// Pairs of type name and state string.
pub(crate) type States = Result<Vec<(&'static str, String)>, MethodError>;

/// Pairs of capability URI and capability object.
type Capabilities = Vec<(&'static str, Value)>;

type Routes = Router<Arc<Context>>;

type FindStates = for<'a> fn(
    &'a Arc<Context>,
    &'a Viewer,
    &'a Account,
    &'a (dyn Fn(&str) -> bool + Sync),
) -> BoxFuture<'a, States>;

pub(crate) struct Area {
    /// Returns the server's capabilities.
    pub(crate) capabilities: fn(&Context) -> Capabilities,
    /// Returns the capabilities of an account. A method is rejected in an account that lacks its
    /// capability.
    pub(crate) of_account: fn(&Context, &Viewer, &Account) -> Capabilities,
    pub(crate) methods: &'static [Method],
    /// Returns the current states of the group's types for push. Types that the filter rejects may
    /// be omitted.
    pub(crate) states: FindStates,
    /// Adds the group's routes outside the API endpoint.
    pub(crate) routes: fn(Routes) -> Routes,
}

pub(crate) struct Method {
    /// The method name, such as `Email/get`.
    pub(crate) name: &'static str,
    /// The capability that the request must list in `using`.
    pub(crate) capability: &'static str,
    /// The handler. The dispatcher adds `accountId` to its response.
    pub(crate) run: for<'a> fn(&'a mut Call, Object) -> BoxFuture<'a, Answer>,
}
