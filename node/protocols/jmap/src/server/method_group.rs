//! A group of methods, with its capabilities, push states and routes.

use std::sync::Arc;

use axum::Router;
use futures_util::future::BoxFuture;
use serde_json::Value;

use super::{JmapAccount, JmapContext, MethodCall, MethodResult, Viewer};
use crate::codec::{MethodError, Object};

/// Pairs of type name and state string.
pub(crate) type TypeStatesResult = Result<Vec<(&'static str, String)>, MethodError>;

/// Pairs of capability URI and capability object.
type Capabilities = Vec<(&'static str, Value)>;

type Routes = Router<Arc<JmapContext>>;

type StatesFn = for<'a> fn(
    &'a Arc<JmapContext>,
    &'a Viewer,
    &'a JmapAccount,
    &'a (dyn Fn(&str) -> bool + Sync),
) -> BoxFuture<'a, TypeStatesResult>;

pub(crate) struct MethodGroup {
    /// Returns the server's capabilities.
    pub(crate) capabilities: fn(&JmapContext) -> Capabilities,
    /// Returns the capabilities of an account. A method is rejected in an account that lacks its
    /// capability.
    pub(crate) account_capabilities: fn(&JmapContext, &Viewer, &JmapAccount) -> Capabilities,
    pub(crate) methods: &'static [Method],
    /// Returns the current states of the group's types for push. Types that the filter rejects may
    /// be omitted.
    pub(crate) states: StatesFn,
    /// Adds the group's routes outside the API endpoint.
    pub(crate) routes: fn(Routes) -> Routes,
}

pub(crate) struct Method {
    /// The method name, such as `Email/get`.
    pub(crate) name: &'static str,
    /// The capability that the request must list in `using`.
    pub(crate) capability: &'static str,
    /// The handler. The dispatcher adds `accountId` to its response.
    pub(crate) run: for<'a> fn(&'a mut MethodCall, Object) -> BoxFuture<'a, MethodResult>,
}
