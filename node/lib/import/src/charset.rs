//! Detects the character encoding of a file. UTF-8 and byte order marks are conclusive. Among code
//! pages, the one in which the text most resembles personal names is chosen, and equally plausible
//! alternatives are reported.

mod plausibility;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{
    Encoding, MACINTOSH, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252,
    X_MAC_CYRILLIC,
};

use plausibility::Implausibility;

/// The number of non-ASCII bytes from which the statistical detector can distinguish the Windows
/// code pages.
const MIN_NON_ASCII_FOR_DETECTOR: usize = 10;
/// The number of words in a sample of decoded text.
const SAMPLE_WORDS: usize = 5;

/// The upper half of IBM850, the Western European console code page that "CSV (MS-DOS)" uses. It is
/// not a web encoding, so the encoding libraries lack it.
const IBM850: &str = "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐└┴┬├─┼ãÃ╚╔╩╦╠═╬¤\
     ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·¹³²■\u{a0}";

/// The decoded text of a file.
#[derive(Debug, PartialEq, Eq)]
pub struct DecodedText {
    pub text: String,
    /// The name of the encoding.
    pub charset: String,
    /// Other decodings that are equally plausible.
    pub alternatives: Vec<DecodedText>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CodePage {
    Standard(&'static Encoding),
    Ibm850,
}

impl CodePage {
    fn from_name(name: &str) -> Option<Self> {
        let name = name.trim().to_lowercase();
        match name.as_str() {
            "ibm850" | "cp850" | "850" => Some(Self::Ibm850),
            "macroman" | "mac-roman" | "x-mac-roman" => Some(Self::Standard(MACINTOSH)),
            name => Encoding::for_label(name.as_bytes()).map(Self::Standard),
        }
    }

    fn decode(self, bytes: &[u8]) -> DecodedText {
        let (text, charset) = match self {
            Self::Standard(encoding) => {
                let (text, encoding, _) = encoding.decode(bytes);
                (text.into_owned(), encoding.name().to_lowercase())
            }
            Self::Ibm850 => {
                let upper: Vec<char> = IBM850.chars().collect();
                let letter = |byte: &u8| match byte.checked_sub(0x80) {
                    Some(at) => upper.get(usize::from(at)).copied().unwrap_or('\u{fffd}'),
                    None => char::from(*byte),
                };
                (bytes.iter().map(letter).collect(), "ibm850".to_owned())
            }
        };
        DecodedText { text, charset, alternatives: Vec::new() }
    }
}

/// Decodes a file. `charset`, if given, overrides detection. `tld` is the top-level domain, which
/// hints at the language. The error message is intended for an administrator.
pub fn decode(bytes: &[u8], charset: Option<&str>, tld: &str) -> Result<DecodedText, String> {
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"\xd0\xcf\x11\xe0") {
        return Err("the file is a spreadsheet workbook, not a text file: save it as CSV".into());
    }
    if let Some(name) = charset {
        let page = CodePage::from_name(name).ok_or_else(|| {
            format!(
                "{name} is not a known character set: use a name such as utf-8, windows-1252 \
                or macintosh"
            )
        })?;
        return Ok(page.decode(bytes));
    }
    if let Some((encoding, _)) = Encoding::for_bom(bytes) {
        return Ok(CodePage::Standard(encoding).decode(bytes));
    }
    if bytes.contains(&0) {
        // This may be UTF-16 without a BOM, in which separators and line endings have one zero
        // byte.
        let empty = |half: usize| bytes.iter().skip(half).step_by(2).filter(|b| **b == 0).count();
        let encoding = if empty(1) >= empty(0) { UTF_16LE } else { UTF_16BE };
        let (text, _, broken) = encoding.decode(bytes);
        // 8-bit text with a stray zero byte can be valid UTF-16, but then loses its line feeds.
        let line_feeds = bytes.split(|byte| *byte == b'\n').count() - 1;
        let has_lost_lines = line_feeds > empty(0) + empty(1) && text.matches('\n').count() < 2;
        if broken || has_lost_lines || text.contains('\0') {
            return Err("the file is not a text file: save the table as CSV".into());
        }
        return Ok(CodePage::Standard(encoding).decode(bytes));
    }
    if std::str::from_utf8(bytes).is_ok() {
        return Ok(CodePage::Standard(UTF_8).decode(bytes));
    }
    Ok(most_likely(bytes, tld))
}

/// Decodes a file that is UTF-8, or UTF-16 with a byte order mark. Returns `None` for any other
/// file, because this function never guesses.
pub fn decode_unicode(bytes: &[u8]) -> Option<String> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    (!is_malformed && !text.contains('\0')).then(|| text.into_owned())
}

