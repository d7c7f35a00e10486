//! The table of the objects that POST creates.

use posthouse_api_types::{
    AliasInput, ContactInput, GroupInput, MailingListInput, ResourceInput, SharedMailboxInput,
    UserInput,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::Operation;

/// A kind of object.
pub(super) struct Kind {
    /// The path of the operation that creates it.
    pub(super) path: &'static str,
    pub(super) noun: &'static str,
    /// The JSON pointers of the fields that identify it. The first one is required.
    pub(super) key: &'static [&'static str],
    /// For an account, the request that states nothing but a name. An account is edited after its
    /// creation, so a field that a request leaves at this default is not compared.
    pub(super) account_defaults: Option<fn() -> Value>,
    /// The fields in which an empty or omitted value means something, such as "all services".
    pub(super) exact: &'static [&'static str],
    /// The fields that hold a stored secret, which the object's view omits.
    pub(super) secrets: &'static [&'static str],
}

const fn named(path: &'static str, noun: &'static str) -> Kind {
    Kind { path, noun, key: &["/name"], account_defaults: None, exact: &[], secrets: &[] }
}

const fn account(path: &'static str, noun: &'static str, defaults: fn() -> Value) -> Kind {
    Kind { account_defaults: Some(defaults), ..named(path, noun) }
}

fn defaults<T: Serialize + DeserializeOwned>() -> Value {
    let input = serde_json::from_value::<T>(json!({ "name": "", "room": false, "targets": [] }));
    let mut all = input.and_then(serde_json::to_value).unwrap_or_default();
    if let Some(fields) = all.as_object_mut() {
        // It is required, so each of its values is a choice.
        fields.remove("room");
    }
    all
}

const KINDS: &[Kind] = &[
    Kind {
        exact: &["disabled", "group", "networks", "services"],
        ..named("/access-rules", "access rule")
    },
    Kind {
        exact: &["disabled", "events"],
        secrets: &["url", "signing_secret"],
        ..named("/alerts/channels", "alert channel")
    },
    account("/aliases", "alias", defaults::<AliasInput>),
    Kind { key: &["/name", "/owner"], exact: &["networks"], ..named("/api-tokens", "API token") },
    Kind {
        key: &["/reason", "/address"],
        exact: &["since", "before"],
        ..named("/archive/holds", "legal hold")
    },
    Kind { secrets: &["secret", "passphrase"], ..named("/backup-plans", "backup job") },
    Kind {
        key: &[
            "/settings/host",
            "/settings/port",
            "/settings/user",
            "/settings/folders",
            "/settings/deliver_to",
        ],
        exact: &["settings.sorting", "settings.at", "settings.during", "settings.disabled"],
        secrets: &["password"],
        ..named("/collection", "collection account")
    },
    account("/contacts", "contact", defaults::<ContactInput>),
    named("/domains", "domain"),
    Kind {
        key: &["/server/host", "/domains"],
        exact: &["at", "disabled", "during", "server.user"],
        secrets: &["server.password"],
        ..named("/etrn", "ETRN server")
    },
    account("/groups", "group", defaults::<GroupInput>),
    account("/mailing-lists", "mailing list", defaults::<MailingListInput>),
    Kind { key: &["/settings/name"], ..named("/migrations", "migration") },
    account("/resources", "room or equipment", defaults::<ResourceInput>),
    account("/shared-mailboxes", "shared mailbox", defaults::<SharedMailboxInput>),
    Kind {
        exact: &["user_filter"],
        secrets: &["bind_password"],
        ..named("/sources", "directory connection")
    },
    named("/sources/scim", "directory connection"),
    Kind {
        exact: &[
            "addresses",
            "domain",
            "groups",
            "max_message_bytes",
            "quota_bytes",
            "quota_items",
            "rights",
        ],
        ..named("/templates", "template")
    },
    account("/users", "user", defaults::<UserInput>),
    Kind { exact: &["services"], ..named("/users/{id}/app-passwords", "app password") },
    Kind { key: &["/name", "/kind"], ..named("/users/{id}/calendars", "calendar") },
    named("/users/{id}/folders", "folder"),
    Kind { secrets: &["url"], ..named("/users/{id}/internet-calendars", "Internet calendar") },
];

impl Kind {
    pub(super) fn created_by(operation: &Operation) -> Option<&'static Self> {
        KINDS.iter().find(|kind| operation.method == "POST" && kind.path == operation.path)
    }
}
