//! The per-domain Bayes classifier, which counts how often each token has occurred in ham and in
//! spam.
//!
//! Tokens are counted by salted hash, so that the table does not reveal which words an organisation
//! uses. Token probabilities follow Robinson and are combined by Fisher's method. The classifier
//! gives no result until it has had enough training.

use std::collections::HashSet;

use mail_parser::{MessageParser, MimeHeaders, PartType};
use posthouse_directory::{Learnt, Lesson};
use unicode_segmentation::UnicodeSegmentation;

use crate::rating::hosts;

/// The version of the tokeniser and its hashing. Training that was done with another version cannot
/// be undone.
pub const VERSION: u8 = 1;
/// The number of ham messages that must be trained before the classifier is used.
pub const LEAST_GOOD: u32 = 400;
/// The number of spam messages that must be trained before the classifier is used.
pub const LEAST_SPAM: u32 = 200;
/// Maximum number of distinct tokens per message.
const MAX_WORDS: usize = Lesson::MAX_WORDS;
/// Maximum number of bytes of text that are tokenised per message.
const MAX_TEXT: usize = 256 << 10;
/// Maximum number of tokens that are combined. The most significant ones are chosen.
const MAX_TOLD: usize = 150;
/// Minimum distance from 0.5 that a token's probability must have to be used.
const LEAST_TOLD: f64 = 0.1;

fn count(learnt: &Learnt, word: u32) -> [u16; 2] {
    learnt.counts.get(word as usize).copied().unwrap_or_default()
}

/// Returns the probability, between 0 and 1, that a message is spam, or `None` if there has not
/// been enough training.
pub fn judge(learnt: &Learnt, words: &[u32]) -> Option<f64> {
    let [good, spam] = learnt.messages;
    if good < LEAST_GOOD || spam < LEAST_SPAM {
        return None;
    }
    let odds = |word: &u32| {
        let [in_good, in_spam] = count(learnt, *word).map(f64::from);
        let [g, s] = [in_good / f64::from(good), in_spam / f64::from(spam)];
        let seen = in_good + in_spam;
        let odds = if seen > 0.0 { s / (s + g) } else { 0.5 };
        // Smoothing pulls rarely seen tokens towards 0.5.
        ((0.5 + seen * odds) / (1.0 + seen)).clamp(0.01, 0.99)
    };
    let mut told: Vec<f64> = words.iter().map(odds).collect();
    told.retain(|odds| (odds - 0.5).abs() >= LEAST_TOLD);
    told.sort_by(|a, b| (b - 0.5).abs().total_cmp(&(a - 0.5).abs()));
    told.truncate(MAX_TOLD);
    if told.is_empty() {
        return Some(0.5);
    }
    let spam = by_chance(told.iter().map(|odds| odds.ln()).sum::<f64>(), told.len());
    let good = by_chance(told.iter().map(|odds| (1.0 - odds).ln()).sum::<f64>(), told.len());
    Some((1.0 + spam - good) / 2.0)
}

/// Returns the probability that `count` probabilities have this sum of logarithms by chance, which
/// is the tail of the chi-square distribution.
fn by_chance(logarithms: f64, count: usize) -> f64 {
    let half = -logarithms;
    let mut term = (-half).exp();
    let mut sum = term;
    for at in 1..count {
        term *= half / at as f64;
        sum += term;
    }
    sum.min(1.0)
}

