//! Language-specific ordering of names (Unicode collation with CLDR tailoring).

use icu_collator::{
    Collator, CollatorBorrowed, CollatorPreferences,
    options::{CollatorOptions, Strength},
};
use icu_locale_core::Locale;

/// The ordering rules of Active Directory (MS-ADTS §3.1.1.3.4.1.13). Each row maps a range of OIDs
/// to a language. The range is given by the first and the last number that follows
/// [`MICROSOFT_OID_PREFIX`].
const MICROSOFT_RULES: &[(u16, u16, &str)] = &[
    (1461, 1461, "af"),
    (1462, 1462, "sq"),
    (1463, 1478, "ar"),
    (1479, 1479, "hy"),
    (1480, 1480, "as"),
    (1481, 1481, "az"),
    (1482, 1482, "az-Cyrl"),
    (1484, 1484, "be"),
    (1485, 1485, "bn"),
    (1486, 1486, "bg"),
    (1488, 1488, "ca"),
    (1489, 1489, "zh-TW"),
    (1490, 1490, "zh"),
    (1491, 1491, "zh-HK"),
    (1492, 1492, "zh"),
    (1493, 1493, "zh-MO"),
    (1494, 1494, "hr"),
    (1495, 1495, "cs"),
    (1496, 1496, "da"),
    (1497, 1498, "nl"),
    (1499, 1500, "en"),
    (1505, 1511, "en"),
    (1512, 1512, "et"),
    (1513, 1513, "fo"),
    (1514, 1514, "fa"),
    (1515, 1515, "fi"),
    (1516, 1517, "fr"),
    (1518, 1518, "fr-CA"),
    (1519, 1521, "fr"),
    (1522, 1522, "ka"),
    (1523, 1527, "de"),
    (1528, 1528, "el"),
    (1529, 1529, "gu"),
    (1530, 1530, "he"),
    (1531, 1531, "hi"),
    (1532, 1532, "hu"),
    (1533, 1533, "is"),
    (1536, 1537, "it"),
    (1538, 1538, "ja"),
    (1539, 1539, "kn"),
    (1542, 1542, "kk"),
    (1544, 1544, "ky"),
    (1546, 1547, "ko"),
    (1548, 1548, "lv"),
    (1549, 1549, "lt"),
    (1550, 1550, "mk"),
    (1554, 1554, "mt"),
    (1556, 1556, "mr"),
    (1558, 1558, "nb"),
    (1559, 1559, "nn"),
    (1561, 1561, "pl"),
    (1562, 1563, "pt"),
    (1565, 1565, "ro"),
    (1566, 1566, "ru"),
    (1568, 1568, "sr"),
    (1569, 1569, "sr-Latn"),
    (1571, 1571, "sk"),
    (1572, 1572, "sl"),
    (1573, 1573, "es-u-co-trad"),
    (1574, 1592, "es"),
    (1594, 1595, "sv"),
    (1596, 1596, "ta"),
    (1598, 1598, "te"),
    (1599, 1599, "th"),
    (1600, 1600, "tr"),
    (1601, 1601, "uk"),
    (1602, 1603, "ur"),
    (1604, 1604, "uz"),
    (1606, 1606, "vi"),
    (1616, 1616, "de-u-co-phonebk"),
    (1665, 1668, "en"),
];
const MICROSOFT_OID_PREFIX: &str = "1.2.840.113556.1.4.";

const MAX_LANGUAGE_TAG_LEN: usize = 35;

/// A collation for one language. It is cheap to construct from its tag.
pub(crate) struct Collation {
    collator: CollatorBorrowed<'static>,
}

impl std::fmt::Debug for Collation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Collation")
    }
}

/// Returns the language of an ordering rule, or `None` if the rule is unknown. Three forms are
/// accepted: a rule of RFC 4517, for which `default` is returned; an Active Directory OID; and a
/// language tag, as in other directory servers.
pub(crate) fn ordering_rule_language<'a>(rule: &'a str, default: &'a str) -> Option<&'a str> {
    match rule.to_ascii_lowercase().as_str() {
        "caseignoreorderingmatch" | "2.5.13.3" | "caseignorematch" | "2.5.13.2" => {
            return Some(default);
        }
        _ => {}
    }
    if let Some(arc) = rule.strip_prefix(MICROSOFT_OID_PREFIX) {
        let arc: u16 = arc.parse().ok()?;
        let row = MICROSOFT_RULES.iter().find(|(from, to, _)| (*from..=*to).contains(&arc));
        return row.map(|(_, _, language)| *language);
    }
    let is_tag = rule.bytes().next().is_some_and(|b| b.is_ascii_alphabetic());
    (is_tag && Collation::new(rule).is_some()).then_some(rule)
}

