//! Scores how much a text resembles personal names. Text that is decoded with the wrong code page
//! has letters in positions where no language has them: `Peèar`, `Muńoz`, `Jo‘l`.

/// Penalties for text that does not resemble names. The fields are compared in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Implausibility {
    /// The penalty for patterns that names do not have.
    pub(super) unlikely: usize,
    /// The penalty for patterns that few names have.
    pub(super) rare: usize,
}

impl Implausibility {
    const NONE: Self = Self { unlikely: 0, rare: 0 };
    const RARE: Self = Self { unlikely: 0, rare: 1 };
    const ODD: Self = Self { unlikely: 2, rare: 0 };
    const WRONG: Self = Self { unlikely: 3, rare: 0 };

    fn add(&mut self, other: Self) {
        self.unlikely += other.unlikely;
        self.rare += other.rare;
    }

    pub(super) fn from_text(text: &str) -> Self {
        let (mut sum, mut quotes) = (Self::NONE, 0);
        let (mut earlier, mut before) = (' ', ' ');
        let mut letters = text.chars();
        while let Some(c) = letters.next() {
            if !c.is_ascii() {
                let mut rest = letters.clone();
                let (after, later) = (rest.next().unwrap_or(' '), rest.next().unwrap_or(' '));
                let context = CharContext {
                    first: !earlier.is_alphabetic(),
                    before: before.is_alphabetic().then_some(before),
                    follows_digit: before.is_numeric(),
                    after: after.is_alphabetic().then_some(after),
                    last: !later.is_alphabetic(),
                };
                quotes += usize::from(is_quote(c));
                sum.add(if is_latin(c) {
                    context.score_letter(c)
                } else {
                    context.score_symbol(c)
                });
            }
            (earlier, before) = (before, c);
        }
        // Quotation marks normally come in pairs, so an odd number of them is penalised.
        sum.unlikely += 3 * (quotes % 2);
        for word in text.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_ascii()) {
            if word.chars().count() > 2 && word.chars().all(|c| !c.is_ascii() && is_latin(c)) {
                sum.add(Self::WRONG);
            }
        }
        sum
    }
}

/// The context of a character within its word.
struct CharContext {
    /// The preceding letter.
    before: Option<char>,
    /// The preceding letter is the first of its word.
    first: bool,
    follows_digit: bool,
    /// The following letter.
    after: Option<char>,
    /// The following letter is the last of its word.
    last: bool,
}

impl CharContext {
    /// Scores a character that is not a Latin letter.
    fn score_symbol(&self, c: char) -> Implausibility {
        let Self { before, after, .. } = *self;
        let is =
            |unlikely: bool| if unlikely { Implausibility::WRONG } else { Implausibility::NONE };
        let is_lower = |one: Option<char>| one.is_some_and(char::is_lowercase);
        let rarely = |rare: bool| if rare { Implausibility::RARE } else { Implausibility::NONE };
        match c {
            '\u{fffd}' | '\u{80}'..='\u{9f}' => Implausibility { unlikely: 10, rare: 0 },
            // An ordinal indicator is plausible only at the end of a word, after a consonant or a
            // digit, as in Mª and 5º.
            'ª' | 'º' => is(after.is_some() || !(is_consonant(before) || self.follows_digit)),
            'µ' | 'ﬁ' | 'ﬂ' => Implausibility::WRONG,
            '\u{a0}' => rarely(is_lower(before) && is_lower(after)),
            '‘' => is(before.is_some()),
            // An apostrophe between lower-case letters is plausible only in patterns such as l’Est,
            // Sa’id and Luca’s, which Mac Roman would decode as líEst, Saíid and Lucaís. An
            // apostrophe before a capital, as in O’Brien, is common.
            '’' if is_lower(before) && is_lower(after) => {
                let known = self.first
                    || (is_vowel(before) && is_vowel(after))
                    || (after == Some('s') && self.last);
                if known { Implausibility::RARE } else { Implausibility::WRONG }
            }
            '’' => rarely(before.is_some() && !after.is_some_and(char::is_uppercase)),
            _ if is_quote(c) => is(before.is_some() && after.is_some()),
            // A dash can join two surnames.
            '–' | '—' if before.is_some() && after.is_some_and(char::is_uppercase) => {
                rarely(before.is_some_and(char::is_uppercase))
            }
            _ if c.is_alphabetic() => {
                let latin = |one: Option<char>| one.is_some_and(|one| one.is_ascii());
                let mixed = latin(before) || latin(after) || (c.is_uppercase() && is_lower(before));
                let begins = c.is_lowercase() && before.is_none() && after.is_some();
                Implausibility { unlikely: 3 * usize::from(mixed) + usize::from(begins), rare: 1 }
            }
            _ => is(before.is_some() || after.is_some()),
        }
    }

