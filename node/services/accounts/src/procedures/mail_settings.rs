//! Reviews and changes the settings in a mailbox that send mail elsewhere or hide it.

use posthouse_api_types::{AccessKind, Procedure};
use posthouse_directory::{AccountId, Change, DocumentSpace};
use posthouse_filter::rules::{self, Action, SenderList, StoredScript, UserRule, UserRules};
use posthouse_store::CallResult;
use serde_json::{Map, Value};

use super::{Case, Found, Remedy, remedy::RemedyError};
use crate::forwards::ANY_ADDRESS;

/// The properties of a sender identity that name recipients (RFC 8621 §6).
const IDENTITY_PROPERTIES: [(&str, AccessKind); 2] =
    [("replyTo", AccessKind::ReplyTo), ("bcc", AccessKind::AutomaticBcc)];

const SIGNATURE_PROPERTIES: &[&str] = &["textSignature", "htmlSignature"];

/// The number of characters of a signature that a review and the audit log show.
const MAX_SIGNATURE_CHARS: usize = 500;

/// Returns the entry for the signature of a sender identity, with the targets of its links.
fn signature(key: &[u8], identity: &Value) -> Option<Found> {
    let plain = identity["textSignature"].as_str().unwrap_or_default().trim();
    let html = identity["htmlSignature"].as_str().unwrap_or_default().trim();
    if plain.is_empty() && html.is_empty() {
        return None;
    }
    let converted = posthouse_mime::html::to_text(html);
    let mut forms = [converted.as_str(), plain]
        .map(|text| text.split_whitespace().collect::<Vec<_>>().join(" "))
        .to_vec();
    forms.retain(|text| !text.is_empty());
    forms.dedup();
    let text = forms.join(" / ");
    let mut shown: String = text.chars().take(MAX_SIGNATURE_CHARS).collect();
    shown.extend((shown.len() < text.len()).then_some('…'));
    let remedy = Remedy::IdentityProperties(key.to_vec(), SIGNATURE_PROPERTIES.to_vec());
    Some(Found::new(AccessKind::Signature, (key, plain, html), remedy).named(shown))
}

fn senders(kind: AccessKind, addresses: Vec<String>, remedy: Remedy) -> Option<Found> {
    let mut found = Found::new(kind, &addresses, remedy);
    found.entry.addresses = addresses;
    (!found.entry.addresses.is_empty()).then_some(found)
}

/// Returns whether a procedure deals with a rule. An intruder can hide mail with any action.
pub(super) fn is_affected(rule: &UserRule, procedure: Procedure) -> bool {
    let loses_mail = |action: &Action| matches!(action, Action::Forward(_) | Action::Delete);
    !rule.disabled && (procedure == Procedure::Secure || rule.actions.iter().any(loses_mail))
}

/// Returns the rules of the active script, unless it is written by hand. An uploaded script can look
/// generated, and forward mail to addresses that its rules do not name.
fn editor_rules(scripts: &[StoredScript], active: &StoredScript) -> Option<UserRules> {
    let generated = UserRules::from_script(&active.text)?;
    let shown = [StoredScript { text: generated.to_script().ok()?, ..active.clone() }];
    let is_complete =
        rules::forwards(scripts) == rules::forwards(&shown) && !rules::computes_forward(scripts);
    is_complete.then_some(generated)
}

