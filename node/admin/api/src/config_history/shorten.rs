//! Limits the size of the differences that the history shows.

use posthouse_config::api::ConfigStep;

const MAX_FIELDS: usize = 200;
const MAX_VALUE_BYTES: usize = 4_000;
/// How much of the equal text remains on each side of a difference.
const CONTEXT_BYTES: usize = 60;

/// Reduces long values to the part that differs. Returns whether anything was left out.
pub(super) fn shorten(step: &mut ConfigStep) -> bool {
    let mut is_shortened = step.fields.len() > MAX_FIELDS;
    step.fields.truncate(MAX_FIELDS);
    for field in &mut step.fields {
        let [old, new] = [&field.before, &field.after].map(|it| it.as_deref().unwrap_or_default());
        if old.len().max(new.len()) <= MAX_VALUE_BYTES {
            continue;
        }
        let start = count_equal(old.bytes().zip(new.bytes()));
        let end = count_equal(old.bytes().rev().zip(new.bytes().rev()));
        let end = end.min(old.len().min(new.len()) - start);
        for value in field.before.iter_mut().chain(&mut field.after) {
            *value = excerpt(value, start, value.len() - end);
        }
        is_shortened = true;
    }
    is_shortened
}

fn count_equal(pairs: impl Iterator<Item = (u8, u8)>) -> usize {
    pairs.take_while(|(old, new)| old == new).count()
}

fn excerpt(text: &str, start: usize, end: usize) -> String {
    let start = text.floor_char_boundary(start.saturating_sub(CONTEXT_BYTES));
    let end = text.floor_char_boundary((end + CONTEXT_BYTES).min(start + MAX_VALUE_BYTES));
    let mark = |is_cut: bool| if is_cut { "…" } else { "" };
    format!("{}{}{}", mark(start > 0), &text[start..end], mark(end < text.len()))
}

#[cfg(test)]
mod tests {
    use posthouse_config::api::{ConfigAction, ConfigFieldChange};

    use super::*;

    #[test]
    fn long_values_keep_the_part_that_differs() {
        let half = "\"jörg@example.test\", ".repeat(5_000);
        for (before, after, is_shortened) in [
            (Some("old".to_owned()), "new".to_owned(), false),
            (Some(half.repeat(2)), format!("{half}\"new@example.test\", {half}"), true),
            (Some(half.clone()), format!("{half}new"), true),
            (None, format!("new{half}"), true),
        ] {
            let field = ConfigFieldChange { field: "members".into(), before, after: Some(after) };
            let (object, action) = (String::new(), ConfigAction::Change);
            let mut step = ConfigStep { object, action, fields: vec![field] };
            assert_eq!(shorten(&mut step), is_shortened);
            let ConfigFieldChange { before, after, .. } = step.fields.remove(0);
            let (before, after) = (before.unwrap_or_default(), after.unwrap());
            assert!(after.contains("new") && !before.contains("new"), "{after}");
            assert!(before.len().max(after.len()) <= MAX_VALUE_BYTES + 2 * "…".len());
        }
    }
}