    /// Scores a Latin letter outside ASCII.
    fn score_letter(&self, c: char) -> Implausibility {
        let Self { before, after, .. } = *self;
        let mut sum = Implausibility::NONE;
        let next_is_upper = after.is_some_and(char::is_uppercase);
        let is_misplaced_upper =
            |before: char| !next_is_upper && (after.is_some() || before.is_lowercase());
        if (c.is_uppercase() && before.is_some_and(is_misplaced_upper))
            || (c.is_lowercase() && next_is_upper)
        {
            sum.add(Implausibility::WRONG);
        }
        let lower = to_lower(c);
        if is_consonant(Some(lower)) && is_consonant(before) && is_consonant(after) {
            sum.add(Implausibility::ODD);
        }
        sum.unlikely += usize::from(c.is_lowercase() && before.is_none() && after.is_some());
        sum.add(self.score_position(lower));
        sum
    }

    /// Scores a letter by whether any language uses it in this position. This mainly distinguishes
    /// letters that have the same byte value in the Western and Central European code pages, such
    /// as è and č, ø and ř, or ñ and ń.
    fn score_position(&self, c: char) -> Implausibility {
        let (before, after) = (self.before.map(to_lower), self.after.map(to_lower));
        let next = |among: &str| after.is_some_and(|after| among.contains(after));
        let ends_with_s = after == Some('s') && self.last;
        let (odd, rare) = match c {
            'è' => {
                let odd = is_vowel(after)
                    || (after.is_none() && before.is_some_and(|before| "aeiy".contains(before)));
                (odd, after.is_none())
            }
            'ø' => (is_vowel(before) || next("aouíáěéú"), next("ei") && !self.last),
            'æ' => (after.is_none() || is_vowel(after) || is_vowel(before), false),
            'ì' | 'ù' => (after.is_some(), false),
            'ò' => (is_vowel(after), after.is_some()),
            'á' => (
                is_vowel(before) && (after.is_none() || is_vowel(after) || before == Some('o')),
                false,
            ),
            'ä' => (false, next("e")),
            'ö' => (false, next("aou")),
            'ñ' => (!is_vowel(after), false),
            'ń' => (is_vowel(after), true),
            'ã' => (after.is_some() && !next("oen"), false),
            'ă' => (is_vowel(after), true),
            'õ' => (false, !next("e")),
            'ő' => (next("e"), true),
            'ê' => (false, !next("vnmrl") && !ends_with_s),
            'ę' => (next("vnmrl") || is_vowel(after) || ends_with_s, true),
            'ï' => (!is_vowel(before), is_vowel(after)),
            'ď' => (is_vowel(before) && is_consonant(after), true),
            'œ' => (is_vowel(before) || after.is_none(), !next("u")),
            'š' | 'ž' => (is_consonant(before) && after.is_none(), false),
            'ć' => (before.is_none() && is_consonant(after), true),
            'þ' => (before.is_some(), true),
            // These letters occur in hardly any name.
            'ĺ' | 'ŕ' => (true, true),
            _ => (false, !"áéíóúüàçôâåßëîěý".contains(c)),
        };
        Implausibility { unlikely: 2 * usize::from(odd), rare: usize::from(rare) }
    }
}

fn is_latin(c: char) -> bool {
    c.is_alphabetic() && matches!(c, 'À'..='ɏ' | 'Ḁ'..='ỿ') && !matches!(c, 'ƒ' | 'ı')
}

fn is_quote(c: char) -> bool {
    matches!(c, '“' | '”' | '„' | '«' | '»')
}

fn to_lower(c: char) -> char {
    c.to_lowercase().next().unwrap_or(c)
}

fn is_vowel(c: Option<char>) -> bool {
    c.is_some_and(|c| "aeiouyàáâãäåæèéêëìíîïòóôõöøùúûüýÿőűůěęąăœ".contains(to_lower(c)))
}

fn is_consonant(c: Option<char>) -> bool {
    c.is_some_and(|c| c.is_alphabetic() && !is_vowel(Some(c)))
}
