//! Writes categorised log lines to standard error, as text or JSON, and to files in the data
//! directory.
#![forbid(unsafe_code)]

mod buffer;
mod debug;
mod files;
mod redaction;
mod shareable;
mod stored;
mod syslog;
mod writer;

pub use buffer::{LOG_BUFFER, LogBuffer};
pub use debug::{debug_topics, set_debug_topics};
pub use redaction::Redactor;
#[doc(hidden)]
pub use shareable::fuzz_shareable;
pub use shareable::{shareable_output, shareable_text};
pub use stored::LogRetention;
pub use syslog::{SyslogConfig, SyslogServer, forward_to_syslog};
use tracing_subscriber::{EnvFilter, fmt, layer::SubscriberExt, util::SubscriberInitExt};

/// The log format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The default log filter. Categories are tracing targets, and libraries log only warnings and
/// errors. openraft is disabled because it reports every failed heartbeat to a stopped node;
/// Posthouse logs the relevant events itself. rustls would warn about each client that names an IP
/// address in SNI.
const DEFAULT_FILTER: &str = "warn,config=info,mail=info,security=info,warning=info,operation=info,error=info,spam=info,openraft=off,rustls::msgs::handshake=error";

/// The libraries that log complete protocol messages, including passwords. They are disabled
/// regardless of the filter. Their failures are returned as errors, which the callers log.
const SILENCED_TARGETS: &str = "ldap3_proto=off,ldap3=off";

/// Builds the log filter from the given directives, with [`SILENCED_TARGETS`] always disabled.
fn filter(wanted: &str) -> anyhow::Result<EnvFilter> {
    let names_silenced = |part: &&str| part.trim_start().starts_with("ldap3");
    // Directives that name a silenced library are dropped, because one for a single module would be
    // more specific than `SILENCED_TARGETS` and would override it.
    let kept: Vec<_> = wanted.split(',').filter(|part| !names_silenced(part)).collect();
    EnvFilter::try_new(kept.join(",") + "," + SILENCED_TARGETS)
        .map_err(|e| anyhow::anyhow!("--log-filter cannot be used: {e}"))
}

/// Initialises logging. `filter` is a tracing filter such as `info,mail=debug`.
pub fn init(format: LogFormat, filter: Option<&str>) -> anyhow::Result<()> {
    let filter = debug::TopicFilter(self::filter(filter.unwrap_or(DEFAULT_FILTER))?);
    let registry = tracing_subscriber::registry().with(filter).with(buffer::LogBufferLayer);
    let writer = std::io::stderr;
    match format {
        LogFormat::Text => {
            use std::io::IsTerminal;
            let colors = std::io::stderr().is_terminal();
            registry.with(fmt::layer().with_writer(writer).with_ansi(colors)).try_init()?;
        }
        LogFormat::Json => registry.with(fmt::layer().json().with_writer(writer)).try_init()?,
    }
    record_panics();
    Ok(())
}

/// Initialises logging into [`LOG_BUFFER`] alone, for a test that reads the log through the API.
pub fn init_buffer() -> anyhow::Result<()> {
    let filter = filter(DEFAULT_FILTER)?;
    Ok(tracing_subscriber::registry().with(filter).with(buffer::LogBufferLayer).try_init()?)
}

/// Records where a panic occurred. Its message goes only to standard error, because it may quote
/// mail.
fn record_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if let Some(location) = panic.location() {
            posthouse_alerts::PANICS.record(location.to_string());
            LOG_BUFFER.record("error", "error", &format!("internal error (panic) at {location}"));
        }
        print(panic);
    }));
}

/// Records the error that ends the process, if any, and waits briefly for the log files.
pub fn finish(error: Option<&anyhow::Error>) {
    if let Some(error) = error {
        LOG_BUFFER.record("error", "error", &format!("the node has stopped: {error:#}"));
    }
    LOG_BUFFER.flush();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_cannot_enable_ldap_library_logs() {
        for wanted in [
            DEFAULT_FILTER,
            "trace",
            "",
            "ldap3_proto=trace",
            "info, ldap3_proto::proto=trace,mail=debug",
            "ldap3",
        ] {
            let text = filter(wanted).unwrap().to_string();
            assert!(
                text.contains("ldap3_proto=off") && text.contains("ldap3=off"),
                "{wanted}: {text}"
            );
            assert!(
                !text.contains("ldap3_proto=trace") && !text.contains("proto::proto"),
                "{text}"
            );
        }
        assert!(filter("mail=loud").is_err());
    }

    #[derive(Clone, Default)]
    struct CapturedOutput(std::sync::Arc<std::sync::Mutex<Vec<u8>>>);

    impl std::io::Write for CapturedOutput {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().extend(bytes);
            Ok(bytes.len())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn only_silenced_targets_are_suppressed() {
        let written = CapturedOutput::default();
        let writer = written.clone();
        let layer = fmt::layer().with_writer(move || writer.clone());
        let everything = filter("trace,ldap3_proto=trace").unwrap();
        tracing::subscriber::with_default(
            tracing_subscriber::registry().with(everything).with(layer),
            || {
                tracing::trace!(target: "ldap3_proto::proto", "a password");
                tracing::error!(target: "ldap3::conn", "a password");
                tracing::trace!(target: "mail", "a message");
            },
        );
        let text = String::from_utf8(written.0.lock().unwrap().clone()).unwrap();
        assert!(text.contains("a message") && !text.contains("a password"), "{text}");
    }
}