fn most_likely(bytes: &[u8], tld: &str) -> DecodedText {
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    let plain = !tld.is_empty() && tld.bytes().all(|b| b.is_ascii_lowercase());
    let guess = detector.guess(plain.then_some(tld.as_bytes()), Utf8Detection::Deny);
    let many = bytes.iter().filter(|byte| !byte.is_ascii()).count() >= MIN_NON_ASCII_FOR_DETECTOR;
    // With enough non-ASCII text, the detector is reliable for the code pages that it supports.
    let known = match many {
        true => vec![guess],
        false => vec![WINDOWS_1252, WINDOWS_1250, WINDOWS_1251, guess],
    };
    let known = known.into_iter().map(CodePage::Standard);
    let others =
        [CodePage::Standard(MACINTOSH), CodePage::Ibm850, CodePage::Standard(X_MAC_CYRILLIC)];
    let mut candidates: Vec<(Implausibility, CodePage, DecodedText)> = Vec::new();
    for page in known.chain(others) {
        let decoded = page.decode(bytes);
        if candidates.iter().all(|(.., other)| other.text != decoded.text) {
            candidates.push((Implausibility::from_text(&decoded.text), page, decoded));
        }
    }
    let least = candidates.iter().map(|(found, ..)| found.unlikely).min().unwrap_or_default();
    candidates.retain(|(found, ..)| found.unlikely == least);
    let (found, page, best) = candidates.remove(0);
    // If the best candidate is a Windows code page that yields only common Western European
    // letters, no alternative decodings are reported.
    let is_plausible = |other: &Implausibility| match page {
        CodePage::Standard(encoding) if encoding != MACINTOSH => {
            !many && found.rare > 0 && other.rare <= found.rare
        }
        _ => true,
    };
    candidates.retain(|(other, ..)| is_plausible(other));
    DecodedText {
        alternatives: candidates.into_iter().map(|(.., decoded)| decoded).collect(),
        ..best
    }
}

