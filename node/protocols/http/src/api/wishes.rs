//! Filter configuration: allow and block lists, the administrator's mail rules and users' own
//! rules.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_directory::{Account, Actor, Change};
use posthouse_filter::rules::{
    self, MAX_RULES, MAX_SCRIPTS, MailRule, PAGES, SenderList, Stored, UserRules,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{accounts, domains, networks};
use crate::{Caller, Context, Input, Problem, problem::At};

/// The administrator's rules for inbound external mail.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MailRules {
    /// The rules, in order. Evaluation stops at the first rule that accepts a message, files it as
    /// junk or rejects it.
    rules: Vec<MailRule>,
}

/// A user's mail rules.
#[derive(Serialize, ToSchema)]
pub(crate) struct SortingView {
    /// The rules and the out-of-office reply; empty if a hand-written script is active.
    rules: UserRules,
    /// The name of the active script if the web UI did not generate it or it was edited by hand;
    /// otherwise empty.
    by_hand: String,
    /// The text of that script.
    text: String,
}

async fn set_senders(
    context: &Context,
    actor: Actor,
    (owner, whose): (Uuid, String),
    list: SenderList,
) -> Result<Json<SenderList>, Problem> {
    let list = list
        .tidy(|name| context.directory.network_group(name).is_some())
        .map_err(|(field, error)| Problem::invalid(field, &error))?;
    let text = format!(
        "lists of senders{whose}: {} allowed, {} blocked",
        list.allow.len(),
        list.block.len()
    );
    let changes = vec![rules::set_sender_list(owner, &list), Change::Audit(text)];
    context.directory.change(actor, Change::All(changes)).await?;
    Ok(Json(list))
}

fn own(caller: &Caller) -> Result<&Account, Problem> {
    caller.account.as_deref().ok_or_else(|| Problem::forbidden("the command line has no mailbox"))
}

/// Returns the global allow and block lists.
#[utoipa::path(get, path = "/senders", tag = "mail", responses((status = 200, body = SenderList)))]
pub(crate) async fn get_senders(State(context): State<Arc<Context>>) -> Json<SenderList> {
    Json(rules::sender_list(&context.directory, Uuid::nil()))
}

/// Sets the global allow and block lists.
#[utoipa::path(put, path = "/senders", tag = "mail", request_body = SenderList,
    responses((status = 200, body = SenderList)))]
pub(crate) async fn put_senders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(list): Input<SenderList>,
) -> Result<Json<SenderList>, Problem> {
    set_senders(&context, caller.actor, (Uuid::nil(), String::new()), list).await
}

/// Returns the allow and block lists of a domain.
#[utoipa::path(get, path = "/domains/{id}/senders", tag = "domains", params(("id" = Uuid, Path)),
    responses((status = 200, body = SenderList)))]
pub(crate) async fn get_domain_senders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<SenderList>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    Ok(Json(rules::sender_list(&context.directory, domain.id.0)))
}

/// Sets the allow and block lists of a domain.
#[utoipa::path(put, path = "/domains/{id}/senders", tag = "domains", params(("id" = Uuid, Path)),
    request_body = SenderList, responses((status = 200, body = SenderList)))]
pub(crate) async fn put_domain_senders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(list): Input<SenderList>,
) -> Result<Json<SenderList>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    let whose = (domain.id.0, format!(" of {}", domain.name));
    set_senders(&context, caller.actor, whose, list).await
}

/// Returns the caller's allow and block lists.
#[utoipa::path(get, path = "/session/senders", tag = "session", responses((status = 200, body = SenderList)))]
pub(crate) async fn own_senders(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<Json<SenderList>, Problem> {
    Ok(Json(rules::sender_list(&context.directory, own(&caller)?.id.0)))
}

/// Sets the caller's allow and block lists.
#[utoipa::path(put, path = "/session/senders", tag = "session", request_body = SenderList,
    responses((status = 200, body = SenderList)))]
pub(crate) async fn put_own_senders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(list): Input<SenderList>,
) -> Result<Json<SenderList>, Problem> {
    let account = own(&caller)?;
    let whose = (account.id.0, format!(" of {}", accounts::qualified(&context, account)));
    set_senders(&context, caller.actor.clone(), whose, list).await
}

/// Returns the administrator's rules for inbound external mail.
#[utoipa::path(get, path = "/mail-rules", tag = "mail", responses((status = 200, body = MailRules)))]
pub(crate) async fn get_mail_rules(State(context): State<Arc<Context>>) -> Json<MailRules> {
    Json(MailRules { rules: rules::mail_rules(&context.directory) })
}

/// Replaces the administrator's rules for inbound external mail.
#[utoipa::path(put, path = "/mail-rules", tag = "mail", request_body = MailRules,
    responses((status = 200, body = MailRules)))]
