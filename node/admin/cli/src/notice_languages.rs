//! `posthouse notice-language`: the languages of bounces and other notices.

use std::path::PathBuf;

use anyhow::Result;
use clap::Subcommand;
use hyper::Method;
use posthouse_api_types::NoticeLanguageView;
use serde_json::{Value, json};

use super::{CliSession, input_file::read_bytes, output::TableColumn};

const COLUMNS: &[TableColumn<NoticeLanguageView>] = &[
    ("LANGUAGE", |language| json!(language.language)),
    ("BUILT-IN", |language| json!(language.built_in)),
    ("UPLOADED TEXTS", |language| json!(language.uploaded)),
    ("MISSING TEXTS", |language| json!(language.missing.len())),
];

#[derive(Debug, Subcommand)]
pub enum NoticeLanguageCommand {
    /// List the built-in and uploaded languages.
    List,
    /// Print the texts of a language as a translation file.
    #[command(after_help = "Example:\n  posthouse notice-language export en > fr.json")]
    Export {
        /// Language tag, such as fr or pt-BR.
        #[arg(value_parser = parse_tag)]
        language: String,
    },
    /// Add a language, or replace its uploaded texts.
    #[command(
        after_help = "Example:\n  posthouse notice-language import fr fr.json\n  posthouse appearance set --domain example.com --language fr"
    )]
    Import {
        /// Language tag, such as fr or pt-BR.
        #[arg(value_parser = parse_tag)]
        language: String,
        /// A JSON file of keys and texts, as `export` prints it.
        file: PathBuf,
    },
    /// Remove the uploaded texts of a language.
    Remove {
        /// Language tag, such as fr or pt-BR.
        #[arg(value_parser = parse_tag)]
        language: String,
    },
}

/// Rejects characters that would change the meaning of the URL. The server checks the syntax.
fn parse_tag(text: &str) -> Result<String, &'static str> {
    let is_safe = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    is_safe.then(|| text.to_owned()).ok_or("expected a language tag such as fr or pt-BR")
}

pub(super) async fn notice_language(
    session: &CliSession,
    command: NoticeLanguageCommand,
) -> Result<()> {
    let path = |language: &str| format!("notice-languages/{language}");
    match command {
        NoticeLanguageCommand::List => {
            let languages = session.get_as::<Vec<NoticeLanguageView>>("notice-languages").await?;
            session.print_rows(&languages.json, &languages.body, None, COLUMNS)
        }
        NoticeLanguageCommand::Export { language } => {
            let texts = session.get(&path(&language)).await?;
            session.print_success(&serde_json::to_string_pretty(&texts)?, &texts)
        }
        NoticeLanguageCommand::Import { language, file } => {
            let bytes = read_bytes(&file)?;
            let path = path(&language);
            let response =
                session.client.send(Method::PUT, &path, "application/octet-stream", bytes).await?;
            let response: Value = serde_json::from_slice(&response)?;
            let NoticeLanguageView { uploaded, missing, .. } =
                serde_json::from_value(response.clone())?;
            let mut text = format!("Texts imported for {language}: {uploaded}.");
            if !missing.is_empty() {
                text += &format!(" These texts are not translated: {}", missing.join(", "));
            }
            session.print_success(&text, &response)
        }
        NoticeLanguageCommand::Remove { language } => {
            let response = session.delete(&path(&language)).await?;
            session.print_success(
                &format!("The uploaded texts of {language} were removed."),
                &response,
            )
        }
    }
}
