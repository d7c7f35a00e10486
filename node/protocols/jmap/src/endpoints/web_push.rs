//! The state strings and the JSON objects that push subscriptions receive.

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::BoxFuture;
use posthouse_auth::Identity;
use posthouse_directory::AccountId;
use posthouse_groupware::js::format_local_time;
use posthouse_push::{
    CALENDAR_ALERT, NEW_EMAIL, PushMessage, PushProtocol, Reminder, Subscription, SubscriptionKey,
    TASK_ALERT, TypeStates,
};
use posthouse_store::Email;
use serde_json::{Value, json};

use super::{METHOD_GROUPS, push_subscription::format_id};
use crate::{
    codec::format_utc_date,
    groupware::RecordId,
    mail::{ids, stored_property},
    server::{JmapAccount, JmapContext, Viewer},
};

/// The maximum length of a text in a message, which must fit into 4 KB after encryption.
const MAX_TEXT_CHARS: usize = 120;

/// Sends messages to the push subscriptions that this node serves, until the future is dropped.
pub fn run_push(context: Arc<JmapContext>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let service = context.push_service.clone();
        service.run(Arc::new(JmapPush(context))).await;
    })
}

struct JmapPush(Arc<JmapContext>);

impl PushProtocol for JmapPush {
    fn states<'a>(
        &'a self,
        identity: &'a Identity,
        subscription: &'a Subscription,
    ) -> BoxFuture<'a, BTreeMap<AccountId, TypeStates>> {
        let client = subscription.login.address;
        let viewer = Viewer { identity: identity.clone(), client, session: None };
        Box::pin(states(&self.0, viewer, subscription.options.types.clone()))
    }

    fn encode(
        &self,
        key: SubscriptionKey,
        message: &PushMessage<'_>,
        include_details: bool,
    ) -> String {
        let own_account = JmapAccount::format_id(AccountId(key.0));
        let object = match message {
            PushMessage::Verification(code) => json!({
                "@type": "PushVerification", "pushSubscriptionId": format_id(key.1), "verificationCode": code,
            }),
            PushMessage::StateChange(account, states) => {
                let changed = BTreeMap::from([(JmapAccount::format_id(*account), states)]);
                json!({ "@type": "StateChange", "changed": changed })
            }
            PushMessage::NewMail(account, mail) => {
                let emails: Vec<Value> =
                    mail.emails.iter().map(|email| email_object(email, include_details)).collect();
                let mut object = json!({
                    "@type": NEW_EMAIL, "accountId": JmapAccount::format_id(account.id),
                    "count": mail.count, "emails": emails,
                });
                if include_details && account.id.0 != key.0 {
                    object["accountName"] = json!(excerpt(account.display_name_or_login()));
                }
                object
            }
            PushMessage::Reminder(reminder) => {
                alert_object(&own_account, reminder, include_details)
            }
        };
        object.to_string()
    }
}

async fn states(
    context: &Arc<JmapContext>,
    viewer: Viewer,
    types: Option<Vec<String>>,
) -> BTreeMap<AccountId, TypeStates> {
    let wants =
        move |name: &str| types.as_ref().is_none_or(|all| all.iter().any(|one| one == name));
    let mut all = BTreeMap::new();
    'accounts: for account in context.accessible_accounts(&viewer) {
        let mut found = TypeStates::new();
        for group in METHOD_GROUPS {
            let Ok(states) = (group.states)(context, &viewer, &account, &wants).await else {
                continue 'accounts;
            };
            let wanted = states.into_iter().filter(|(name, _)| wants(name));
            found.extend(wanted.map(|(name, state)| (name.to_owned(), state)));
        }
        all.insert(account.owner.id, found);
    }
    all
}

/// Shortens a text, and removes control characters, including those that change its direction.
fn excerpt(text: &str) -> String {
    let is_bidi_control = |c: char| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let visible = text.chars().filter(|c| !is_bidi_control(*c));
    visible.map(|c| if c.is_control() { ' ' } else { c }).take(MAX_TEXT_CHARS).collect()
}

fn email_object(email: &Email, include_details: bool) -> Value {
    let mut object = json!({ "id": ids::email(email.id) });
    if include_details {
        let from = stored_property(email, None, "from").unwrap_or_default();
        let subject = stored_property(email, None, "subject").unwrap_or_default();
        let name = from[0]["name"].as_str().filter(|name| !name.trim().is_empty());
        object["sender"] = json!(excerpt(name.or(from[0]["email"].as_str()).unwrap_or_default()));
        object["subject"] = json!(excerpt(subject.as_str().unwrap_or_default()));
    }
    object
}

fn alert_object(account: &str, reminder: &Reminder, include_details: bool) -> Value {
    let trigger = &reminder.trigger;
    let (kind, id_property) = match reminder.is_task {
        true => (TASK_ALERT, "taskId"),
        false => (CALENDAR_ALERT, "calendarEventId"),
    };
    let mut object = json!({
        "@type": kind, "accountId": account, "uid": reminder.uid, "alertId": trigger.alert_id,
        "recurrenceId": trigger.recurrence_id.map(format_local_time),
    });
    let id = RecordId { object: reminder.object, recurrence_id: None };
    object[id_property] = json!(id.to_string());
    if include_details {
        let occurrence = RecordId { recurrence_id: trigger.recurrence_id, ..id };
        object["details"] = json!({
            "id": occurrence.to_string(), "folderId": ids::folder(reminder.folder),
            "title": excerpt(&trigger.title), "location": excerpt(&trigger.location),
            "utcStart": trigger.start.map(format_utc_date), "showWithoutTime": trigger.is_all_day,
            "triggeredAt": format_utc_date(trigger.at),
        });
    }
    object
}
