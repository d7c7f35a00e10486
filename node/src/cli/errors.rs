//! Reports errors on standard error, as text or, with `--json`, as one JSON object.

use std::process::ExitCode;

use posthouse_cli::Changed;
use posthouse_datadir::client::ApiError;
use serde::Serialize;
use serde_json::json;

/// The JSON form of an error. Fields that are not known are null.
#[derive(Default, Serialize)]
struct ErrorReport {
    error: String,
    remedy: Option<String>,
    code: Option<String>,
    status: Option<u16>,
    field: Option<String>,
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn command_report(error: &anyhow::Error) -> ErrorReport {
    let text = format!("{error:#}");
    let Some(api) = error.downcast_ref::<ApiError>() else {
        return ErrorReport { error: text, ..ErrorReport::default() };
    };
    let message = text.strip_suffix(&format!("\n{}", api.remedy)).unwrap_or(text.as_str());
    ErrorReport {
        error: message.to_owned(),
        remedy: non_empty(&api.remedy),
        code: non_empty(&api.code),
        status: Some(api.status),
        field: non_empty(&api.field),
    }
}

/// Splits clap's text into the message, which is its first paragraph, and the usage hints.
fn usage_report(error: &clap::Error) -> ErrorReport {
    let text = error.render().to_string();
    let (message, hints) = text.split_once("\n\n").unwrap_or((text.as_str(), ""));
    ErrorReport {
        error: message.trim_start_matches("error: ").trim_end().to_owned(),
        remedy: non_empty(hints.trim()),
        ..ErrorReport::default()
    }
}

/// Prints the error of a command and returns the exit code.
pub(crate) fn report(error: &anyhow::Error, json: bool) -> ExitCode {
    if error.is::<Changed>() {
        return ExitCode::from(Changed::EXIT_CODE);
    }
    if json {
        eprintln!("{}", json!(command_report(error)));
    } else {
        eprintln!("posthouse: {error:#}");
    }
    ExitCode::FAILURE
}

/// Prints a usage error, the help or the version, and exits.
pub(crate) fn exit_with_usage(error: &clap::Error) -> ! {
    // Parsing has failed, so the option must be looked up in the raw arguments.
    if error.use_stderr() && std::env::args_os().any(|argument| argument == "--json") {
        eprintln!("{}", json!(usage_report(error)));
        std::process::exit(error.exit_code());
    }
    error.exit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_error_includes_its_causes() {
        let error = anyhow::anyhow!("permission denied").context("cannot read \"a\"");
        assert_eq!(
            json!(command_report(&error)),
            json!({
                "error": "cannot read \"a\": permission denied",
                "remedy": null, "code": null, "status": null, "field": null,
            })
        );
    }

    #[test]
    fn usage_error_is_split_into_message_and_hints() {
        let error = clap::Command::new("x").try_get_matches_from(["x", "--y"]).unwrap_err();
        let report = usage_report(&error);
        assert_eq!(report.error, "unexpected argument '--y' found");
        assert!(report.remedy.unwrap().contains("--help"));
    }
}
