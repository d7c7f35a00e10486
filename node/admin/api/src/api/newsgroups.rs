//! Lists the newsgroups of public mail folders and opens them to anonymous readers.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{NewsgroupInput, NewsgroupList, NewsgroupView};
use posthouse_directory::{Change, key};
use posthouse_mailbox::news::{NewsService, Newsgroup};

use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

async fn groups(context: &HttpContext) -> Result<Vec<Newsgroup>, Problem> {
    let news = NewsService { directory: context.directory.clone(), stores: context.stores.clone() };
    Ok(news.all_groups().await?)
}

fn view(group: &Newsgroup) -> NewsgroupView {
    NewsgroupView {
        name: group.name().to_owned(),
        folder: group.folder_path().to_owned(),
        articles: group.folder.exists,
        anonymous: group.record.anonymous,
    }
}

/// Lists the newsgroups of all domains. The setting `nntp.enabled` determines whether they are
/// served.
#[operation(GET "/newsgroups", Read, tag = "mail")]
async fn list_newsgroups(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<NewsgroupList>, Problem> {
    let items = groups(&context).await?.iter().map(view).collect();
    Ok(Json(NewsgroupList { enabled: context.directory.flag(key::NNTP_ENABLED), items }))
}

/// Allows or forbids reading a newsgroup without signing in.
#[operation(PUT "/newsgroups/{name}", Full, tag = "mail")]
async fn update_newsgroup(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(name): PathParams<String>,
    Input(input): Input<NewsgroupInput>,
) -> Result<Json<NewsgroupView>, Problem> {
    let group = groups(&context).await?.into_iter().find(|group| group.name() == name);
    let mut group = group.ok_or_else(|| Problem::not_found("newsgroup"))?;
    group.record.anonymous = input.anonymous;
    let action = if input.anonymous { "allowed" } else { "forbade" };
    let entry = Change::Audit(format!("{action} anonymous reading of the newsgroup {name}"));
    context.directory.change(caller.actor.clone(), Change::All(vec![group.save(), entry])).await?;
    Ok(Json(view(&group)))
}
