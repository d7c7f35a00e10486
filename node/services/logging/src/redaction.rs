//! Removes the secrets that can be part of a setting, and therefore of a log line: the access key
//! in the name of a DNSBL, and the credentials, access keys and query of a URL.

use serde_json::Value;

const REDACTED: &str = "[redacted]";
/// The length from which a DNS label or a segment of a path counts as an access key. This rule also finds the keys of
/// lists that are no longer configured but still appear in the log.
const MIN_KEY_CHARS: usize = 24;

#[derive(Default)]
pub struct Redactor {
    /// The first labels of the configured lists that may have an access key.
    keys: Vec<String>,
}

impl Redactor {
    /// `lists` holds the names of the configured DNSBLs. The access key is a label in front of a
    /// name such as `zen.spamhaus.org`.
    pub fn new(lists: &str) -> Self {
        let names = lists.split(|c: char| c == ',' || c.is_whitespace());
        let keys = names
            .filter(|name| name.matches('.').count() >= 3)
            .filter_map(|name| name.split_once('.'))
            .map(|(key, _)| key.to_owned());
        Self { keys: keys.collect() }
    }

    pub fn redact(&self, text: &str) -> String {
        let words = text.split_inclusive(|c: char| c.is_whitespace() || c == '"');
        self.redact_keys(&words.map(redact_url).collect::<String>())
    }

    pub fn redact_json(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.redact(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.redact_json(item)),
            Value::Object(fields) => fields.values_mut().for_each(|item| self.redact_json(item)),
            _ => {}
        }
    }

    fn redact_keys(&self, text: &str) -> String {
        let mut redacted = String::with_capacity(text.len());
        for part in text.split_inclusive(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c))
        {
            if part.strip_suffix('.').is_some_and(|label| self.is_key(label)) {
                redacted.push_str(REDACTED);
                redacted.push('.');
            } else {
                redacted.push_str(part);
            }
        }
        redacted
    }

    fn is_key(&self, label: &str) -> bool {
        looks_like_key(label) || self.keys.iter().any(|key| key.eq_ignore_ascii_case(label))
    }
}

fn looks_like_key(word: &str) -> bool {
    word.len() >= MIN_KEY_CHARS && word.chars().all(|c| c.is_ascii_alphanumeric())
}

/// Redacts a word, which may end with its delimiter, if it contains a URL.
fn redact_url(word: &str) -> String {
    let url = word.trim_end_matches(|c: char| c.is_whitespace() || c == '"');
    let Some((scheme, rest)) = url.split_once("://") else { return word.to_owned() };
    let rest = match rest.rsplit_once('@') {
        Some((before, _)) if before.contains('?') => REDACTED.to_owned(),
        Some((_, host)) => format!("{REDACTED}@{host}"),
        None => rest.to_owned(),
    };
    // Providers of virus signatures put the access key into the path.
    let segments = rest.split('/').map(|one| if looks_like_key(one) { REDACTED } else { one });
    let rest = Vec::from_iter(segments).join("/");
    let delimiter = &word[url.len()..];
    match rest.split_once('?') {
        Some((path, _)) => format!("{scheme}://{path}?{REDACTED}{delimiter}"),
        None => format!("{scheme}://{rest}{delimiter}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_url_credentials_are_redacted_and_other_text_is_kept() {
        let redactor = Redactor::new("zen.spamhaus.org, Key7.zen.dq.example.net");
        for (text, expected) in [
            ("2.0.0.127.key7.zen.dq.example.net", "2.0.0.127.[redacted].zen.dq.example.net"),
            ("abcdefghijklmnopqrstuvwxyz.bl.example", "[redacted].bl.example"),
            ("to \"icap://me:p@ss@av:1344/x\" now", "to \"icap://[redacted]@av:1344/x\" now"),
            ("https://example.net/a?token=1\n", "https://example.net/a?[redacted]\n"),
            (
                "https://av.test/get/0123456789abcdef01234567/a.hdb",
                "https://av.test/get/[redacted]/a.hdb",
            ),
            ("https://example.net/a?user=a@b&key=1", "https://[redacted]"),
        ] {
            assert_eq!(redactor.redact(text), expected);
        }
        let harmless = "zen.spamhaus.org lists jörg@example.test? See https://example.net/a.";
        assert_eq!(redactor.redact(harmless), harmless);
    }
}