impl DecodedText {
    /// Returns some words with non-ASCII characters, which show how decodings differ.
    pub fn sample(&self) -> String {
        let ends = |c: char| c.is_whitespace() || [';', ',', '|', '"'].contains(&c);
        let words = self.text.split(ends).filter(|word| !word.is_ascii());
        let words = words.take(SAMPLE_WORDS).map(|word| word.chars().take(40).collect::<String>());
        words.collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(text: &str, encoding: &'static Encoding) -> Vec<u8> {
        let (bytes, _, missing) = encoding.encode(text);
        assert!(!missing, "{text} in {}", encoding.name());
        bytes.into_owned()
    }

    #[test]
    fn detects_the_code_page_of_names() {
        let west = "Name;FullName\nj;Jürgen Müller\nz;Zoë Ångström\nr;René García\n";
        let czech =
            "Name;FullName\nd;Antonín Dvořák\nc;Božena Černá\np;Jiří Příhoda\nk;Věra Křížová\n";
        let polish = "Name;FullName\nw;Lech Wałęsa\nk;Jarosław Woźniak\nb;Świętosława Dąbrowska\n";
        let russian = "Name;FullName\ni;Иван Петров\na;Анна Смирнова\n";
        for (text, encoding) in [
            (west, WINDOWS_1252),
            (west, MACINTOSH),
            ("Name;FullName\nj;Jürgen Müller\n", WINDOWS_1252),
            ("Name;FullName\nj;Jürgen Müller\n", MACINTOSH),
            ("Name;FullName\nj;JÜRGEN MÜLLER\n", MACINTOSH),
            (czech, WINDOWS_1250),
            (polish, WINDOWS_1250),
            (russian, WINDOWS_1251),
            (russian, UTF_8),
        ] {
            let found = decode(&encode(text, encoding), None, "test").unwrap();
            assert_eq!(found.text, text, "{}: {}", encoding.name(), found.charset);
            assert_eq!(found.alternatives, [], "{}", encoding.name());
        }
        let dos = b"Name;FullName\nj;J\x81rgen M\x81ller\n";
        assert!(decode(dos, None, "test").unwrap().text.contains("Jürgen Müller"));
    }

    #[test]
    fn detects_utf16_with_and_without_bom() {
        let text = "Name;FullName\nzoe;Zoë Šmid\nivan;Иван\n";
        for little in [true, false] {
            let half = |unit: u16| if little { unit.to_le_bytes() } else { unit.to_be_bytes() };
            let bytes: Vec<u8> = text.encode_utf16().flat_map(half).collect();
            let with_bom = [half(0xfeff).to_vec(), bytes.clone()].concat();
            assert_eq!(decode(&bytes, None, "").unwrap().text, text);
            assert_eq!(decode(&with_bom, None, "").unwrap().text, text);
        }
    }

    #[test]
    fn stray_zero_byte_is_not_taken_for_utf16() {
        let text = b"Group,Members\nsales,anna\n";
        for at in 0..=text.len() {
            let mut bytes = text.to_vec();
            bytes.insert(at, 0);
            assert!(decode(&bytes, None, "").unwrap_err().contains("not a text file"), "{at}");
        }
    }

    const WEST: &str = "Jürgen Müller|Jörg Weiß|Käthe Jäger|Gerd Süß|JÜRGEN MÜLLER|Björn Strömberg|Åsa Håkansson|Søren Kjær|Øyvind Bøe|\
        Jørgen Ødegård|Lærke Møller|Zoë van Dijk|Joël Noël|François Lefèvre|Hélène Gérard|HÉLÈNE GÉRARD|Loïc Benoît|Anaïs Crépin|Michèle Duchêne|\
        Renée Côté|Luc D’Hôte|José García|JOSÉ GARCÍA|Martín Peña|Mª Carmen Peña|Mª José García|Begoña Ibáñez|Víctor Díaz|Jesús Raúl Muñoz|Ángel Juárez|\
        Luís Simões|João Guimarães|Inês Conceição|René Gonçalves|Niccolò Cantù|Seán Ó Briain|Väinö Hämäläinen|Päivi Jääskeläinen|Sean O’Brien|\
        Aleš Novak|Saša Žagar";
    const CENTRE: &str = "Jiří Dvořák|Zdeněk Němec|Růžena Čapková|Ondřej Příhoda|Kateřina Šafářová|Božena Černá|Tomáš Růžička|Lech Wałęsa|Paweł Kamiński|\
        Łukasz Woźniak|Zofia Dębska|Marek Zięba|Małgorzata Wójcik|Ivan Petrović|Mirela Ćosić|Tomaž Pečar|Anđela Kovačević|László Szőke|Gergő Fűzesi|\
        Ernő Erdős|Péter Kővári|Ştefan Călin|Gheorghiţă Şerban|Ľuboš Ďurica|Naďa Hrnčířová|Gábor Németh|Maja Vogrič|Přemysl Řezníček|Ionuţ Brătianu|Ján Kováč";
    const RUSSIA: &str =
        "Иван Петров|Анна Смирнова|Юлия Ким|Сергей Щукин|Ольга Ли|Эдуард Яшин|Хасан|Наталья Ёлкина";

    /// Encodes text in a code page, or returns `None` if the code page lacks a character.
    type Encoder<'a> = &'a dyn Fn(&str) -> Option<Vec<u8>>;

    fn encode_ibm850(text: &str) -> Option<Vec<u8>> {
        let byte = |c: char| match c.is_ascii() {
            true => u8::try_from(c).ok(),
            false => IBM850.chars().position(|known| known == c).map(|at| 0x80 + at as u8),
        };
        text.chars().map(byte).collect()
    }

    #[test]
    fn single_name_is_detected_or_reported_as_ambiguous() {
        let page = |encoding: &'static Encoding| {
            move |text: &str| {
                let (bytes, _, missing) = encoding.encode(text);
                (!missing).then(|| bytes.into_owned())
            }
        };
        // The last column is the maximum number of names that may be ambiguous.
        let pages: [(&str, &str, Encoder<'_>, usize); 7] = [
            ("windows-1252", WEST, &page(WINDOWS_1252), 0),
            ("windows-1250", WEST, &page(WINDOWS_1250), 0),
            ("macintosh", WEST, &page(MACINTOSH), 10),
            ("ibm850", WEST, &encode_ibm850, 15),
            ("windows-1250", CENTRE, &page(WINDOWS_1250), 10),
            ("windows-1251", RUSSIA, &page(WINDOWS_1251), 0),
            ("x-mac-cyrillic", RUSSIA, &page(X_MAC_CYRILLIC), 2),
        ];
        for (charset, names, saved, limit) in pages {
            let mut ambiguous = Vec::new();
            for name in names.split('|') {
                let Some(bytes) = saved(&format!("Name;FullName\nx;{name}\n")) else { continue };
                let found = decode(&bytes, None, "test").unwrap();
                let all: Vec<_> = std::iter::once(&found).chain(&found.alternatives).collect();
                let samples: Vec<_> = all.iter().map(|one| one.sample()).collect();
                assert!(
                    all.iter().any(|one| one.text.contains(name)),
                    "{charset} {name}: {samples:?}"
                );
                if all.len() > 1 {
                    ambiguous.push(samples);
                }
            }
            assert!(ambiguous.len() <= limit, "{charset}: {ambiguous:?}");
        }
    }

    #[test]
    fn tables_with_many_names_are_unambiguous() {
        for (names, encoding) in [
            (WEST, WINDOWS_1252),
            (CENTRE, WINDOWS_1250),
            (RUSSIA, WINDOWS_1251),
            (RUSSIA, X_MAC_CYRILLIC),
        ] {
            let text = format!("Name;FullName\nx;{}\n", names.replace('|', "\nx;"));
            let found = decode(&encode(&text, encoding), None, "test").unwrap();
            assert_eq!((found.text, found.alternatives), (text, vec![]), "{}", encoding.name());
        }
    }

    #[test]
    fn ambiguous_input_lists_alternatives_and_explicit_charset_wins() {
        let bytes = b"Name;FullName\ne;Erd\xf5s\n";
        let found = decode(bytes, None, "test").unwrap();
        let all: Vec<_> =
            std::iter::once(&found).chain(&found.alternatives).map(DecodedText::sample).collect();
        assert_eq!(all, ["Erdõs", "Erdős"]);
        for (charset, name) in [("windows-1250", "Erdős"), ("Windows-1252", "Erdõs")] {
            let found = decode(bytes, Some(charset), "test").unwrap();
            assert_eq!((found.sample().as_str(), found.alternatives.len()), (name, 0));
        }
        assert!(decode(bytes, Some("klingon"), "").unwrap_err().contains("klingon"));
        assert!(decode(b"PK\x03\x04\0\0", None, "").unwrap_err().contains("workbook"));
    }
}
