//! Recognises a reply that objects to the request which it would otherwise confirm.

/// The words of refusal in the built-in languages, and "no" in some others.
const REFUSALS: &str = "no nope not never don't dont can't cannot shouldn't reject rejected deny \
    denied decline declined refuse refused discard delete stop spam nein nicht kein keine keinen \
    ablehnen abgelehnt lehne verwerfen löschen non nee nej nie não нет";
/// The number of lines that are read. Signatures, disclaimers and the quoted request follow them,
/// and contain such words too.
const LINES: usize = 2;

/// Returns whether the first lines that the author has written contain a word of refusal.
pub(super) fn has_objection(reply: &str) -> bool {
    let reply = reply.to_lowercase().replace('’', "'");
    let lines = reply.lines().map(str::trim).take_while(|line| *line != "--");
    let own = lines.filter(|line| !line.is_empty() && !line.starts_with('>'));
    let mut remaining = LINES;
    for line in own {
        if words(line).any(|word| REFUSALS.split(' ').any(|refusal| refusal == word)) {
            return true;
        }
        // Greetings and attributions do not count.
        remaining -= usize::from(!line.ends_with([',', ':']));
        if remaining == 0 || matches!(words(line).next(), Some("yes" | "ja")) {
            break;
        }
    }
    false
}

/// Returns the words of a line, except those in addresses.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let tokens = line.split_whitespace().filter(|token| !token.contains('@'));
    tokens.flat_map(|token| token.split(|c: char| !c.is_alphabetic() && c != '\''))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notices::Text;

    #[test]
    fn only_the_authors_own_words_object() {
        for (reply, expected) in [
            ("No, reject this.", true),
            ("Hello,\n\nthanks.\nPlease don’t send it.", true),
            ("Am Montag schrieb News:\n> Ein Beitrag\n\nBitte ablehnen", true),
            ("Yes, reject it", true),
            ("", false),
            ("Noted\n> To reject it", false),
            ("Yes\n\nIf you are not the intended recipient", false),
            ("-- \nDo not print this message", false),
            ("From: spam-owner@x.test\nSent: Monday\n\nTo reject it", false),
            (Text::ListModerate.english(), false),
            (Text::ListAdmit.english(), false),
            (Text::ListUndecided.english(), false),
            (Text::ListConfirmSubscribe.english(), false),
        ] {
            assert_eq!(has_objection(reply), expected, "{reply}");
        }
    }
}
