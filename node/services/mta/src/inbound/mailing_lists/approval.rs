//! Recognises a reply that approves a request. Distributing a post cannot be undone, so any other
//! words leave the request open.

use posthouse_mime::{BodyPart, MessageStructure, html};

use crate::disclaimer::own_lines;

/// The words of approval in the built-in languages, and "yes" in some others.
const APPROVALS: &str = "yes ok okay approve approved accept accepted confirm confirmed ja \
    freigeben freigegeben genehmigt einverstanden bestätigen bestätigt oui sí si sì sim tak ano да";
/// The words that may accompany an approval.
const COURTESIES: &str = "please thanks thank you i it this bitte danke gern gerne";
/// The longest greeting, in words.
const MAX_GREETING: usize = 3;

/// Returns whether the author has written nothing, or begins with a line that only approves.
pub(super) fn is_approval(reply: &[u8]) -> bool {
    first_text(&MessageStructure::parse(reply).root, reply).is_some_and(|text| approves(&text))
}

/// Returns `None` if the text cannot be read, as in an encrypted reply.
fn first_text(part: &BodyPart, message: &[u8]) -> Option<String> {
    if !part.children.is_empty() {
        return part.children.iter().find_map(|child| first_text(child, message));
    }
    let text = (part.kind == "text" && part.file_name().is_none()).then(|| part.text(message))?;
    Some(if part.subtype == "html" { html::to_text(&text) } else { text })
}

fn approves(text: &str) -> bool {
    match own_lines(text).as_slice() {
        [] => true,
        [first, second, ..] if is_greeting(first) && !is_approving_line(first) => {
            is_approving_line(second)
        }
        [first, ..] => is_approving_line(first),
    }
}

fn is_greeting(line: &str) -> bool {
    line.ends_with(',') && line.split_whitespace().count() <= MAX_GREETING
}

fn is_approving_line(line: &str) -> bool {
    let line = line.to_lowercase();
    let words = || line.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    let is_in = |list: &str, word: &str| list.split(' ').any(|one| one == word);
    !line.contains('?')
        && words().any(|word| is_in(APPROVALS, word))
        && words().all(|word| is_in(APPROVALS, word) || is_in(COURTESIES, word))
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUOTE: &str =
        "On 4 May 2026, at 10:00, News wrote:\n> To approve it, reply with\n> Yes\n";
    const OUTLOOK: &str = "From: news-owner@x.test\nSent: Monday\nSubject: Approval\n\nYes\n";

    #[test]
    fn only_an_empty_reply_or_a_word_of_approval_approves() {
        for (own, expected) in [
            ("", true),
            ("Yes", true),
            ("Ja, bitte freigeben!", true),
            ("Hello,\n\nOK, thanks.\nAnna", true),
            ("Yes\n\nIf you are not the intended recipient", true),
            ("-- \nDo not print this message", true),
            ("Who is this? Let me ask the lawyer first.", false),
            ("No, reject this.", false),
            ("Yes, reject it", false),
            ("Approve?", false),
            ("Thanks", false),
            ("Wait,", false),
            ("Sent from my phone", false),
        ] {
            let above = ["", QUOTE, OUTLOOK].map(|quote| format!("{own}\n\n{quote}"));
            for text in above.into_iter().chain([format!("{QUOTE}\n{own}\n")]) {
                assert_eq!(is_approval(format!("\r\n{text}").as_bytes()), expected, "{text}");
            }
        }
    }

    #[test]
    fn html_is_read_and_an_unreadable_reply_does_not_approve() {
        for (kind, body, expected) in [
            ("text/html", "<p>Yes</p><blockquote>A post awaits you.</blockquote>", true),
            ("text/html", "<p>Why?</p><blockquote>Yes</blockquote>", false),
            ("application/pkcs7-mime", "", false),
        ] {
            let reply = format!("Content-Type: {kind}\r\n\r\n{body}\r\n");
            assert_eq!(is_approval(reply.as_bytes()), expected, "{reply}");
        }
    }
}