pub(crate) async fn put_mail_rules(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(MailRules { rules }): Input<MailRules>,
) -> Result<Json<MailRules>, Problem> {
    if rules.len() > MAX_RULES {
        return Err(Problem::invalid("rules", format!("at most {MAX_RULES} rules")));
    }
    if let Some(problem) = rules.iter().find_map(MailRule::problem) {
        return Err(Problem::invalid("rules", &problem));
    }
    for condition in rules.iter().flat_map(|rule| &rule.conditions) {
        let text = &condition.text;
        if condition.is_about("client") {
            networks::check(&context, text).map_err(|problem| problem.field("rules"))?;
        }
        if condition.is_about("group") && context.directory.with_address(text.trim()).is_empty() {
            return Err(Problem::invalid(
                "rules",
                format!("no group or user has the address {text:?}"),
            ));
        }
    }
    let names: Vec<&str> = rules.iter().map(|rule| rule.name.as_str()).take(20).collect();
    let text = format!("rules for mail from outside: {}", names.join(", "));
    let changes = vec![rules::set_mail_rules(&rules), Change::Audit(text)];
    context.directory.change(caller.actor, Change::All(changes)).await?;
    Ok(Json(MailRules { rules }))
}

fn sorting(context: &Context, account: &Account) -> Json<SortingView> {
    let all = rules::scripts(&context.directory, account.id.0);
    let written = all.iter().find(|script| script.name == PAGES);
    let rules = written.and_then(|script| UserRules::read(&script.text));
    let strange = all.iter().find(|script| {
        script.active && (script.name != PAGES || UserRules::read(&script.text).is_none())
    });
    let (by_hand, text) =
        strange.map(|script| (script.name.clone(), script.text.clone())).unwrap_or_default();
    Json(SortingView { rules: rules.unwrap_or_default(), by_hand, text })
}

/// Generates the web UI's Sieve script and activates it. A hand-written script is deactivated but
/// kept.
async fn set_sorting(
    context: &Context,
    actor: Actor,
    account: &Account,
    wanted: UserRules,
) -> Result<Json<SortingView>, Problem> {
    let owner = account.id.0;
    let is_empty = wanted == UserRules::default();
    let text = wanted.write().map_err(|error| Problem::invalid("rules", &error))?;
    if let Some(why) = rules::forbidden(&context.directory, account.id, &text) {
        return Err(Problem::invalid("rules", why));
    }
    let all = rules::scripts(&context.directory, owner);
    let others = all.iter().filter(|script| script.active && script.name != PAGES);
    let mut changes: Vec<Change> =
        others.map(|script| Stored { active: false, ..script.clone() }.put(owner)).collect();
    let before = all.iter().find(|script| script.name == PAGES);
    let by_hand = before.filter(|one| UserRules::read(&one.text).is_none() && !one.text.is_empty());
    if (before.is_none() || by_hand.is_some()) && all.len() >= MAX_SCRIPTS {
        let text = format!(
            "there are {MAX_SCRIPTS} scripts already, and none that was written by hand is overwritten"
        );
        let remedy = "Remove one with the program that you write scripts with.";
        return Err(Problem::invalid("rules", text).remedy(remedy));
    }
    if let Some(script) = by_hand {
        let mut names = (1..=MAX_SCRIPTS).map(|number| match number {
            1 => format!("{PAGES} (by hand)"),
            _ => format!("{PAGES} (by hand, {number})"),
        });
        let name = names.find(|name| all.iter().all(|script| script.name != *name));
        let name = name.ok_or_else(|| Problem::internal("no name is free for a script"))?;
        changes.push(Stored { name, active: false, ..script.clone() }.put(owner));
    }
    let forwards = wanted.forwards();
    let script = Stored { name: PAGES.to_owned(), text, active: !is_empty };
    changes.push(script.put(owner));
    if !forwards.is_empty() {
        let whose = accounts::qualified(context, account);
        let text = format!("mail rules of {whose} pass mail on to {}", forwards.join(", "));
        tracing::info!(target: "security", ?actor, "{text}");
        changes.push(Change::Audit(text));
    }
    context.directory.change(actor, Change::All(changes)).await?;
    Ok(sorting(context, account))
}

/// Returns the caller's mail rules and out-of-office reply.
#[utoipa::path(get, path = "/session/rules", tag = "session", responses((status = 200, body = SortingView)))]
pub(crate) async fn own_rules(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<Json<SortingView>, Problem> {
    Ok(sorting(&context, own(&caller)?))
}

/// Sets the caller's mail rules and out-of-office reply.
#[utoipa::path(put, path = "/session/rules", tag = "session", request_body = UserRules,
    responses((status = 200, body = SortingView)))]
pub(crate) async fn put_own_rules(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(rules): Input<UserRules>,
) -> Result<Json<SortingView>, Problem> {
    set_sorting(&context, caller.actor.clone(), own(&caller)?, rules).await
}

/// Returns a user's mail rules and out-of-office reply.
#[utoipa::path(get, path = "/users/{id}/rules", tag = "users", params(("id" = Uuid, Path)),
    responses((status = 200, body = SortingView)))]
pub(crate) async fn user_rules(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<SortingView>, Problem> {
    Ok(sorting(&context, &*accounts::find(&context, &caller, "user", id)?))
}

/// Sets a user's mail rules and out-of-office reply, for example for a user who forgot to set one.
#[utoipa::path(put, path = "/users/{id}/rules", tag = "users", params(("id" = Uuid, Path)),
    request_body = UserRules, responses((status = 200, body = SortingView)))]
pub(crate) async fn put_user_rules(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(rules): Input<UserRules>,
) -> Result<Json<SortingView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    caller.may_change(&account, accounts::effective_rights(&context, &account))?;
    set_sorting(&context, caller.actor.clone(), &account, rules).await
}
