//! Detects the character encoding of a file. UTF-8 and byte order marks are conclusive. Among code
//! pages, the one in which the text most resembles personal names is chosen, and equally plausible
//! alternatives are reported.

mod letters;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{
    Encoding, MACINTOSH, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252,
    X_MAC_CYRILLIC,
};

use letters::Strangeness;

/// The number of non-ASCII bytes from which the statistical detector can distinguish the Windows
/// code pages.
const MANY: usize = 10;
/// The number of words in a sample of decoded text.
const SAMPLES: usize = 5;

/// The upper half of IBM850, the Western European console code page that "CSV (MS-DOS)" uses. It is
/// not a web encoding, so the encoding libraries lack it.
const IBM850: &str = "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐└┴┬├─┼ãÃ╚╔╩╦╠═╬¤\
     ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·¹³²■\u{a0}";

/// The decoded text of a file.
#[derive(Debug, PartialEq, Eq)]
pub struct Reading {
    pub text: String,
    /// The name of the encoding.
    pub charset: String,
    /// Other decodings that are equally plausible.
    pub others: Vec<Reading>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Page {
    Of(&'static Encoding),
    Ibm850,
}

impl Page {
    fn named(name: &str) -> Option<Self> {
        let name = name.trim().to_lowercase();
        match name.as_str() {
            "ibm850" | "cp850" | "850" => Some(Self::Ibm850),
            "macroman" | "mac-roman" | "x-mac-roman" => Some(Self::Of(MACINTOSH)),
            name => Encoding::for_label(name.as_bytes()).map(Self::Of),
        }
    }

    fn read(self, bytes: &[u8]) -> Reading {
        let (text, charset) = match self {
            Self::Of(encoding) => {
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
        Reading { text, charset, others: Vec::new() }
    }
}

/// Decodes a file. `charset`, if given, overrides detection. `tld` is the top-level domain, which
/// hints at the language. The error message is intended for an administrator.
pub fn read(bytes: &[u8], charset: Option<&str>, tld: &str) -> Result<Reading, String> {
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"\xd0\xcf\x11\xe0") {
        return Err("this is a workbook, not a table of text: save it as CSV".into());
    }
    if let Some(name) = charset {
        let page = Page::named(name).ok_or_else(|| {
            format!("{name} is no known code page: use utf-8, windows-1252, macintosh or another")
        })?;
        return Ok(page.read(bytes));
    }
    if let Some((encoding, _)) = Encoding::for_bom(bytes) {
        return Ok(Page::Of(encoding).read(bytes));
    }
    if bytes.contains(&0) {
        // This may be UTF-16 without a BOM, in which separators and line endings have one zero
        // byte.
        let empty = |half: usize| bytes.iter().skip(half).step_by(2).filter(|b| **b == 0).count();
        let encoding = if empty(1) >= empty(0) { UTF_16LE } else { UTF_16BE };
        let (text, _, broken) = encoding.decode(bytes);
        if broken || text.contains('\0') {
            return Err("this is no text file: save the table as CSV".into());
        }
        return Ok(Page::Of(encoding).read(bytes));
    }
    if std::str::from_utf8(bytes).is_ok() {
        return Ok(Page::Of(UTF_8).read(bytes));
    }
    Ok(most_likely(bytes, tld))
}

fn most_likely(bytes: &[u8], tld: &str) -> Reading {
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    let plain = !tld.is_empty() && tld.bytes().all(|b| b.is_ascii_lowercase());
    let guess = detector.guess(plain.then_some(tld.as_bytes()), Utf8Detection::Deny);
    let many = bytes.iter().filter(|byte| !byte.is_ascii()).count() >= MANY;
    // With enough non-ASCII text, the detector is reliable for the code pages that it supports.
    let known = match many {
        true => vec![guess],
        false => vec![WINDOWS_1252, WINDOWS_1250, WINDOWS_1251, guess],
    };
    let known = known.into_iter().map(Page::Of);
    let others = [Page::Of(MACINTOSH), Page::Ibm850, Page::Of(X_MAC_CYRILLIC)];
    let mut readings: Vec<(Strangeness, Page, Reading)> = Vec::new();
    for page in known.chain(others) {
        let reading = page.read(bytes);
        if readings.iter().all(|(.., other)| other.text != reading.text) {
            readings.push((Strangeness::of(&reading.text), page, reading));
        }
    }
    let least = readings.iter().map(|(found, ..)| found.strange).min().unwrap_or_default();
    readings.retain(|(found, ..)| found.strange == least);
    let (found, page, best) = readings.remove(0);
    // A Windows code page that yields only common Western European letters is not considered
    // ambiguous.
    let is_doubtful = |other: &Strangeness| match page {
        Page::Of(encoding) if encoding != MACINTOSH => {
            !many && found.rare > 0 && other.rare <= found.rare
        }
        _ => true,
    };
    readings.retain(|(other, ..)| is_doubtful(other));
    Reading { others: readings.into_iter().map(|(.., reading)| reading).collect(), ..best }
}

impl Reading {
    /// Returns some words with non-ASCII characters, which show how decodings differ.
    pub fn sample(&self) -> String {
        let ends = |c: char| c.is_whitespace() || [';', ',', '|', '"'].contains(&c);
        let words = self.text.split(ends).filter(|word| !word.is_ascii());
        let words = words.take(SAMPLES).map(|word| word.chars().take(40).collect::<String>());
        words.collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved(text: &str, encoding: &'static Encoding) -> Vec<u8> {
        let (bytes, _, missing) = encoding.encode(text);
        assert!(!missing, "{text} in {}", encoding.name());
        bytes.into_owned()
    }

    #[test]
    fn names_are_read_in_the_code_page_that_they_were_saved_in() {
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
            let found = read(&saved(text, encoding), None, "test").unwrap();
            assert_eq!(found.text, text, "{}: {}", encoding.name(), found.charset);
            assert_eq!(found.others, [], "{}", encoding.name());
        }
        let dos = b"Name;FullName\nj;J\x81rgen M\x81ller\n";
        assert!(read(dos, None, "test").unwrap().text.contains("Jürgen Müller"));
    }

    #[test]
    fn utf_16_is_read_with_and_without_its_mark() {
        let text = "Name;FullName\nzoe;Zoë Šmid\nivan;Иван\n";
        for little in [true, false] {
            let half = |unit: u16| if little { unit.to_le_bytes() } else { unit.to_be_bytes() };
            let bytes: Vec<u8> = text.encode_utf16().flat_map(half).collect();
            let marked = [half(0xfeff).to_vec(), bytes.clone()].concat();
            assert_eq!(read(&bytes, None, "").unwrap().text, text);
            assert_eq!(read(&marked, None, "").unwrap().text, text);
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
    type Saved<'a> = &'a dyn Fn(&str) -> Option<Vec<u8>>;

    fn of_dos(text: &str) -> Option<Vec<u8>> {
        let byte = |c: char| match c.is_ascii() {
            true => u8::try_from(c).ok(),
            false => IBM850.chars().position(|known| known == c).map(|at| 0x80 + at as u8),
        };
        text.chars().map(byte).collect()
    }

    #[test]
    fn a_single_name_is_read_rightly_or_asked_about() {
        let page = |encoding: &'static Encoding| {
            move |text: &str| {
                let (bytes, _, missing) = encoding.encode(text);
                (!missing).then(|| bytes.into_owned())
            }
        };
        // The last column is the maximum number of names that may be ambiguous.
        let pages: [(&str, &str, Saved<'_>, usize); 7] = [
            ("windows-1252", WEST, &page(WINDOWS_1252), 0),
            ("windows-1250", WEST, &page(WINDOWS_1250), 0),
            ("macintosh", WEST, &page(MACINTOSH), 10),
            ("ibm850", WEST, &of_dos, 15),
            ("windows-1250", CENTRE, &page(WINDOWS_1250), 10),
            ("windows-1251", RUSSIA, &page(WINDOWS_1251), 0),
            ("x-mac-cyrillic", RUSSIA, &page(X_MAC_CYRILLIC), 2),
        ];
        for (charset, names, saved, most) in pages {
            let mut asked = Vec::new();
            for name in names.split('|') {
                let Some(bytes) = saved(&format!("Name;FullName\nx;{name}\n")) else { continue };
                let found = read(&bytes, None, "test").unwrap();
                let all: Vec<_> = std::iter::once(&found).chain(&found.others).collect();
                let read: Vec<_> = all.iter().map(|one| one.sample()).collect();
                assert!(
                    all.iter().any(|one| one.text.contains(name)),
                    "{charset} {name}: {read:?}"
                );
                if all.len() > 1 {
                    asked.push(read);
                }
            }
            assert!(asked.len() <= most, "{charset}: {asked:?}");
        }
    }

    #[test]
    fn tables_of_many_names_are_read_without_a_question() {
        for (names, encoding) in [
            (WEST, WINDOWS_1252),
            (CENTRE, WINDOWS_1250),
            (RUSSIA, WINDOWS_1251),
            (RUSSIA, X_MAC_CYRILLIC),
        ] {
            let text = format!("Name;FullName\nx;{}\n", names.replace('|', "\nx;"));
            let found = read(&saved(&text, encoding), None, "test").unwrap();
            assert_eq!((found.text, found.others), (text, vec![]), "{}", encoding.name());
        }
    }

    #[test]
    fn where_two_readings_are_as_likely_both_are_told_and_a_word_decides() {
        let bytes = b"Name;FullName\ne;Erd\xf5s\n";
        let found = read(bytes, None, "test").unwrap();
        let all: Vec<_> =
            std::iter::once(&found).chain(&found.others).map(Reading::sample).collect();
        assert_eq!(all, ["Erdõs", "Erdős"]);
        for (charset, name) in [("windows-1250", "Erdős"), ("Windows-1252", "Erdõs")] {
            let found = read(bytes, Some(charset), "test").unwrap();
            assert_eq!((found.sample().as_str(), found.others.len()), (name, 0));
        }
        assert!(read(bytes, Some("klingon"), "").unwrap_err().contains("klingon"));
        assert!(read(b"PK\x03\x04\0\0", None, "").unwrap_err().contains("workbook"));
    }
}
