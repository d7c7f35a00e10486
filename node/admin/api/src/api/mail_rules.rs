//! Filter configuration: allow and block lists, the administrator's mail rules and users' own
//! rules.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::{
    account,
    user_rules::{RuleEditor, store_rules},
};
use posthouse_api_macros::operation;
use posthouse_directory::{Account, Actor, Change, DocumentSpace};
use posthouse_filter::{
    api::{MailRuleUse, UserRulesView},
    rules::{
        self, MAX_RULES, MailRule, OutOfOffice, SenderList, UserRule, UserRules, WEB_UI_SCRIPT,
    },
};
use posthouse_http::Peer;
use posthouse_mailbox::MailboxRules;
use posthouse_smtp_proto::Address;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    accounts,
    credentials::{ReauthenticationInput, reauthenticate},
    domains, networks,
};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// The administrator's mail flow rules.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MailRules {
    /// The rules, in order. Evaluation stops at the first rule that accepts a message, files it as
    /// junk, holds it or rejects it. A request that removes or renames an outbound or internal rule
    /// must state the scope of each new or changed rule.
    rules: Vec<MailRule>,
}

/// Returns the list in its stored form, and the change that stores it.
fn senders_change(
    context: &HttpContext,
    (owner, suffix): (Uuid, String),
    list: SenderList,
) -> Result<(SenderList, Change), Problem> {
    let list = list
        .normalize(|name| context.directory.network_group(name) != Ok(None))
        .map_err(|(field, error)| Problem::invalid(field, &error))?;
    let text = format!(
        "set the allow and block lists{suffix}: {} allowed, {} blocked",
        list.allow.len(),
        list.block.len()
    );
    let changes = vec![rules::set_sender_list(owner, &list), Change::Audit(text)];
    Ok((list, Change::All(changes)))
}

/// Sets the global lists or those of a domain.
async fn set_senders(
    context: &HttpContext,
    actor: Actor,
    owner: (Uuid, String),
    list: SenderList,
) -> Result<Json<SenderList>, Problem> {
    let (list, change) = senders_change(context, owner, list)?;
    context.directory.change(actor, change).await?;
    Ok(Json(list))
}

pub(super) fn caller_account(caller: &Caller) -> Result<&Account, Problem> {
    caller.account.as_deref().ok_or_else(|| Problem::forbidden("the command line has no mailbox"))
}

/// Returns the global allow and block lists.
#[operation(GET "/senders", Read, tag = "mail")]
async fn get_senders(State(context): State<Arc<HttpContext>>) -> Result<Json<SenderList>, Problem> {
    Ok(Json(rules::sender_list(&context.directory, Uuid::nil())?))
}

/// Sets the global allow and block lists.
#[operation(PUT "/senders", Full, tag = "mail")]
async fn put_senders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(list): Input<SenderList>,
) -> Result<Json<SenderList>, Problem> {
    set_senders(&context, caller.actor, (Uuid::nil(), String::new()), list).await
}

/// Returns the allow and block lists of a domain.
#[operation(GET "/domains/{id}/senders", SeeAccounts, tag = "domains")]
async fn get_domain_senders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<SenderList>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    Ok(Json(rules::sender_list(&context.directory, domain.id.0)?))
}

/// Sets the allow and block lists of a domain.
#[operation(PUT "/domains/{id}/senders", ChangeAccounts, tag = "domains")]
async fn put_domain_senders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(list): Input<SenderList>,
) -> Result<Json<SenderList>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    let suffix = (domain.id.0, format!(" of {}", domain.name));
    set_senders(&context, caller.actor, suffix, list).await
}

/// Returns the caller's allow and block lists.
#[operation(GET "/session/senders", Authenticated, tag = "session")]
async fn own_senders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<SenderList>, Problem> {
    user_senders(&context, caller_account(&caller)?).await
}

pub(super) async fn user_senders(
    context: &HttpContext,
    account: &Account,
) -> Result<Json<SenderList>, Problem> {
    let stored = context.documents(account.id).load(DocumentSpace::SenderList).await?;
    Ok(Json(stored.get(account.id.0)?.unwrap_or_default()))
}

/// Sets the caller's allow and block lists.
#[operation(PUT "/session/senders", Authenticated, without_quorum, tag = "session")]
async fn put_own_senders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(list): Input<SenderList>,
) -> Result<Json<SenderList>, Problem> {
    set_user_senders(&context, caller.actor.clone(), caller_account(&caller)?, list).await
}

