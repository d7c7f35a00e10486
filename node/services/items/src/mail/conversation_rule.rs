//! Moves the future messages of a conversation with an inbox rule, which the user can also remove.

use posthouse_exchange::message::Message;
use posthouse_filter::rules::{Action, Condition, MatchType, UserRule};
use posthouse_mime::Header;
use posthouse_store::Item;

use super::{compute, read};
use crate::{
    ItemSession, MailFolder, Result,
    inbox_rules::{InboxRules, RulesError},
};

/// The fields in which a response names earlier messages.
const REFERRING_FIELDS: [&str; 2] = ["References", "In-Reply-To"];
/// The maximum number of characters of the topic in the name of a rule.
const MAX_TOPIC_CHARS: usize = 60;

/// Returns the rule that moves the responses in the conversation of `item` to `target`, or `None` if
/// the conversation has no message id to which they could refer.
pub async fn rule_for(
    session: &ItemSession,
    folder: &MailFolder,
    item: &Item,
    target: &MailFolder,
) -> Result<Option<UserRule>> {
    let action = Action::Move(target.folder.name.clone());
    let build = move |bytes: &[u8]| {
        let message = Message::parse(bytes);
        let root = first_ancestor(bytes).or(message.message_id().map(str::to_owned))?;
        let condition = |field: &str| Condition {
            field: field.to_owned(),
            how: MatchType::Contains,
            text: format!("<{root}>"),
        };
        let topic: String = message.topic().chars().take(MAX_TOPIC_CHARS).collect();
        Some(UserRule {
            name: format!("Conversation: {topic}"),
            any: true,
            conditions: REFERRING_FIELDS.map(condition).into(),
            actions: vec![action],
            ..UserRule::default()
        })
    };
    compute(session, &read(session, folder, item).await?, build).await
}

fn first_ancestor(message: &[u8]) -> Option<String> {
    let header = Header::parse(message);
    REFERRING_FIELDS.iter().find_map(|name| {
        let value = String::from_utf8_lossy(header.all(name).next()?.value);
        let (id, _) = value.split_once('<')?.1.split_once('>')?;
        Some(id.to_owned())
    })
}

/// Stores a rule in the user's own mailbox, in place of an earlier one for the same conversation. It
/// comes first, because it is more specific than the user's other rules.
pub async fn save(session: &ItemSession, rule: UserRule) -> Result<(), RulesError> {
    let stored = InboxRules::load(session).await.map_err(RulesError::Failed)?;
    let others = stored.rules().iter().filter(|other| other.conditions != rule.conditions);
    let rules = std::iter::once(&rule).chain(others).cloned().collect();
    stored.save(session, rules).await
}
