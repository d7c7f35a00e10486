//! The fields of an account that its update does not write.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    Request,
    interface::fill_path,
    kind::Operation,
    shape::Shape,
    values::{items, text},
};

/// The longest list that a request may have.
const MAX_ADDRESSES: usize = 500;

pub(crate) const GROUP_UPDATE: Operation = ("PUT", "/groups/{id}");

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    State,
    Forwarding,
    Delegates,
    Subscribers,
    Retention,
    LeaverMail,
    LeaverExemption,
    RuleExemptions,
    ActiveSync,
    /// A field that a mailing list has as a group. One request writes all of them.
    OfGroup(&'static str),
}

impl Part {
    /// Returns the field in the file.
    pub(crate) fn field(self) -> &'static str {
        match self {
            Self::State => "enabled",
            Self::Forwarding => "forwarding",
            Self::Delegates | Self::Subscribers => "members",
            Self::Retention => "retention",
            Self::LeaverMail => "leaver_mail",
            Self::LeaverExemption => "leaver_exempt",
            Self::RuleExemptions => "rule_exemptions",
            Self::ActiveSync => "activesync",
            Self::OfGroup(field) => field,
        }
    }

    pub(crate) fn operations(self) -> &'static [Operation] {
        match self {
            Self::State => &[("PUT", "/users/{id}/state")],
            Self::Forwarding => &[("PUT", "/users/{id}/forwarding")],
            Self::Delegates => {
                &[("POST", "/users/{id}/delegates"), ("DELETE", "/users/{id}/delegates/{who}")]
            }
            Self::Subscribers => &[("POST", "/mailing-lists/{id}/members")],
            Self::Retention => &[("PUT", "/users/{id}/retention")],
            Self::LeaverMail => &[("PUT", "/users/{id}/leaver-mail")],
            Self::LeaverExemption => &[("PUT", "/users/{id}/leaver-exemption")],
            Self::RuleExemptions => &[("PUT", "/users/{id}/exceptions")],
            Self::ActiveSync => &[("PUT", "/users/{id}/activesync")],
            Self::OfGroup(_) => &[GROUP_UPDATE],
        }
    }

    /// Returns the request, and the field in it, that has the part's type.
    pub(crate) fn schema(self) -> (Operation, Option<&'static str>) {
        match self {
            Self::State | Self::ActiveSync => (self.operations()[0], Some("enabled")),
            Self::Forwarding | Self::Retention | Self::LeaverMail => (self.operations()[0], None),
            Self::LeaverExemption | Self::RuleExemptions => (self.operations()[0], Some("exempt")),
            Self::Delegates => (("POST", "/shared-mailboxes"), Some("members")),
            Self::Subscribers => (self.operations()[0], Some("add")),
            Self::OfGroup(field) => (GROUP_UPDATE, Some(field)),
        }
    }

    /// Declares what the schema lacks, and removes the fields that only a domain has.
    pub(crate) fn adjust(self, shape: &mut Shape) {
        match self {
            Self::Forwarding => shape.is_nullable = true,
            Self::Retention => _ = shape.remove("bin"),
            Self::LeaverMail => {
                shape.remove("outside");
                if let Some(mail) = shape.at_mut("mail") {
                    mail.default = Some("domain".into());
                }
            }
            Self::RuleExemptions => shape.is_set = true,
            Self::ActiveSync => shape.default = Some(true.into()),
            Self::State
            | Self::Delegates
            | Self::Subscribers
            | Self::LeaverExemption
            | Self::OfGroup(_) => {}
        }
    }

    /// Returns the requests that change the field of the account `id`. Access is taken away first.
    pub(crate) fn requests(self, id: &str, before: &Value, after: &Value) -> Vec<Request> {
        let (method, path) = self.operations()[0];
        let send = |body: Value| Request {
            method,
            path: fill_path(path, id),
            body: Some(body),
            if_match: None,
        };
        let (removed, added) = (without(before, after), without(after, before));
        match self {
            Self::State | Self::ActiveSync => vec![send(json!({ "enabled": after }))],
            Self::LeaverExemption | Self::RuleExemptions => vec![send(json!({ "exempt": after }))],
            Self::Forwarding if after.is_null() => vec![send(json!({ "to": [] }))],
            Self::Forwarding | Self::Retention | Self::LeaverMail => vec![send(after.clone())],
            Self::Delegates => {
                let (method, path) = self.operations()[1];
                let remove = |who: &&str| {
                    let path = fill_path(&fill_path(path, id), who);
                    Request { method, path, body: None, if_match: None }
                };
                let add = added.iter().map(|who| send(json!({ "who": who })));
                removed.iter().map(remove).chain(add).collect()
            }
            Self::Subscribers => {
                let remove = removed.chunks(MAX_ADDRESSES).map(|all| json!({ "remove": all }));
                let add = added.chunks(MAX_ADDRESSES).map(|all| json!({ "add": all }));
                remove.chain(add).map(send).collect()
            }
            // Its request needs the whole group: see `Run::group_update`.
            Self::OfGroup(_) => Vec::new(),
        }
    }
}

/// Returns the texts of one list that another lacks.
pub(crate) fn without<'a>(all: &'a Value, others: &Value) -> Vec<&'a str> {
    let others: BTreeSet<_> = items(others).iter().map(text).collect();
    items(all).iter().map(text).filter(|one| !others.contains(one)).collect()
}
