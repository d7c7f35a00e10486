//! The languages of bounces and other notices, and their translation files.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, body::Bytes, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::NoticeLanguageView;
use posthouse_directory::{Change, NoticeTranslation};
use posthouse_mta::notices::{BUILT_IN_LANGUAGES, Catalogue, Text, parse_translation};

use super::{appearance, relay::apply_audited};
use crate::{Caller, HttpContext, Problem, problem::PathParams};

fn view((language, uploaded): (String, NoticeTranslation)) -> NoticeLanguageView {
    let built_in = BUILT_IN_LANGUAGES.contains(&language.as_str());
    let keys = Text::ALL.iter().map(|text| text.key().to_owned());
    let missing = keys.filter(|key| !built_in && !uploaded.texts.contains_key(key)).collect();
    NoticeLanguageView { language, built_in, uploaded: uploaded.texts.len(), missing }
}

fn language_tag(text: &str) -> Result<String, Problem> {
    Ok(appearance::language(text)?.to_ascii_lowercase())
}

/// Lists the languages in which the server writes bounces and other notices.
#[operation(GET "/notice-languages", SeeAccounts, tag = "mail")]
async fn list_notice_languages(
    State(context): State<Arc<HttpContext>>,
) -> Json<Vec<NoticeLanguageView>> {
    let built_in = BUILT_IN_LANGUAGES.map(|tag| (tag.to_owned(), NoticeTranslation::default()));
    let mut languages = BTreeMap::from(built_in);
    languages.extend(context.directory.get_all::<NoticeTranslation>());
    Json(languages.into_iter().map(view).collect())
}

/// Returns all texts by their keys, as readers of a language get them. The result is a valid
/// translation file.
#[operation(GET "/notice-languages/{language}", SeeAccounts, tag = "mail")]
async fn get_notice_texts(
    State(context): State<Arc<HttpContext>>,
    PathParams(language): PathParams<String>,
) -> Result<Json<BTreeMap<String, String>>, Problem> {
    let texts = Catalogue::for_languages(&context.directory, [language_tag(&language)?.as_str()]);
    let entry = |text: &Text| (text.key().to_owned(), texts.get(*text).to_owned());
    Ok(Json(Text::ALL.iter().map(entry).collect()))
}

/// Replaces the uploaded texts of a language with those of a translation file, which is a JSON
/// object of keys and texts.
#[operation(PUT "/notice-languages/{language}", Full, tag = "mail",
    request_body(content_type = "application/octet-stream", content = Vec<u8>))]
async fn put_notice_texts(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(language): PathParams<String>,
    file: Bytes,
) -> Result<Json<NoticeLanguageView>, Problem> {
    let language = language_tag(&language)?;
    let json = posthouse_text::decode_unicode(&file)
        .map_err(|error| Problem::invalid("file", error.to_string()))?;
    let translation = parse_translation(&json).map_err(|error| Problem::invalid("file", error))?;
    let text = format!("uploaded the notice texts of the language {language}");
    apply_audited(&context, caller, Change::put(language.clone(), &translation), text).await?;
    Ok(Json(view((language, translation))))
}

/// Removes the uploaded texts of a language. Built-in texts remain.
#[operation(DELETE "/notice-languages/{language}", Full, tag = "mail", responses((status = 204)))]
async fn remove_notice_texts(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(language): PathParams<String>,
) -> Result<StatusCode, Problem> {
    let language = language_tag(&language)?;
    if !context.directory.contains::<NoticeTranslation>(language.clone()) {
        return Err(Problem::not_found("uploaded translation"));
    }
    let text = format!("removed the uploaded notice texts of the language {language}");
    apply_audited(&context, caller, Change::remove::<NoticeTranslation>(language), text).await?;
    Ok(StatusCode::NO_CONTENT)
}
