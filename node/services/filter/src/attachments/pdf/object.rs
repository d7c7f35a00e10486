//! Parses the PDF objects that occur in trailers and encryption dictionaries (ISO 32000-2 §7.3).

/// Maximum size of an object, in bytes.
const MAX_SIZE: usize = 16 << 10;
/// Maximum nesting depth of arrays and dictionaries.
const MAX_DEPTH: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Object<'a> {
    /// A number, a boolean or `null`.
    Word(&'a [u8]),
    Name(&'a [u8]),
    String(Vec<u8>),
    Array(Vec<Self>),
    /// Alternating keys and values.
    Dictionary(Vec<Self>),
    /// The object number and generation of an indirect object.
    Reference(i64, i64),
}

impl<'a> Object<'a> {
    /// Parses the object at the start of `input`.
    pub(super) fn parse(input: &'a [u8]) -> Option<Self> {
        Parser { rest: input.get(..MAX_SIZE).unwrap_or(input) }.object(0)
    }

    /// Returns the value of a key if the object is a dictionary.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Dictionary(items) = self else { return None };
        let mut entries = items.as_chunks::<2>().0.iter();
        entries
            .find(|[name, _]| matches!(name, Self::Name(name) if *name == key.as_bytes()))
            .map(|[_, value]| value)
    }

    pub(super) fn as_integer(&self) -> Option<i64> {
        let Self::Word(word) = self else { return None };
        std::str::from_utf8(word).ok()?.parse().ok()
    }

    pub(super) fn into_string(self) -> Option<Vec<u8>> {
        let Self::String(bytes) = self else { return None };
        Some(bytes)
    }
}

struct Parser<'a> {
    rest: &'a [u8],
}

impl<'a> Parser<'a> {
    fn object(&mut self, depth: usize) -> Option<Object<'a>> {
        self.skip_whitespace();
        if self.skip(b"<<") {
            self.items(b">>", depth).map(Object::Dictionary)
        } else if self.skip(b"[") {
            self.items(b"]", depth).map(Object::Array)
        } else if self.skip(b"<") {
            self.hex_string().map(Object::String)
        } else if self.skip(b"(") {
            self.literal_string().map(Object::String)
        } else if self.skip(b"/") {
            Some(Object::Name(self.take_while(is_regular)))
        } else {
            Some(self.take_while(is_regular)).filter(|word| !word.is_empty()).map(Object::Word)
        }
    }

    fn items(&mut self, end: &[u8], depth: usize) -> Option<Vec<Object<'a>>> {
        if depth >= MAX_DEPTH {
            return None;
        }
        let mut items: Vec<Object<'a>> = Vec::new();
        loop {
            self.skip_whitespace();
            if self.skip(end) {
                return Some(items);
            }
            let mut item = self.object(depth + 1)?;
            if item == Object::Word(b"R") {
                let generation = items.pop()?.as_integer()?;
                item = Object::Reference(items.pop()?.as_integer()?, generation);
            }
            items.push(item);
        }
    }

    fn hex_string(&mut self) -> Option<Vec<u8>> {
        let text = self.take_while(|byte| byte != b'>');
        let digits: Vec<u32> = text.iter().filter_map(|b| char::from(*b).to_digit(16)).collect();
        let bytes = digits.chunks(2).map(|pair| (pair[0] * 16 + pair.get(1).unwrap_or(&0)) as u8);
        self.skip(b">").then(|| bytes.collect())
    }

    fn literal_string(&mut self) -> Option<Vec<u8>> {
        let (mut bytes, mut open) = (Vec::new(), 0_usize);
        loop {
            let byte = *self.rest.split_off_first()?;
            match byte {
                b'\\' => {
                    bytes.extend(self.escape());
                    continue;
                }
                b')' if open == 0 => return Some(bytes),
                b')' => open -= 1,
                b'(' => open += 1,
                _ => {}
            }
            bytes.push(byte);
        }
    }

    /// Returns the byte that an escape sequence stands for, or `None` for a line continuation.
    fn escape(&mut self) -> Option<u8> {
        let octal = self.rest.iter().take(3).take_while(|b| matches!(b, b'0'..=b'7')).count();
        if octal > 0 {
            let digits = self.rest.split_off(..octal)?.iter();
            return Some(digits.fold(0, |value, digit| (value << 3) | (digit - b'0')));
        }
        if self.skip(b"\r\n") || self.skip(b"\r") || self.skip(b"\n") {
            return None;
        }
        Some(match *self.rest.split_off_first()? {
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'b' => 0x08,
            b'f' => 0x0c,
            other => other,
        })
    }

    /// Skips whitespace and comments.
    fn skip_whitespace(&mut self) {
        self.take_while(is_whitespace);
        while self.skip(b"%") {
            self.take_while(|byte| !matches!(byte, b'\r' | b'\n'));
            self.take_while(is_whitespace);
        }
    }

    fn skip(&mut self, prefix: &[u8]) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn take_while(&mut self, accepts: impl Fn(u8) -> bool) -> &'a [u8] {
        let length = self.rest.iter().take_while(|byte| accepts(**byte)).count();
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        taken
    }
}

fn is_whitespace(byte: u8) -> bool {
    byte == 0 || byte.is_ascii_whitespace()
}

fn is_regular(byte: u8) -> bool {
    !is_whitespace(byte) && !b"()<>[]{}/%".contains(&byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_decoded_in_every_notation() {
        for (text, want) in [
            (&b"<41 4\n2 5>"[..], &b"ABP"[..]),
            (b"(a(b)\\)\\\\\xff\r)", b"a(b))\\\xff\r"),
            (b"(\\0\\053\\3771\\n\\r\\t\\b\\f\\\r\nx)", b"\0+\xff1\n\r\t\x08\x0cx"),
        ] {
            let dictionary = [b"<</A 1 0 R%>>\n/B<</U 1>>/U", text, b">>"].concat();
            let parsed = Object::parse(&dictionary).unwrap();
            assert_eq!(parsed.get("A"), Some(&Object::Reference(1, 0)));
            assert_eq!(parsed.get("U"), Some(&Object::String(want.to_vec())));
        }
        assert_eq!(Object::parse(&[b'['; 100_000]), None);
    }
}
