//! The admin API's requests and responses for the spam filter and for mail rules. Scores are in
//! tenths of a point.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{
    dnsbl::DnsblKind,
    rules::{MailScope, UserRules},
};

/// The configuration and training state of the spam filter.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SpamFilterView {
    pub rules: Vec<SpamRuleView>,
    /// The lists in the settings `filter.dnsbl` and `filter.uribl`.
    pub lists: Vec<DnsblEntry>,
    /// Public lists that are not configured. They are never queried until they are added.
    pub suggested_lists: Vec<DnsblSuggestion>,
    /// Whether an administrator has decided to use no list.
    pub lists_declined: bool,
    /// Whether a key for the Spamhaus Data Query Service is stored. No response contains it.
    #[serde(default)]
    pub has_spamhaus_key: bool,
    pub training: Vec<SpamTrainingState>,
    /// The number of legitimate messages that a domain's classifier needs before it is used.
    pub required_ham: u32,
    /// The number of spam messages that a domain's classifier needs before it is used.
    pub required_spam: u32,
}

/// A built-in scoring rule.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SpamRuleView {
    pub name: String,
    pub description: String,
    /// The score in tenths of a point. A rule with the score 0 is disabled.
    pub score: i32,
    pub default_score: i32,
}

/// A DNS block list.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DnsblEntry {
    /// The DNS zone, including the access key if the list requires one. A zone of the Spamhaus Data
    /// Query Service is shown without its key, and gets the stored key if it is sent in that form.
    pub zone: String,
    pub kind: DnsblKind,
    pub enabled: bool,
    /// The score of a listing in tenths of a point. Without it, the rules `listed`,
    /// `listed-twice`, `sender-listed` and `link-listed` apply.
    pub score: Option<i32>,
    /// A description for administrators. If omitted, it is unchanged. An empty text removes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// A public DNS block list.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DnsblSuggestion {
    pub zone: String,
    pub kind: DnsblKind,
    /// The operator's website, which has the terms of use.
    pub website: String,
}

/// The state of a domain's Bayes classifier.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SpamTrainingState {
    pub domain: Uuid,
    pub name: String,
    /// Whether the classifier has enough training to contribute to the spam score.
    pub active: bool,
    /// Whether the linear model takes part in the classification.
    #[serde(default)]
    pub linear_model: bool,
    /// The number of legitimate messages trained.
    pub ham: u32,
    /// The number of spam messages trained.
    pub spam: u32,
    /// The number of messages that users have marked as not spam or moved out of Junk.
    pub marked_ham: u32,
    /// The number of messages that users have marked as spam or moved to Junk.
    pub marked_spam: u32,
}

/// Changes to the spam filter. Whatever is not mentioned stays as it is.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SpamFilterPatch {
    /// Scores in tenths of a point, by rule name. `null` restores the default.
    pub rules: BTreeMap<String, Option<i32>>,
    /// Lists to add or change. By adding a list, you accept its operator's terms of use.
    pub lists: Vec<DnsblEntry>,
    pub lists_declined: Option<bool>,
    /// Uses the Spamhaus lists ZEN and DBL with this key for the Data Query Service, or their public
    /// mirrors if it is empty. They replace the Spamhaus zones that were used for these lists before.
    /// If the service is already in use, a new key adds and enables no list. It is write-only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spamhaus_key: Option<String>,
}

/// The numbers of stored messages that were read for training.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FolderTrainingResult {
    pub ham: u32,
    pub spam: u32,
    /// The number of messages in all portions.
    pub total: usize,
    /// The offset of the next portion, or `null` if the training is complete.
    pub next_offset: Option<usize>,
}

/// An evaluation of the spam filter on a domain's own mail. It contains only numbers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SpamEvaluation {
    pub domain: Uuid,
    pub state: EvaluationState,
    /// The start in milliseconds since the Unix epoch.
    pub started: u64,
    /// The number of messages that have been read.
    pub done: usize,
    /// The number of messages to read, or 0 while they are being selected.
    pub total: usize,
    /// Why there is no result, and what to do.
    pub problem: Option<String>,
    /// Where the classes of the messages come from, which limits what the result shows.
    pub note: String,
    /// The older messages on which a temporary classifier was trained.
    pub trained: MessageCounts,
    /// The newest messages, which were scored.
    pub scored: MessageCounts,
    /// The number of days from which the scored messages come: 30, or fewer if too little mail is
    /// older.
    pub scored_days: u32,
    /// The errors at each threshold, in ascending order. It is empty unless the state is `complete`.
    pub thresholds: Vec<ThresholdErrors>,
}

/// The state of an evaluation of the spam filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EvaluationState {
    Running,
    Complete,
    TooLittleMail,
    Failed,
}

/// Numbers of legitimate and spam messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MessageCounts {
    pub ham: u32,
    pub spam: u32,
}

/// The errors that the filter makes with one threshold for the Junk folder.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ThresholdErrors {
    /// The threshold in tenths of a point.
    pub score: i32,
    /// Whether this is the value of the setting `filter.junk_score`.
    pub is_configured: bool,
    /// The number of spam messages with a lower score.
    pub missed: u32,
    /// The number of legitimate messages with this score or a higher one.
    pub false_positives: u32,
}

/// A Sieve script.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScriptText {
    /// The Sieve source (RFC 5228); empty for no script.
    pub text: String,
}

/// A user's mail rules.
#[derive(Serialize, Deserialize, ToSchema)]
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
    /// The start of the out-of-office reply in RFC 3339 format; empty if there is none. It is not
    /// part of `rules`, so that it does not override a day that a client changes.
    #[serde(default)]
    pub away_starts_at: String,
    /// The exclusive end of the out-of-office reply in RFC 3339 format; empty if there is none.
    #[serde(default)]
    pub away_ends_at: String,
    /// The time zone of the days `from` and `until` in a request: the user's, or else the server's.
    #[serde(default)]
    pub time_zone: String,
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

/// Journaling to an external archive.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JournalingConfig {
    /// The external address that receives the journal reports, including those that are queued.
    pub address: String,
    /// The mail that is journaled. An empty list turns journaling off.
    pub scopes: Vec<MailScope>,
}