pub(super) async fn set_user_senders(
    context: &HttpContext,
    actor: Actor,
    account: &Account,
    list: SenderList,
) -> Result<Json<SenderList>, Problem> {
    let suffix = (account.id.0, format!(" of {}", accounts::qualified_name(context, account)));
    let (list, change) = senders_change(context, suffix, list)?;
    context.documents(account.id).change(actor, change).await?;
    Ok(Json(list))
}

/// Returns the administrator's mail flow rules.
#[operation(GET "/mail-rules", Read, tag = "mail")]
async fn get_mail_rules(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<MailRules>, Problem> {
    Ok(Json(MailRules { rules: rules::mail_rules(&context.directory)? }))
}

/// Returns when each of the administrator's rules last matched a message on any node.
#[operation(GET "/mail-rules/last-use", Read, tag = "mail")]
async fn get_mail_rule_use(State(context): State<Arc<HttpContext>>) -> Json<MailRuleUse> {
    Json(context.nodes.rule_use().await)
}

/// Replaces the administrator's mail flow rules.
#[operation(PUT "/mail-rules", Full, tag = "mail")]
async fn put_mail_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(MailRules { mut rules }): Input<MailRules>,
) -> Result<Json<MailRules>, Problem> {
    // An address in a stored rule may have been removed since, which must not block other changes.
    let stored = rules::mail_rules(&context.directory).unwrap_or_default();
    check_scopes_are_kept(stored.clone(), &rules)?;
    for rule in &mut rules {
        rule.scope = rule.scope.filter(|_| !rule.is_inbound());
        if !rule.address.is_empty() && stored.iter().all(|old| old.address != rule.address) {
            rule.address = rule_address(&context, &rule.address)?;
        }
    }
    if rules.len() > MAX_RULES {
        return Err(Problem::invalid("rules", format!("at most {MAX_RULES} rules are allowed")));
    }
    if let Some(problem) = rules.iter().find_map(MailRule::validation_error) {
        return Err(Problem::invalid("rules", &problem));
    }
    for condition in rules.iter().flat_map(|rule| &rule.conditions) {
        let text = &condition.text;
        if condition.tests_field("client") {
            networks::check(&context, text).map_err(|problem| problem.field("rules"))?;
        }
        if condition.tests_field("group")
            && !stored.iter().any(|old| old.conditions.contains(condition))
            && context.directory.accounts_by_address(text.trim()).is_empty()
        {
            return Err(Problem::invalid(
                "rules",
                format!("no group or user has the address {text:?}"),
            ));
        }
    }
    let names: Vec<&str> = rules.iter().map(|rule| rule.name.as_str()).take(20).collect();
    let text = format!("set the mail flow rules: {}", names.join(", "));
    let changes = vec![rules::set_mail_rules(&rules), Change::Audit(text)];
    context.directory.change(caller.actor, Change::All(changes)).await?;
    Ok(Json(MailRules { rules }))
}

/// Refuses the list of a client that does not know scopes, because it would turn outbound and
/// internal rules into inbound ones.
fn check_scopes_are_kept(mut stored: Vec<MailRule>, wanted: &[MailRule]) -> Result<(), Problem> {
    let mut has_unstated_scope = false;
    for rule in wanted {
        let is_same = |old: &MailRule| match rule.scope {
            Some(_) => old.scope == rule.scope && old.name == rule.name,
            None => old == rule,
        };
        match stored.iter().position(is_same) {
            Some(index) => drop(stored.remove(index)),
            None => has_unstated_scope |= rule.scope.is_none(),
        }
    }
    match stored.iter().find(|old| has_unstated_scope && !old.is_inbound()) {
        Some(lost) => {
            let text = format!("the rule {:?} would lose its scope", lost.name);
            let remedy = "Update your client, or state the scope of each new or changed rule.";
            Err(Problem::invalid("rules", text).remedy(remedy))
        }
        None => Ok(()),
    }
}

/// Returns the address of a rule that copies or redirects mail, if mail can be sent to it.
fn rule_address(context: &HttpContext, text: &str) -> Result<String, Problem> {
    let address = Address::parse(text.trim()).map(|path| path.address.to_string());
    let address = address
        .ok_or_else(|| Problem::invalid("rules", format!("{text:?} is not an email address")))?;
    let directory = &context.directory;
    let domain = address.rsplit_once('@').and_then(|(_, host)| directory.domain_by_name(host));
    if domain.is_some_and(|domain| !directory.is_split_domain(domain.id))
        && directory.resolve(&address).targets.is_empty()
    {
        return Err(Problem::invalid("rules", format!("no recipient has the address {text:?}")));
    }
    Ok(address)
}

