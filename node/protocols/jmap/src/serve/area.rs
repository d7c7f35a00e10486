//! What an area of JMAP brings: capabilities, methods, states, routes.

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

/// States by the names of their types.
pub(crate) type States = Result<Vec<(&'static str, String)>, MethodError>;

/// Capabilities by their names.
type Capabilities = Vec<(&'static str, Value)>;

type Routes = Router<Arc<Context>>;

type FindStates = for<'a> fn(
    &'a Arc<Context>,
    &'a Viewer,
    &'a Account,
    &'a (dyn Fn(&str) -> bool + Sync),
) -> BoxFuture<'a, States>;

pub(crate) struct Area {
    /// What the server has.
    pub(crate) capabilities: fn(&Context) -> Capabilities,
    /// What of that an account has. Its methods are refused in other accounts.
    pub(crate) of_account: fn(&Context, &Viewer, &Account) -> Capabilities,
    pub(crate) methods: &'static [Method],
    /// For news: the present states of those of its types that the filter takes.
    pub(crate) states: FindStates,
    /// Adds what it serves outside the API.
    pub(crate) routes: fn(Routes) -> Routes,
}

pub(crate) struct Method {
    /// Such as `Email/get`.
    pub(crate) name: &'static str,
    /// What a request must be using.
    pub(crate) capability: &'static str,
    /// Its answer is given `accountId` afterwards.
    pub(crate) run: for<'a> fn(&'a mut Call, Object) -> BoxFuture<'a, Answer>,
}
