//! Enables the debug lines of selected components at run time, in addition to the log filter.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use posthouse_api_types::{DebugLoggingInput, DebugTopic, NodeDebugLogging};
use tracing::{
    Level, Metadata, Subscriber, level_filters::LevelFilter, span, subscriber::Interest,
};
use tracing_subscriber::{EnvFilter, Layer, layer::Context};

/// The modules of each topic. Libraries belong to no topic, because they may log secrets.
const TOPIC_MODULES: &[(&str, DebugTopic)] = &[
    ("posthouse_smtp", DebugTopic::Smtp),
    ("posthouse_mta", DebugTopic::Smtp),
    ("posthouse_filter", DebugTopic::Smtp),
    ("posthouse_http", DebugTopic::Clients),
    ("posthouse_activesync", DebugTopic::Clients),
    ("posthouse_ews", DebugTopic::Clients),
    ("posthouse_devices", DebugTopic::Clients),
    ("posthouse_ldap", DebugTopic::Clients),
    ("posthouse_pop3", DebugTopic::Clients),
    ("posthouse_auth", DebugTopic::Authentication),
    ("posthouse_sources", DebugTopic::Directories),
    ("posthouse_cluster", DebugTopic::Cluster),
    ("posthouse_control::cluster", DebugTopic::Cluster),
];

/// The enabled topics and the time at which they expire.
static ENABLED: Mutex<Option<(Vec<DebugTopic>, Instant)>> = Mutex::new(None);

/// Replaces the enabled topics of this process.
pub fn set_debug_topics(input: &DebugLoggingInput) {
    let expiry = Instant::now() + Duration::from_secs(u64::from(input.minutes) * 60);
    *ENABLED.lock() = Some((input.topics.clone(), expiry));
}

/// Returns the topics that are enabled in this process, which runs the node `host`.
pub fn debug_topics(host: &str) -> NodeDebugLogging {
    let now = Instant::now();
    let enabled = ENABLED.lock().clone().filter(|(_, expiry)| *expiry > now);
    let (topics, expiry) = enabled.unwrap_or((Vec::new(), now));
    NodeDebugLogging { node: host.to_owned(), topics, seconds_left: (expiry - now).as_secs() }
}

fn topic_of(metadata: &Metadata<'_>) -> Option<DebugTopic> {
    let module = metadata.module_path().filter(|_| *metadata.level() == Level::DEBUG)?;
    TOPIC_MODULES.iter().find(|(prefix, _)| module.starts_with(prefix)).map(|(_, topic)| *topic)
}

fn is_enabled(topic: DebugTopic) -> bool {
    let enabled = ENABLED.lock();
    enabled
        .as_ref()
        .is_some_and(|(topics, expiry)| topics.contains(&topic) && Instant::now() < *expiry)
}

/// Passes the events that the log filter passes, and the debug events of the enabled topics.
pub(super) struct TopicFilter(pub(super) EnvFilter);

impl<S: Subscriber> Layer<S> for TopicFilter {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        let interest = Layer::<S>::register_callsite(&self.0, metadata);
        if topic_of(metadata).is_some() { Interest::sometimes() } else { interest }
    }

    fn enabled(&self, metadata: &Metadata<'_>, context: Context<'_, S>) -> bool {
        topic_of(metadata).is_some_and(is_enabled)
            || Layer::<S>::enabled(&self.0, metadata, context)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Layer::<S>::max_level_hint(&self.0).map(|level| level.max(LevelFilter::DEBUG))
    }

    fn on_new_span(&self, span: &span::Attributes<'_>, id: &span::Id, context: Context<'_, S>) {
        Layer::<S>::on_new_span(&self.0, span, id, context);
    }

    fn on_record(&self, id: &span::Id, values: &span::Record<'_>, context: Context<'_, S>) {
        Layer::<S>::on_record(&self.0, id, values, context);
    }

    fn on_enter(&self, id: &span::Id, context: Context<'_, S>) {
        Layer::<S>::on_enter(&self.0, id, context);
    }

    fn on_exit(&self, id: &span::Id, context: Context<'_, S>) {
        Layer::<S>::on_exit(&self.0, id, context);
    }

    fn on_close(&self, id: span::Id, context: Context<'_, S>) {
        Layer::<S>::on_close(&self.0, id, context);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_are_enabled_until_they_expire() {
        let topics = vec![DebugTopic::Smtp];
        set_debug_topics(&DebugLoggingInput { topics: topics.clone(), minutes: 5 });
        assert!(is_enabled(DebugTopic::Smtp) && !is_enabled(DebugTopic::Cluster));
        assert_eq!(debug_topics("mail").topics, topics);
        set_debug_topics(&DebugLoggingInput { topics, minutes: 0 });
        assert!(!is_enabled(DebugTopic::Smtp) && debug_topics("mail").topics.is_empty());
    }
}
