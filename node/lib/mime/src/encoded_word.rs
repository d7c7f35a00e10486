//! Decodes encoded words (RFC 2047) leniently. They may contain whitespace, and may be split in the
//! middle of a character.

use mail_parser::decoders::{base64::base64_decode, charsets::map::charset_decoder};

use crate::quoted_printable::decode_q_encoding;

#[derive(Clone, Copy)]
struct EncodedWord<'a> {
    charset: &'a str,
    base64: bool,
    data: &'a str,
}

/// Adjacent encoded words with the same charset, which are decoded together.
struct WordRun<'a> {
    charset: &'a str,
    bytes: Vec<u8>,
    /// Base64 data that may continue in the next word.
    pending_base64: String,
}

/// Decodes the encoded words in an unfolded field value. Malformed words and words with an unknown
/// charset are left unchanged.
pub fn decode_words(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    let mut run: Option<WordRun<'_>> = None;
    let mut rest = value;
    // No encoded word can begin after the last `?=`.
    let last = value.rfind("?=").unwrap_or(0);
    while let Some(at) = rest.find("=?").filter(|at| value.len() - rest.len() + at < last) {
        let (before, from) = rest.split_at(at);
        let Some((word, after)) = word(from) else {
            finish(&mut run, &mut text);
            text.push_str(before);
            text.push_str("=?");
            rest = from.get(2..).unwrap_or_default();
            continue;
        };
        // Whitespace between encoded words only separates them, and is dropped (RFC 2047 §6.2).
        if run.is_none() || !before.trim().is_empty() {
            finish(&mut run, &mut text);
            text.push_str(before);
        }
        if run.as_ref().is_some_and(|run| !run.charset.eq_ignore_ascii_case(word.charset)) {
            finish(&mut run, &mut text);
        }
        run.get_or_insert_with(|| WordRun {
            charset: word.charset,
            bytes: Vec::new(),
            pending_base64: String::new(),
        })
        .add(word);
        rest = after;
    }
    finish(&mut run, &mut text);
    text.push_str(rest);
    text
}

/// Parses the encoded word at the start of `text`, and returns it with the remaining text.
fn word(text: &str) -> Option<(EncodedWord<'_>, &str)> {
    let (charset, rest) = text.strip_prefix("=?")?.split_once('?')?;
    let (encoding, rest) = rest.split_once('?')?;
    let base64 = match encoding {
        "b" | "B" => true,
        "q" | "Q" => false,
        _ => return None,
    };
    // The charset may have a language suffix (RFC 2231 §5).
    let charset = charset.split('*').next()?;
    is_utf8(charset).then_some(()).or(charset_decoder(charset.as_bytes()).map(drop))?;
    // The closing `?=` may be far away, so it is searched for only after all cheaper checks have
    // passed.
    let (data, after) = rest.split_once("?=")?;
    Some((EncodedWord { charset, base64, data }, after))
}

impl WordRun<'_> {
    fn add(&mut self, word: EncodedWord<'_>) {
        if word.base64 {
            if self.pending_base64.ends_with('=') {
                self.flush_base64();
            }
            self.pending_base64.extend(word.data.chars().filter(|c| !c.is_whitespace()));
            return;
        }
        self.flush_base64();
        self.bytes.extend(decode_q_encoding(word.data));
    }

    fn flush_base64(&mut self) {
        let pending_base64 = std::mem::take(&mut self.pending_base64);
        self.bytes.extend(
            base64_decode(pending_base64.as_bytes()).unwrap_or_else(|| pending_base64.into_bytes()),
        );
    }
}

fn finish(run: &mut Option<WordRun<'_>>, text: &mut String) {
    let Some(mut run) = run.take() else { return };
    run.flush_base64();
    match charset_decoder(run.charset.as_bytes()).filter(|_| !is_utf8(run.charset)) {
        Some(decode) => text.push_str(&decode(&run.bytes)),
        None => text.push_str(&String::from_utf8_lossy(&run.bytes)),
    }
}

fn is_utf8(charset: &str) -> bool {
    ["utf-8", "utf8"].iter().any(|name| charset.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decode_quoted_printable;

    #[test]
    fn encoded_words_are_decoded() {
        for (value, text) in [
            ("plain", "plain"),
            ("=?utf-8?q?Gr=C3=BC=C3=9Fe?= aus =?ISO-8859-1?Q?K=F6ln?=", "Grüße aus Köln"),
            ("=?utf-8?Q?a?= =?utf-8?Q?b?=\t=?UTF-8?B?Yw==?= d", "abc d"),
            ("a =?utf-8*de?Q?b_c_?= =?utf-8?Q?d?=", "a b c d"),
            // A character, or a base64 group, is split across two words.
            ("=?utf-8?Q?Gr=C3?= =?utf-8?Q?=BC=C3=9Fe?=", "Grüße"),
            ("=?utf-8?B?R3LD?= =?utf-8?B?vMOfZQ==?=", "Grüße"),
            ("=?utf-8?B?R3LDv?= =?utf-8?B?MOfZQ==?=", "Grüße"),
            ("=?utf-8?B?R3LDvA==?= =?utf-8?B?w59l?=", "Grüße"),
            // These words are malformed but decodable.
            ("=?utf-8?Q?two words?=", "two words"),
            ("x=?utf-8?Q?y?=z", "xyz"),
            ("=?koi8-r?B?8NLJ18XU?=", "Привет"),
            // These are not encoded words.
            ("=?nonsense?Q?a?=", "=?nonsense?Q?a?="),
            ("=?utf-8?X?a?= =?", "=?utf-8?X?a?= =?"),
            ("why=?", "why=?"),
        ] {
            assert_eq!(decode_words(value), text, "{value}");
        }
    }

    #[test]
    fn invalid_quoted_printable_escapes_are_kept() {
        for (encoded, decoded) in
            [("a=3Db=\r\nc=\nd", "a=bcd"), ("1 = 1, =zz =4", "1 = 1, =zz =4"), ("=e2=82=AC", "€")]
        {
            assert_eq!(
                String::from_utf8_lossy(&decode_quoted_printable(encoded.as_bytes())),
                decoded
            );
        }
    }

    #[test]
    fn unterminated_words_are_decoded_in_linear_time() {
        let started = cpu_time::ThreadTime::now();
        for piece in
            ["=?", "=?utf-8?", "=?utf-8?Q?", "=?utf-8?Q?x ", "=?a?b?c?=", "=?a?X?b ", "=?a?b?c "]
        {
            let value = piece.repeat((1 << 20) / piece.len()) + "?=";
            assert!(decode_words(&value).len() <= value.len(), "{piece}");
        }
        assert!(started.elapsed().as_secs() < 10, "{:?}", started.elapsed());
    }
}