/// Returns the hashes of the distinct tokens of a message. The same word yields different tokens in
/// different locations, such as the subject and the body.
pub fn words(message: &[u8], salt: &[u8; 32]) -> Vec<u32> {
    let mut words = Words { salt, found: HashSet::new() };
    let Some(parsed) = MessageParser::new().parse(message) else { return Vec::new() };
    words.text('s', parsed.subject().unwrap_or_default());
    for from in parsed.from().into_iter().flat_map(|from| from.iter()) {
        words.text('n', from.name().unwrap_or_default());
        let domain = from.address().and_then(|address| address.rsplit_once('@'));
        words.add('f', domain.map(|(_, domain)| domain).unwrap_or_default());
    }
    for name in ["X-Mailer", "User-Agent"] {
        words.text('m', parsed.header_raw(name).unwrap_or_default());
    }
    let mut left = MAX_TEXT;
    for part in &parsed.parts {
        if let Some((_, ending)) = part.attachment_name().and_then(|name| name.rsplit_once('.')) {
            words.add('a', ending);
        }
        let (text, html) = match &part.body {
            PartType::Text(text) => (text.as_ref(), None),
            PartType::Html(html) => (html.as_ref(), Some(())),
            _ => continue,
        };
        let text = upto(text, left);
        left -= text.len();
        hosts(text).for_each(|host| words.add('h', host));
        match html {
            None => words.text('t', text),
            Some(()) => words.text('t', &mail_parser::decoders::html::html_to_text(text)),
        }
    }
    let mut words: Vec<u32> = words.found.into_iter().collect();
    words.sort_unstable();
    words
}

struct Words<'a> {
    salt: &'a [u8; 32],
    found: HashSet<u32>,
}

impl Words<'_> {
    /// Adds the words of a text. Scripts that are written without spaces are tokenised as character
    /// bigrams.
    fn text(&mut self, place: char, text: &str) {
        let mut before: Option<&str> = None;
        for word in text.unicode_words() {
            let alone =
                word.chars().next().is_some_and(|c| c as u32 >= 0xe00) && word.chars().count() == 1;
            if !alone {
                before = None;
                self.add(place, word);
                continue;
            }
            if let Some(before) = before.replace(word) {
                self.add(place, &format!("{before}{word}"));
            }
        }
    }

    fn add(&mut self, place: char, word: &str) {
        let word = word.trim();
        if !(2..=64).contains(&word.len()) || self.found.len() >= MAX_WORDS {
            return;
        }
        let hash =
            blake3::keyed_hash(self.salt, format!("{place}{}", word.to_lowercase()).as_bytes());
        let [a, b, c, d, ..] = *hash.as_bytes();
        self.found.insert(u32::from_le_bytes([a, b, c, d]) % Learnt::PLACES as u32);
    }
}

fn upto(text: &str, most: usize) -> &str {
    let mut end = most.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mail(subject: &str, text: &str) -> Vec<u32> {
        words(
            format!("From: Anna <anna@x.test>\r\nSubject: {subject}\r\n\r\n{text}\r\n").as_bytes(),
            &[7; 32],
        )
    }

    fn learn(learnt: &mut Learnt, words: &[u32], is_spam: bool) {
        learnt.messages[usize::from(is_spam)] += 1;
        words.iter().for_each(|word| learnt.counts[*word as usize][usize::from(is_spam)] += 1);
    }

    #[test]
    fn what_was_learnt_counts_from_enough_messages_on() {
        let mut learnt = Learnt::default();
        let good = |n: u32| mail("Protocol", &format!("the meeting of project {n} is on monday"));
        let spam =
            |n: u32| mail("Winner", &format!("claim your prize {n} now https://prize{n}.test/x"));
        for number in 0..LEAST_GOOD {
            learn(&mut learnt, &good(number), false);
            assert_eq!(judge(&learnt, &good(0)), None);
        }
        (0..LEAST_SPAM).for_each(|number| learn(&mut learnt, &spam(number), true));
        let judge = |words: &[u32]| judge(&learnt, words).unwrap();
        assert!(judge(&good(9_999)) < 0.1, "{}", judge(&good(9_999)));
        assert!(judge(&spam(9_999)) > 0.9, "{}", judge(&spam(9_999)));
        assert_eq!(judge(&[]), 0.5);
    }

    #[test]
    fn words_of_any_script_are_found_and_a_message_has_so_many_at_most() {
        assert_eq!(
            mail("x", "Straße"),
            mail("x", "STRASSE straße")
                .into_iter()
                .filter(|w| mail("x", "Straße").contains(w))
                .collect::<Vec<_>>()
        );
        assert!(mail("x", "会議は月曜日です").len() > mail("x", "").len() + 3);
        let many: String = (0..5_000).map(|number| format!("word{number} ")).collect();
        assert_eq!(mail("x", &many).len(), MAX_WORDS);
        assert!(words(b"", &[0; 32]).is_empty());
    }
}
