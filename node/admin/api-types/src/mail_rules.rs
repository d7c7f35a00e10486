//! Sieve scripts and the mail rules of users.

use posthouse_filter::rules::UserRules;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A Sieve script.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScriptText {
    /// The Sieve source (RFC 5228); empty for no script.
    pub text: String,
}

/// A user's mail rules.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = SortingView)]
pub struct UserRulesView {
    /// The rules and the out-of-office reply; empty if a hand-written script is active.
    pub rules: UserRules,
    /// The name of the active script if the web UI did not generate it or it was edited by hand;
    /// otherwise empty.
    pub by_hand: String,
    /// The text of that script.
    pub text: String,
    /// The HTML version of the out-of-office reply; empty if there is none. It is not part of
    /// `rules`, so that a client which changes only the text does not store it again.
    #[serde(default)]
    pub away_html: String,
}

/// When the administrator's mail rules last matched a message.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct MailRuleUse {
    /// The time of the last match in milliseconds since the Unix epoch, by rule name. A rule that
    /// has never matched is absent.
    pub last_used: std::collections::BTreeMap<String, u64>,
    /// The nodes that did not respond, whose matches are missing.
    pub unresponsive: Vec<String>,
}