pub(super) async fn rules_view(
    context: &HttpContext,
    account: &Account,
) -> Result<Json<UserRulesView>, Problem> {
    let stored = MailboxRules::load(&context.directory, context.documents(account.id)).await?;
    let all = stored.in_force();
    let generated = all.iter().find(|script| script.name == WEB_UI_SCRIPT);
    let rules = generated.and_then(|script| UserRules::from_script(&script.text));
    let custom = all.iter().find(|script| {
        script.active
            && (script.name != WEB_UI_SCRIPT || UserRules::from_script(&script.text).is_none())
    });
    let (by_hand, text) =
        custom.map(|script| (script.name.clone(), script.text.clone())).unwrap_or_default();
    let mut rules = rules.unwrap_or_default();
    let away_html = rules.away.html.take().unwrap_or_default();
    let [away_starts_at, away_ends_at] = rules.away.formatted_period();
    rules.away.outside_html = None;
    rules.away.starts_at = None;
    rules.away.ends_at = None;
    let zone = context.documents(account.id).time_zone().await?;
    let time_zone = zone.iana_name().unwrap_or("UTC").to_owned();
    Ok(Json(UserRulesView {
        rules,
        by_hand,
        text,
        away_html,
        away_starts_at,
        away_ends_at,
        time_zone,
    }))
}

pub(super) async fn set_rules(
    context: &HttpContext,
    editor: (Actor, RuleEditor),
    account: &Account,
    wanted: UserRules,
) -> Result<Json<UserRulesView>, Problem> {
    store_rules(&context.directory, &context.stores, editor, account, wanted).await?;
    rules_view(context, account).await
}

/// The caller's mail rules and out-of-office reply.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Deserialize, ToSchema)]
pub(crate) struct OwnRulesInput {
    /// The rules, in evaluation order.
    #[serde(default)]
    rules: Vec<UserRule>,
    /// The out-of-office reply.
    #[serde(default)]
    away: OutOfOffice,
    /// Confirms a new forward to an external address. It is not needed within ten minutes of a
    /// sign-in.
    confirmation: Option<ReauthenticationInput>,
}

/// Returns the caller's mail rules and out-of-office reply.
#[operation(GET "/session/rules", Authenticated, tag = "session")]
async fn own_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<UserRulesView>, Problem> {
    rules_view(&context, caller_account(&caller)?).await
}

/// Sets the caller's mail rules and out-of-office reply.
#[operation(PUT "/session/rules", Authenticated, without_quorum, tag = "session")]
async fn put_own_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Input(OwnRulesInput { rules, away, confirmation }): Input<OwnRulesInput>,
) -> Result<Json<UserRulesView>, Problem> {
    if let Some(confirmation) = &confirmation {
        reauthenticate(&context, &caller, &peer, confirmation).await?;
    }
    let is_fresh_login = caller.is_fresh_login || confirmation.is_some();
    let editor = (caller.actor.clone(), RuleEditor::Owner { is_fresh_login });
    set_rules(&context, editor, caller_account(&caller)?, UserRules { rules, away }).await
}

/// Returns a user's mail rules and out-of-office reply.
#[operation(GET "/users/{id}/rules", SeeAccounts, tag = "users")]
async fn user_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<UserRulesView>, Problem> {
    rules_view(&context, &*accounts::find(&context, &caller, "user", id)?).await
}

/// Sets a user's mail rules and out-of-office reply, for example for a user who forgot to set one.
#[operation(PUT "/users/{id}/rules", ChangeAccounts, without_quorum, tag = "users")]
async fn put_user_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(rules): Input<UserRules>,
) -> Result<Json<UserRulesView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    account::check_can_modify(&context.admin(&caller), &account)?;
    set_rules(&context, (caller.actor.clone(), RuleEditor::Administrator), &account, rules).await
}

/// Deactivates a user's custom Sieve script without deleting it. The user's mail rules and
/// out-of-office reply then apply again.
#[operation(POST "/users/{id}/rules/deactivate-script", ChangeAccounts, without_quorum, tag = "users")]
async fn deactivate_user_script(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<UserRulesView>, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    let before = rules_view(&context, &account).await?;
    if before.by_hand.is_empty() {
        return Ok(before);
    }
    let successor = if before.rules == UserRules::default() { "" } else { WEB_UI_SCRIPT };
    let documents = context.documents(account.id);
    let change =
        rules::activate_script(account.id.0, rules::user_scripts(documents).await?, successor)
            .ok_or_else(|| Problem::not_found("Sieve script"))?;
    let owner = accounts::qualified_name(&context, &account);
    let audit =
        Change::Audit(format!("deactivated the Sieve script {:?} of {owner}", before.by_hand));
    documents.change(caller.actor, Change::All(vec![change, audit])).await?;
    rules_view(&context, &account).await
}
