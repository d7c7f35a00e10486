//! Extracts path parameters. Where a path has the id of an account or a domain, it also accepts
//! the address or the name.

use std::{fmt::Display, str::FromStr, sync::Arc};

use axum::{
    extract::{FromRequestParts, MatchedPath, Path},
    http::{StatusCode, request::Parts},
};
use posthouse_accounts::account;
use posthouse_api_types::API_PREFIX;
use posthouse_directory::new_id;
use uuid::Uuid;

use crate::{Caller, HttpContext, Problem};

pub(crate) struct PathParams<T>(pub(crate) T);

/// The kinds of accounts that the parameter `{id}` can name, by the segment that precedes it.
const COLLECTIONS: &[(&str, &[&str])] = &[
    ("aliases", &["alias"]),
    ("contacts", &["contact"]),
    ("groups", &["group"]),
    ("mailboxes", &["user", "resource"]),
    ("mailing-lists", &["group"]),
    ("proxies", &["user", "group"]),
    ("resources", &["resource"]),
    ("shared-mailboxes", &["user"]),
    ("users", &["user"]),
];

/// Resolves the parameters of one request.
struct Resolver<'a> {
    context: &'a HttpContext,
    caller: Option<&'a Caller>,
    /// The path of the operation, without [`API_PREFIX`].
    route: &'a str,
}

impl Resolver<'_> {
    fn resolve(&self, parameter: &str, text: String) -> Result<String, Problem> {
        let is_malformed = text.contains(|c: char| c == '/' || c.is_control());
        if is_malformed || Uuid::parse_str(&text).is_ok() {
            return Ok(text);
        }
        let collection = self.route.split_once("/{id}").and_then(|(start, _)| start.get(1..));
        let kinds = COLLECTIONS.iter().find(|(name, _)| Some(*name) == collection);
        let id = match (parameter, kinds) {
            ("id", Some((_, kinds))) => self.account(kinds, &text)?,
            ("id", None) if collection == Some("domains") => {
                self.context.directory.domain_by_name(&text).map(|domain| domain.id.0)
            }
            ("who", _) => self.account(&["user", "group"], &text)?,
            _ => return Ok(text),
        };
        // The handler then answers as for an object that the caller cannot see.
        Ok(id.unwrap_or_else(new_id).to_string())
    }

    fn account(&self, kinds: &[&str], text: &str) -> Result<Option<Uuid>, Problem> {
        let scope = self.caller.and_then(Caller::domain_scope);
        let mut found = account::named(&self.context.directory, kinds, text, scope);
        if found.len() > 1 {
            found.retain(|account| scope.is_none_or(|own| own == account.domain));
        }
        if found.len() > 1 {
            let message = "several accounts have this name or address";
            let problem = Problem::new(StatusCode::CONFLICT, "ambiguous", message);
            return Err(problem.remedy("Specify the ID."));
        }
        Ok(found.first().map(|account| account.id.0))
    }
}

/// The values of a path's parameters.
pub(crate) trait PathValues: Sized {
    fn parse(values: &mut impl Iterator<Item = (String, String)>) -> Result<Self, Problem>;
}

fn next<T>(values: &mut impl Iterator<Item = (String, String)>) -> Result<T, Problem>
where
    T: FromStr<Err: Display>,
{
    let (name, text) = values.next().ok_or_else(|| Problem::internal("too few path parameters"))?;
    text.parse().map_err(|error| {
        let message = format!("the path parameter {name} is invalid: {error}");
        Problem::new(StatusCode::BAD_REQUEST, "bad_request", message)
    })
}

macro_rules! single_values {
    ($($type:ty),*) => {$(
        impl PathValues for $type {
            fn parse(values: &mut impl Iterator<Item = (String, String)>) -> Result<Self, Problem> {
                next(values)
            }
        }
    )*};
}
single_values!(Uuid, String, u32, u64);

impl<A: PathValues, B: PathValues> PathValues for (A, B) {
    fn parse(values: &mut impl Iterator<Item = (String, String)>) -> Result<Self, Problem> {
        Ok((A::parse(values)?, B::parse(values)?))
    }
}

impl<A: PathValues, B: PathValues, C: PathValues> PathValues for (A, B, C) {
    fn parse(values: &mut impl Iterator<Item = (String, String)>) -> Result<Self, Problem> {
        Ok((A::parse(values)?, B::parse(values)?, C::parse(values)?))
    }
}

async fn resolved(
    parts: &mut Parts,
    context: &HttpContext,
) -> Result<Vec<(String, String)>, Problem> {
    let Path(given) = Path::<Vec<(String, String)>>::from_request_parts(parts, &()).await?;
    let matched = parts.extensions.get::<MatchedPath>().map(MatchedPath::as_str);
    let route = matched.and_then(|path| path.strip_prefix(API_PREFIX)).unwrap_or_default();
    let resolver = Resolver { context, caller: parts.extensions.get(), route };
    let resolve =
        |(name, text): (String, String)| resolver.resolve(&name, text).map(|id| (name, id));
    given.into_iter().map(resolve).collect()
}

impl<T: PathValues> FromRequestParts<Arc<HttpContext>> for PathParams<T> {
    type Rejection = Problem;

    async fn from_request_parts(
        parts: &mut Parts,
        context: &Arc<HttpContext>,
    ) -> Result<Self, Problem> {
        T::parse(&mut resolved(parts, context).await?.into_iter()).map(Self)
    }
}