impl Collation {
    /// Returns the collation for a BCP 47 tag such as `de` or `de-u-co-phonebk`, or the root
    /// collation for an empty tag. Returns `None` if the tag is invalid.
    pub(crate) fn new(tag: &str) -> Option<Self> {
        if tag.len() > MAX_LANGUAGE_TAG_LEN {
            return None;
        }
        let locale: Locale = if tag.is_empty() { Locale::UNKNOWN } else { tag.parse().ok()? };
        let mut options = CollatorOptions::default();
        // Ignore case, as the attributes' equality rule does (RFC 4517 §4.2.11).
        options.strength = Some(Strength::Secondary);
        let collator = Collator::try_new(CollatorPreferences::from(&locale), options).ok()?;
        Some(Self { collator })
    }

    /// Returns a sort key that can be compared bytewise.
    pub(crate) fn sort_key(&self, text: &str) -> Vec<u8> {
        let mut key = Vec::with_capacity(text.len() * 2);
        // Writing to memory cannot fail.
        let Ok(()) = self.collator.write_sort_key_to(text.trim(), &mut key);
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sorted(language: &str, words: &str) -> String {
        let collation = Collation::new(language).unwrap();
        let mut words: Vec<&str> = words.split_whitespace().collect();
        words.reverse();
        words.sort_by_key(|word| collation.sort_key(word));
        words.join(" ")
    }

    #[test]
    fn names_sort_by_language() {
        for (language, want) in [
            // Accents are secondary differences, but Swedish sorts ä and ö after z.
            ("", "Adam Ähren Alba Öhman Ole Zorn"),
            ("en", "Adam Ähren Alba Öhman Ole Zorn"),
            ("de", "Adam Ähren Alba Öhman Ole Zorn"),
            ("sv", "Adam Alba Ole Zorn Ähren Öhman"),
            // German phone books sort Müller as Mueller.
            ("de", "Mukrat Müller Munk"),
            ("de-u-co-phonebk", "Müller Mukrat Munk"),
            // Czech sorts ch after h, traditional Spanish treats ll as one letter, and Danish sorts
            // aa after z.
            ("en", "Chalupa Dvořák Hora"),
            ("cs", "Dvořák Hora Chalupa"),
            ("es", "llano luz"),
            ("es-u-co-trad", "luz llano"),
            ("da", "Zeuthen Aagaard"),
            ("en", "Aagaard Zeuthen"),
        ] {
            assert_eq!(sorted(language, want), want, "{language}");
        }
    }

    #[test]
    fn collation_ignores_case_but_not_accents() {
        let collation = Collation::new("").unwrap();
        assert_eq!(collation.sort_key(" anna "), collation.sort_key("ANNA"));
        assert!(collation.sort_key("resume") < collation.sort_key("résumé"));
        assert!(collation.sort_key("m") < collation.sort_key("Müller"));
    }

    #[test]
    fn rules_are_found_by_name_oid_and_language() {
        for (rule, want) in [
            ("caseIgnoreOrderingMatch", Some("it")),
            ("2.5.13.3", Some("it")),
            ("1.2.840.113556.1.4.1499", Some("en")),
            ("1.2.840.113556.1.4.1594", Some("sv")),
            ("1.2.840.113556.1.4.1616", Some("de-u-co-phonebk")),
            ("1.2.840.113556.1.4.9", None),
            ("1.2.840.113556.1.4.x", None),
            ("sv", Some("sv")),
            ("de-AT", Some("de-AT")),
            ("integerOrderingMatch", None),
            ("1.2.3", None),
            ("", None),
        ] {
            assert_eq!(ordering_rule_language(rule, "it"), want, "{rule}");
        }
        for (_, _, tag) in MICROSOFT_RULES {
            assert!(Collation::new(tag).is_some(), "{tag}");
        }
        for bad in ["x", "de_DE@euro", "not a tag", &"a".repeat(99)] {
            assert!(Collation::new(bad).is_none(), "{bad}");
        }
    }
}