impl Case<'_> {
    pub(super) async fn mail_settings(&self) -> CallResult<Vec<Found>> {
        let mut all = self.scripts(&rules::user_scripts(self.documents()).await?);
        for (key, stored) in self.documents().load(DocumentSpace::Identity).await?.iter() {
            let identity: Value = serde_json::from_str(&stored.text).unwrap_or_default();
            if self.procedure == Procedure::Secure {
                all.extend(signature(key, &identity));
            }
            for (property, kind) in IDENTITY_PROPERTIES {
                let listed = identity[property].as_array().into_iter().flatten();
                let to: Vec<String> =
                    listed.filter_map(|one| one["email"].as_str()).map(str::to_owned).collect();
                if !to.is_empty() {
                    let remedy = Remedy::IdentityProperties(key.clone(), vec![property]);
                    let found = Found::new(kind, (key, &to), remedy);
                    all.push(found.sending_to(&self.admin.directory, to));
                }
            }
        }
        if self.procedure == Procedure::Secure {
            let SenderList { allow, block } = self.sender_list().await?;
            all.extend(senders(AccessKind::BlockedSenders, block, Remedy::BlockedSenders));
            all.extend(senders(AccessKind::AllowedSenders, allow, Remedy::AllowedSenders));
        }
        Ok(all)
    }

    async fn sender_list(&self) -> CallResult<SenderList> {
        Ok(self.documents().get(self.user.id.0).await?.unwrap_or_default())
    }

    pub(super) async fn edit_senders(
        &self,
        edit: impl FnOnce(&mut SenderList),
    ) -> CallResult<Change> {
        let mut list = self.sender_list().await?;
        edit(&mut list);
        Ok(rules::set_sender_list(self.user.id.0, &list))
    }

    fn scripts(&self, scripts: &[StoredScript]) -> Vec<Found> {
        let directory = &self.admin.directory;
        let Some(active) = rules::active_script(scripts) else { return Vec::new() };
        let Some(generated) = editor_rules(scripts, active) else {
            // The active script can include the others.
            let found =
                Found::new(AccessKind::SieveScript, scripts, Remedy::SieveScript(self.user.id));
            let mut to = rules::forwards(scripts);
            to.extend(rules::computes_forward(scripts).then(|| ANY_ADDRESS.to_owned()));
            return vec![found.named(&active.name).sending_to(directory, to)];
        };
        let mut all = Vec::new();
        for rule in generated.rules.iter().filter(|rule| is_affected(rule, self.procedure)) {
            let found = Found::new(
                AccessKind::MailRule,
                rule,
                Remedy::MailRule(self.user.id, rule.clone()),
            );
            all.push(found.named(&rule.name).sending_to(directory, rule.forwarding_addresses()));
        }
        if generated.away.enabled && self.procedure == Procedure::Secure {
            let found =
                Found::new(AccessKind::AutomaticReply, &generated.away, Remedy::AutomaticReply);
            all.push(found.named(&generated.away.subject));
        }
        all
    }

    /// Returns the change that applies `edit` to the rules of the active script.
    pub(super) async fn edit_rules(
        &self,
        owner: AccountId,
        edit: impl FnOnce(&mut UserRules),
    ) -> Result<Change, RemedyError> {
        let scripts = rules::user_scripts(self.documents_of(owner)).await?;
        let active = rules::active_script(&scripts).ok_or(RemedyError::Changed)?;
        let mut generated = UserRules::from_script(&active.text).ok_or(RemedyError::Changed)?;
        edit(&mut generated);
        let text = generated.to_script().map_err(RemedyError::InvalidRules)?;
        Ok(StoredScript { text, ..active.clone() }.put(owner.0))
    }

    /// Returns the change that deactivates all scripts. The user's mail rules stay inactive too,
    /// because the review has not shown them.
    pub(super) async fn deactivate_scripts(&self, owner: AccountId) -> Result<Change, RemedyError> {
        let scripts = rules::user_scripts(self.documents_of(owner)).await?;
        rules::activate_script(owner.0, scripts, "").ok_or(RemedyError::Changed)
    }

    pub(super) async fn remove_identity_properties(
        &self,
        key: Vec<u8>,
        properties: &[&str],
    ) -> Result<Change, RemedyError> {
        let space = DocumentSpace::Identity;
        let all = self.documents().load(space).await?;
        let stored = all.iter().find(|(known, _)| **known == key).ok_or(RemedyError::Changed)?.1;
        let mut identity: Map<String, Value> =
            serde_json::from_str(&stored.text).map_err(|_| RemedyError::Changed)?;
        identity.retain(|name, _| !properties.contains(&name.as_str()));
        Ok(Change::PutDocument { space, key, value: Some(Value::from(identity).to_string()) })
    }
}
