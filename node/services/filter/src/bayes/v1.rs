//! [`BayesModel::V1`], which counts single words. Token probabilities follow Robinson and are
//! combined by Fisher's method.

use std::collections::HashSet;

use mail_parser::{MessageParser, MimeHeaders, PartType};
use posthouse_directory::{BayesModel, BayesTable};
use unicode_segmentation::UnicodeSegmentation;

use super::{token_counts, truncate};
use crate::spam_score::link_hosts;

/// Maximum number of distinct tokens per message.
const MAX_TOKENS: usize = BayesModel::V1.max_tokens();
/// Maximum number of bytes of text that are tokenised per message.
const MAX_TEXT: usize = 256 << 10;
/// Maximum number of tokens that are combined. The most significant ones are chosen.
const MAX_SIGNIFICANT_TOKENS: usize = 150;
/// Minimum distance from 0.5 that a token's probability must have to be used.
const MIN_DEVIATION: f64 = 0.1;

pub(super) fn spam_probability(table: &BayesTable, tokens: &[u32]) -> f64 {
    let [ham, spam] = table.messages;
    let probability = |token: &u32| {
        let [in_ham, in_spam] = token_counts(table, *token).map(f64::from);
        let [g, s] = [in_ham / f64::from(ham), in_spam / f64::from(spam)];
        let seen = in_ham + in_spam;
        let probability = if seen > 0.0 { s / (s + g) } else { 0.5 };
        // Smoothing pulls rarely seen tokens towards 0.5.
        ((0.5 + seen * probability) / (1.0 + seen)).clamp(0.01, 0.99)
    };
    let mut significant: Vec<f64> = tokens.iter().map(probability).collect();
    significant.retain(|probability| (probability - 0.5).abs() >= MIN_DEVIATION);
    significant.sort_by(|a, b| (b - 0.5).abs().total_cmp(&(a - 0.5).abs()));
    significant.truncate(MAX_SIGNIFICANT_TOKENS);
    if significant.is_empty() {
        return 0.5;
    }
    let spam = chi_square_tail(
        significant.iter().map(|probability| probability.ln()).sum::<f64>(),
        significant.len(),
    );
    let ham = chi_square_tail(
        significant.iter().map(|probability| (1.0 - probability).ln()).sum::<f64>(),
        significant.len(),
    );
    (1.0 + spam - ham) / 2.0
}

/// Returns the probability that `count` probabilities have this sum of logarithms by chance, which
/// is the tail of the chi-square distribution.
fn chi_square_tail(logarithms: f64, count: usize) -> f64 {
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
pub(super) fn tokenize(message: &[u8], salt: &[u8; 32]) -> Vec<u32> {
    let mut tokens = Tokenizer { salt, found: HashSet::new() };
    let Some(parsed) = MessageParser::new().parse(message) else { return Vec::new() };
    tokens.add_text('s', parsed.subject().unwrap_or_default());
    for from in parsed.from().into_iter().flat_map(|from| from.iter()) {
        tokens.add_text('n', from.name().unwrap_or_default());
        let domain = from.address().and_then(|address| address.rsplit_once('@'));
        tokens.add('f', domain.map(|(_, domain)| domain).unwrap_or_default());
    }
    for name in ["X-Mailer", "User-Agent"] {
        tokens.add_text('m', parsed.header_raw(name).unwrap_or_default());
    }
    let mut left = MAX_TEXT;
    for part in &parsed.parts {
        if let Some((_, extension)) = part.attachment_name().and_then(|name| name.rsplit_once('.'))
        {
            tokens.add('a', extension);
        }
        let (text, html) = match &part.body {
            PartType::Text(text) => (text.as_ref(), None),
            PartType::Html(html) => (html.as_ref(), Some(())),
            _ => continue,
        };
        let text = truncate(text, left);
        left -= text.len();
        link_hosts(text).for_each(|host| tokens.add('h', host));
        match html {
            None => tokens.add_text('t', text),
            // The stored counts depend on this converter, so `posthouse_mime` cannot replace it.
            Some(()) => tokens.add_text('t', &mail_parser::decoders::html::html_to_text(text)),
        }
    }
    let mut tokens: Vec<u32> = tokens.found.into_iter().collect();
    tokens.sort_unstable();
    tokens
}

struct Tokenizer<'a> {
    salt: &'a [u8; 32],
    found: HashSet<u32>,
}

impl Tokenizer<'_> {
    /// Adds the words of a text. Scripts that are written without spaces are tokenised as character
    /// bigrams.
    fn add_text(&mut self, prefix: char, text: &str) {
        let mut before: Option<&str> = None;
        for word in text.unicode_words() {
            let alone =
                word.chars().next().is_some_and(|c| c as u32 >= 0xe00) && word.chars().count() == 1;
            if !alone {
                before = None;
                self.add(prefix, word);
                continue;
            }
            if let Some(before) = before.replace(word) {
                self.add(prefix, &format!("{before}{word}"));
            }
        }
    }

    fn add(&mut self, prefix: char, word: &str) {
        let word = word.trim();
        if !(2..=64).contains(&word.len()) || self.found.len() >= MAX_TOKENS {
            return;
        }
        let hash =
            blake3::keyed_hash(self.salt, format!("{prefix}{}", word.to_lowercase()).as_bytes());
        let [a, b, c, d, ..] = *hash.as_bytes();
        self.found.insert(u32::from_le_bytes([a, b, c, d]) % BayesModel::V1.buckets() as u32);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mail(subject: &str, text: &str) -> Vec<u32> {
        tokenize(
            format!("From: Anna <anna@x.test>\r\nSubject: {subject}\r\n\r\n{text}\r\n").as_bytes(),
            &[7; 32],
        )
    }

    #[test]
    fn tokenizer_handles_any_script_and_limits_token_count() {
        assert_eq!(
            mail("x", "Straße"),
            mail("x", "STRASSE straße")
                .into_iter()
                .filter(|w| mail("x", "Straße").contains(w))
                .collect::<Vec<_>>()
        );
        assert!(mail("x", "会議は月曜日です").len() > mail("x", "").len() + 3);
        let many: String = (0..5_000).map(|number| format!("word{number} ")).collect();
        assert_eq!(mail("x", &many).len(), MAX_TOKENS);
        assert!(tokenize(b"", &[0; 32]).is_empty());
    }
}
