//! The part of a log line that may leave the organisation in a support bundle.
//!
//! A line is a message that is followed by fields. A field keeps its value only if it is listed
//! here, so a new one is withheld by default. Messages and errors quote what users have written,
//! such as the names of folders and files, so quotations are withheld too.

use serde_json::Value;

const WITHHELD: &str = "?";

/// The fields that name accounts, addresses, hosts and parts of the server. `name` is not among
/// them, because earlier releases logged a password that was typed as a user name in it.
const IDENTIFIERS: &str = "account actor acts_as address alert channel cluster command controller \
    device domain from group hash helo host id interface job kind list listening mailbox mechanism \
    method node owner plan protocol query realm recipients remote restore sender server \
    service services site source space status store tls to user version virus who";
/// The fields that explain a failure.
const DIAGNOSES: &str = "cause error reason refusal refused remedy text why";

/// Returns the permitted part of a line's text.
pub fn shareable_text(level: &str, category: &str, text: &str) -> String {
    // Audit entries name what administrators have searched for and removed, and libraries trace the
    // data that they handle.
    if category == "config" || level.eq_ignore_ascii_case("trace") {
        return WITHHELD.to_owned();
    }
    let mut parts = split_fields(text).into_iter();
    let mut shared = without_quotations(parts.next().unwrap_or_default());
    for (name, value) in parts.filter_map(|field| field.split_once('=')) {
        shared += &format!(" {name}={}", shareable_value(name, value));
    }
    shared
}

/// Like [`shareable_text`], for a line that a node has written to standard error: an event in JSON,
/// or the text of a panic or of a failure to start.
pub fn shareable_output(line: &str) -> String {
    let event: Value = serde_json::from_str(line).unwrap_or_default();
    let Some(fields) = event["fields"].as_object() else { return without_quotations(line) };
    let string = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut text = string(&event["fields"]["message"]);
    for (name, value) in fields.iter().filter(|(name, _)| *name != "message") {
        // A field that was formatted with `Debug` already has its quotation marks.
        match value.as_str().filter(|value| value.starts_with('"')) {
            Some(quoted) => text += &format!(" {name}={quoted}"),
            None => text += &format!(" {name}={value}"),
        }
    }
    let (level, category) = (string(&event["level"]), string(&event["target"]));
    format!("{level} {category}: {}", shareable_text(&level, &category, &text))
}

fn shareable_value(name: &str, value: &str) -> String {
    let is_in = |list: &str| list.split(' ').any(|listed| listed == name);
    if is_in(IDENTIFIERS) || value.parse::<i64>().is_ok() || value.parse::<bool>().is_ok() {
        value.to_owned()
    } else if !is_in(DIAGNOSES) {
        WITHHELD.to_owned()
    } else if let Some(inner) = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        format!("\"{}\"", without_quotations(inner))
    } else {
        without_quotations(value)
    }
}

/// Splits a line before each `name=` that is not part of a quotation.
fn split_fields(text: &str) -> Vec<&str> {
    let starts_field = |rest: &str| {
        let after_name = rest.trim_start_matches(|c: char| c.is_ascii_lowercase() || c == '_');
        after_name.len() < rest.len() && after_name.starts_with('=')
    };
    let (mut parts, mut start) = (Vec::new(), 0);
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (at, letter) in text.char_indices() {
        if letter == ' ' && !is_quoted && starts_field(&text[at + 1..]) {
            parts.push(&text[start..at]);
            start = at + 1;
        }
        is_quoted ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
    }
    parts.push(&text[start..]);
    parts
}

/// Withholds everything from the first quotation mark to the last, because a quotation can itself
/// contain marks. After a single mark, the line was cut off within the quotation.
fn without_quotations(text: &str) -> String {
    const MARKS: [char; 2] = ['"', '`'];
    let Some((before, rest)) = text.split_once(MARKS) else { return text.to_owned() };
    let after = rest.rsplit_once(MARKS).map_or("", |(_, after)| after);
    format!("{}{WITHHELD}{after}", before.trim_end_matches('\\'))
}

/// Checks that a user's text is withheld wherever a line quotes it, whatever it contains.
pub fn fuzz_shareable(text: &str) {
    shareable_output(text);
    let secret = format!("{text} user=canary {text}");
    let error = format!("no folder {secret:?}");
    let line = format!("searched for {secret:?} title={secret:?} error={error:?} size=7");
    let expected = r#"searched for ? title=? error="no folder ?" size=7"#;
    assert_eq!(shareable_text("info", "mail", &line), expected);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_permitted_fields_keep_their_values() {
        let delivery = r#"sent to="a@b.test" recipients=["a", "b"] attempts=2 text="250 OK""#;
        for (level, category, text, expected) in [
            ("info", "mail", delivery, delivery),
            ("warn", "warning", "restore note=Merger plans store=1", "restore note=? store=1"),
            ("warn", "warning", r#"failed error=no "Merger" here"#, "failed error=no ? here"),
            ("warn", "warning", r#"cannot read "Merger pla"#, "cannot read ?"),
            ("info", "config", "searched the archive for merger", "?"),
            ("trace", "hyper", "merger", "?"),
        ] {
            assert_eq!(shareable_text(level, category, text), expected);
        }
    }

    #[test]
    fn output_of_a_node_is_reduced_in_the_same_way() {
        let fields = serde_json::json!({"message": "held", "id": "7a", "title": "Merger"});
        let event = serde_json::json!({"level": "INFO", "target": "mail", "fields": fields});
        assert_eq!(shareable_output(&event.to_string()), r#"INFO mail: held id="7a" title=?"#);
        assert_eq!(shareable_output("byte 3 is inside `Müller`"), "byte 3 is inside ?");
    }

    proptest! {
        #[test]
        fn quoted_text_is_always_withheld(text in r#"[a-cü "`\\=]{0,12}"#) {
            fuzz_shareable(&text);
        }
    }
}
