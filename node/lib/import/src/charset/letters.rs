//! Scores how much a text resembles personal names. Text that is decoded with the wrong code page
//! has letters in positions where no language has them: `Peèar`, `Muńoz`, `Jo‘l`.

/// Penalties for text that does not resemble names. The fields are compared in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Strangeness {
    /// The penalty for patterns that names do not have.
    pub(super) strange: usize,
    /// The penalty for patterns that few names have.
    pub(super) rare: usize,
}

impl Strangeness {
    const NONE: Self = Self { strange: 0, rare: 0 };
    const RARE: Self = Self { strange: 0, rare: 1 };
    const ODD: Self = Self { strange: 2, rare: 0 };
    const WRONG: Self = Self { strange: 3, rare: 0 };

    fn add(&mut self, other: Self) {
        self.strange += other.strange;
        self.rare += other.rare;
    }

    pub(super) fn of(text: &str) -> Self {
        let (mut sum, mut quotes) = (Self::NONE, 0);
        let (mut earlier, mut before) = (' ', ' ');
        let mut letters = text.chars();
        while let Some(c) = letters.next() {
            if !c.is_ascii() {
                let mut rest = letters.clone();
                let (after, later) = (rest.next().unwrap_or(' '), rest.next().unwrap_or(' '));
                let place = Place {
                    first: !earlier.is_alphabetic(),
                    before: before.is_alphabetic().then_some(before),
                    behind_digit: before.is_numeric(),
                    after: after.is_alphabetic().then_some(after),
                    last: !later.is_alphabetic(),
                };
                quotes += usize::from(is_quote(c));
                sum.add(if is_latin(c) { place.letter(c) } else { place.sign(c) });
            }
            (earlier, before) = (before, c);
        }
        // Quotation marks come in pairs.
        sum.strange += 3 * (quotes % 2);
        for word in text.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_ascii()) {
            if word.chars().count() > 2 && word.chars().all(|c| !c.is_ascii() && is_latin(c)) {
                sum.add(Self::WRONG);
            }
        }
        sum
    }
}

/// The context of a character within its word.
struct Place {
    /// The preceding letter.
    before: Option<char>,
    /// The preceding letter is the first of its word.
    first: bool,
    behind_digit: bool,
    /// The following letter.
    after: Option<char>,
    /// The following letter is the last of its word.
    last: bool,
}

impl Place {
    /// Scores a character that is not a Latin letter.
    fn sign(&self, c: char) -> Strangeness {
        let Self { before, after, .. } = *self;
        let is = |strange: bool| if strange { Strangeness::WRONG } else { Strangeness::NONE };
        let small = |one: Option<char>| one.is_some_and(char::is_lowercase);
        let rarely = |rare: bool| if rare { Strangeness::RARE } else { Strangeness::NONE };
        match c {
            '\u{fffd}' | '\u{80}'..='\u{9f}' => Strangeness { strange: 10, rare: 0 },
            // Ordinal indicators occur as in Mª and 5º.
            'ª' | 'º' => is(after.is_some() || !(is_consonant(before) || self.behind_digit)),
            'µ' | 'ﬁ' | 'ﬂ' => Strangeness::WRONG,
            '\u{a0}' => rarely(small(before) && small(after)),
            '‘' => is(before.is_some()),
            // O’Brien is common. The same bytes as l’Est, Sa’id and Luca’s read líEst, Saíid and
            // Lucaís in Mac Roman.
            '’' if small(before) && small(after) => {
                let known = self.first
                    || (is_vowel(before) && is_vowel(after))
                    || (after == Some('s') && self.last);
                if known { Strangeness::RARE } else { Strangeness::WRONG }
            }
            '’' => rarely(before.is_some() && !after.is_some_and(char::is_uppercase)),
            _ if is_quote(c) => is(before.is_some() && after.is_some()),
            // A dash can join two surnames.
            '–' | '—' if before.is_some() && after.is_some_and(char::is_uppercase) => {
                rarely(before.is_some_and(char::is_uppercase))
            }
            _ if c.is_alphabetic() => {
                let latin = |one: Option<char>| one.is_some_and(|one| one.is_ascii());
                let mixed = latin(before) || latin(after) || (c.is_uppercase() && small(before));
                let begins = c.is_lowercase() && before.is_none() && after.is_some();
                Strangeness { strange: 3 * usize::from(mixed) + usize::from(begins), rare: 1 }
            }
            _ => is(before.is_some() || after.is_some()),
        }
    }

    /// Scores a Latin letter outside ASCII.
    fn letter(&self, c: char) -> Strangeness {
        let Self { before, after, .. } = *self;
        let mut sum = Strangeness::NONE;
        let next_is_big = after.is_some_and(char::is_uppercase);
        let is_big = |before: char| !next_is_big && (after.is_some() || before.is_lowercase());
        if (c.is_uppercase() && before.is_some_and(is_big)) || (c.is_lowercase() && next_is_big) {
            sum.add(Strangeness::WRONG);
        }
        let c_small = small(c);
        if is_consonant(Some(c_small)) && is_consonant(before) && is_consonant(after) {
            sum.add(Strangeness::ODD);
        }
        sum.strange += usize::from(c.is_lowercase() && before.is_none() && after.is_some());
        sum.add(self.in_languages(c_small));
        sum
    }

    /// Scores a letter by whether languages use it in this position. Most of the pairs share one
    /// byte value in the Western and Central European code pages: è and č, ø and ř, ñ and ń.
    fn in_languages(&self, c: char) -> Strangeness {
        let (before, after) = (self.before.map(small), self.after.map(small));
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
        Strangeness { strange: 2 * usize::from(odd), rare: usize::from(rare) }
    }
}

fn is_latin(c: char) -> bool {
    c.is_alphabetic() && matches!(c, 'À'..='ɏ' | 'Ḁ'..='ỿ') && !matches!(c, 'ƒ' | 'ı')
}

fn is_quote(c: char) -> bool {
    matches!(c, '“' | '”' | '„' | '«' | '»')
}

fn small(c: char) -> char {
    c.to_lowercase().next().unwrap_or(c)
}

fn is_vowel(c: Option<char>) -> bool {
    c.is_some_and(|c| "aeiouyàáâãäåæèéêëìíîïòóôõöøùúûüýÿőűůěęąăœ".contains(small(c)))
}

fn is_consonant(c: Option<char>) -> bool {
    c.is_some_and(|c| c.is_alphabetic() && !is_vowel(Some(c)))
}
