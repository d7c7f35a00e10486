//! Converts a card to the vCard version that a client requests (RFC 2426, RFC 6350). The stored
//! card is not changed.
//!
//! Properties that the target version lacks get an `X-` prefix, which the reverse conversion
//! removes. A client that saves a converted card therefore loses no data.

use ical::tree::{
    cst::{IcalCst, IcalItem},
    leaf::IcalLeaf,
    line::IcalLine,
    wire::IcalWire,
};

use crate::{
    cards::Card,
    lines::{Component, Edit, Property, put_parameter},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// vCard 3.0, which every client supports.
    Three,
    /// vCard 4.0.
    Four,
}

const OF_THREE: [&str; 7] = ["LABEL", "AGENT", "MAILER", "CLASS", "NAME", "PROFILE", "SORT-STRING"];
const OF_FOUR: [&str; 7] =
    ["GENDER", "LANG", "ANNIVERSARY", "XML", "CLIENTPIDMAP", "RELATED", "KIND"];
/// Apple's group properties for vCard 3, with their vCard 4 equivalents.
const GROUPS: [(&str, &str); 2] =
    [("X-ADDRESSBOOKSERVER-KIND", "KIND"), ("X-ADDRESSBOOKSERVER-MEMBER", "MEMBER")];
/// The properties with binary content, with their default media type and subtype.
const FILES: [(&str, &str, &str); 4] = [
    ("PHOTO", "image", "jpeg"),
    ("LOGO", "image", "png"),
    ("SOUND", "audio", "basic"),
    ("KEY", "application", "pgp-keys"),
];
/// The year that Apple clients write for a birthday without a year.
const NO_YEAR: &str = "1604";

impl Card<'_> {
    /// Returns the card's version, or `None` for vCard 2.1, which Outlook and old phones write.
    pub fn version(&self) -> Option<Version> {
        match self.whole().text("VERSION").as_deref().map(str::trim) {
            Some("4.0") => Some(Version::Four),
            Some("2.1") => None,
            _ => Some(Version::Three),
        }
    }

    /// Serialises the card in the `target` version. A card that already has that version is
    /// unchanged.
    pub fn in_version(&self, wanted: Version) -> Vec<u8> {
        if self.version() == Some(wanted) {
            return self.to_bytes();
        }
        let mut tree = self.whole().copy();
        let is_old = self.version().is_none();
        for item in &mut tree.items {
            let IcalItem::Prop(line) = item else { continue };
            if is_old {
                modernise(line);
            }
            match wanted {
                Version::Four => to_four(line),
                Version::Three if self.version() == Some(Version::Four) => to_three(line),
                Version::Three => {}
            }
            line.wire = IcalWire::default();
        }
        if self.whole().first("VERSION").is_none() {
            // VERSION must be the first property.
            tree.items.insert(0, IcalItem::Prop(IcalLine::text("VERSION", "")));
        }
        tree.put("VERSION", if wanted == Version::Four { "4.0" } else { "3.0" });
        complete(&mut tree);
        tree.to_bytes()
    }
}

/// Adds FN and N if they are missing. vCard 3 requires both.
fn complete(tree: &mut IcalCst<'_>) {
    let card = Component(tree);
    let full = card.first("FN").map(|line| line.value().into_owned());
    let full = full.or_else(|| {
        let name = card.first("N")?.value().into_owned();
        let mut parts = name.split(';').map(str::trim);
        let (last, first) = (parts.next()?, parts.next().unwrap_or_default());
        Some(format!("{first} {last}").trim().to_owned())
    });
    let full = full.or_else(|| {
        ["ORG", "EMAIL"].iter().find_map(|name| Some(card.first(name)?.value().into_owned()))
    });
    let full = full.unwrap_or_default();
    let (has_full, has_parts) = (card.first("FN").is_some(), card.first("N").is_some());
    if !has_full {
        tree.put("FN", &full);
    }
    if !has_parts {
        tree.put("N", &format!("{};;;;", full.replace(';', "\\;")));
    }
}

fn set(line: &mut IcalLine<'_>, value: String) {
    line.value = IcalLine::text("", value).value;
}

/// Renames a property, keeping its group prefix.
fn rename(line: &mut IcalLine<'_>, name: &str) {
    let group = line.name.get().rsplit_once('.').map(|(group, _)| format!("{group}."));
    line.name = IcalLeaf(format!("{}{name}", group.unwrap_or_default()).into());
}

/// Returns the TYPE values of a property in upper case.
pub(crate) fn kinds(line: &IcalLine<'_>) -> Vec<String> {
    let kinds = Property(line).parameters("TYPE").unwrap_or_default();
    let kinds = kinds.iter().flat_map(|kind| kind.split(','));
    kinds.map(|kind| kind.trim().to_ascii_uppercase()).filter(|kind| !kind.is_empty()).collect()
}

pub(crate) fn set_kinds(line: &mut IcalLine<'_>, kinds: &[String]) {
    line.params.retain(|node| !node.name.get().eq_ignore_ascii_case("TYPE"));
    for kind in kinds {
        let mut other = IcalLine::text("", "");
        put_parameter(&mut other, "TYPE", kind);
        line.params.append(&mut other.params);
    }
}

/// Converts a vCard 2.1 property to vCard 3.
fn modernise(line: &mut IcalLine<'_>) {
    let mut kinds = kinds(line);
    let mut encoding =
        Property(line).parameter("ENCODING").unwrap_or_default().to_ascii_uppercase();
    // In vCard 2.1, a parameter can be a bare value without a name.
    for bare in line.params.iter().filter(|node| node.values.is_empty()) {
        match bare.name.get().to_ascii_uppercase() {
            name if ["QUOTED-PRINTABLE", "BASE64", "8BIT", "7BIT"].contains(&&*name) => {
                encoding = name
            }
            name => kinds.push(name),
        }
    }
    line.params.retain(|node| !node.values.is_empty());
    set_kinds(line, &kinds);
    let charset = Property(line).parameter("CHARSET").map(|name| name.into_owned());
    ["CHARSET", "ENCODING"].iter().for_each(|name| put_parameter(line, name, ""));
    if encoding == "BASE64" || encoding == "B" {
        put_parameter(line, "ENCODING", "b");
        let value: String = Property(line).value().split_whitespace().collect();
        return set(line, value);
    }
    let mut bytes = line.raw_value().into_owned();
    if encoding == "QUOTED-PRINTABLE" {
        bytes = posthouse_mime::quoted_printable(&bytes);
    }
    let charset = charset.and_then(|name| encoding_rs::Encoding::for_label(name.trim().as_bytes()));
    let text = match std::str::from_utf8(&bytes) {
        Ok(text) if charset.is_none() => text.to_owned(),
        _ => charset.unwrap_or(encoding_rs::WINDOWS_1252).decode(&bytes).0.into_owned(),
    };
    // vCard 2.1 has unescaped commas and literal line breaks.
    let text = text.replace("\r\n", "\n").replace(',', "\\,").replace('\n', "\\n");
    set(line, text.chars().filter(|letter| !letter.is_control()).collect());
}

pub(crate) fn to_four(line: &mut IcalLine<'_>) {
    let is = |line: &IcalLine<'_>, name: &str| Property(line).is(name);
    let mut kinds = kinds(line);
    if let Some((_, kind, usual)) = FILES.iter().find(|(name, ..)| is(line, name)) {
        let is_inside = Property(line).parameter("ENCODING").is_some();
        if is_inside {
            let subtype =
                kinds.first().map_or((*usual).to_owned(), |kind| kind.to_ascii_lowercase());
            let value = format!("data:{kind}/{subtype};base64,{}", Property(line).value().trim());
            set(line, value);
            set_kinds(line, &[]);
            put_parameter(line, "ENCODING", "");
        }
        return;
    }
    if kinds.iter().any(|kind| kind == "PREF") {
        put_parameter(line, "PREF", "1");
    }
    kinds.retain(|kind| kind != "PREF" && kind != "INTERNET");
    set_kinds(line, &kinds);
    put_parameter(line, "CHARSET", "");
    if let Some((_, name)) = GROUPS.iter().find(|(name, _)| is(line, name)) {
        rename(line, name);
    } else if is(line, "BDAY") {
        let date = Property(line).value().trim().replace('-', "");
        let has_no_year = Property(line).parameter("X-APPLE-OMIT-YEAR").is_some();
        let date = date
            .strip_prefix(NO_YEAR)
            .filter(|_| has_no_year)
            .map(|day| format!("--{day}"))
            .unwrap_or(date);
        set(line, date);
        ["VALUE", "X-APPLE-OMIT-YEAR"].iter().for_each(|name| put_parameter(line, name, ""));
    } else if is(line, "GEO") {
        let place = Property(line).value().trim().replace(';', ",");
        set(line, format!("geo:{place}"));
    } else if OF_THREE.iter().any(|name| is(line, name)) {
        let name = format!("X-{}", Property(line).name());
        rename(line, &name);
    } else if let Some(name) = OF_FOUR.iter().find(|name| is(line, &format!("X-{name}"))) {
        rename(line, name);
    }
}

pub(crate) fn to_three(line: &mut IcalLine<'_>) {
    let is = |line: &IcalLine<'_>, name: &str| Property(line).is(name);
    let mut kinds = kinds(line);
    let value = Property(line).value().trim().to_owned();
    if FILES.iter().any(|(name, ..)| is(line, name)) {
        let inside = value.strip_prefix("data:").and_then(|data| data.split_once(";base64,"));
        match inside {
            Some((kind, data)) => {
                let kind = kind.split(['/', ';']).nth(1).unwrap_or_default().to_ascii_uppercase();
                set(line, data.to_owned());
                set_kinds(line, &[kind]);
                put_parameter(line, "VALUE", "");
                put_parameter(line, "ENCODING", "b");
            }
            None => put_parameter(line, "VALUE", "uri"),
        }
        return;
    }
    if Property(line).has("PREF", "1") {
        kinds.push("PREF".into());
    }
    put_parameter(line, "PREF", "");
    set_kinds(line, &kinds);
    if let Some((name, _)) = GROUPS.iter().find(|(_, name)| is(line, name)) {
        // Apple clients recognise no kind other than `group`.
        let is_known = !is(line, "KIND") || value.eq_ignore_ascii_case("group");
        rename(line, if is_known { name } else { "X-KIND" });
    } else if is(line, "TEL") {
        let number = value.strip_prefix("tel:").unwrap_or(&value).to_owned();
        set(line, number);
        put_parameter(line, "VALUE", "");
    } else if is(line, "BDAY") {
        let digits = value.strip_prefix("--").map(|day| format!("{NO_YEAR}{day}"));
        if digits.is_some() {
            put_parameter(line, "X-APPLE-OMIT-YEAR", NO_YEAR);
        }
        let digits = digits.unwrap_or(value);
        let is_day = digits.len() == 8 && digits.bytes().all(|byte| byte.is_ascii_digit());
        if let (true, Some((year, day))) = (is_day, digits.split_at_checked(4)) {
            let (month, day) = day.split_at(2);
            set(line, format!("{year}-{month}-{day}"));
        }
    } else if is(line, "GEO") {
        let place = value.strip_prefix("geo:").unwrap_or(&value).replace(',', ";");
        set(line, place);
    } else if OF_FOUR.iter().any(|name| is(line, name)) {
        let name = format!("X-{}", Property(line).name());
        rename(line, &name);
    } else if let Some(name) = OF_THREE.iter().find(|name| is(line, &format!("X-{name}"))) {
        rename(line, name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(text: &str, wanted: Version) -> String {
        let card = Card::parse(text.as_bytes()).unwrap();
        String::from_utf8(card.in_version(wanted)).unwrap()
    }

    const THREE: &str = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:1\r\nFN:Anna Berg\r\nN:Berg;Anna;;;\r\n\
        item1.EMAIL;TYPE=WORK;TYPE=PREF:anna@example.org\r\nitem1.X-ABLabel:post\r\nTEL;TYPE=CELL:+49 30 1\r\n\
        BDAY;X-APPLE-OMIT-YEAR=1604:1604-05-04\r\nPHOTO;TYPE=JPEG;ENCODING=b:/9j/\r\nGEO:52.5;13.4\r\n\
        X-ADDRESSBOOKSERVER-KIND:group\r\nX-ADDRESSBOOKSERVER-MEMBER:urn:uuid:2\r\nCLASS:PUBLIC\r\nEND:VCARD\r\n";
    const FOUR: &str = "BEGIN:VCARD\r\nVERSION:4.0\r\nUID:1\r\nFN:Anna Berg\r\nN:Berg;Anna;;;\r\n\
        item1.EMAIL;PREF=1;TYPE=WORK:anna@example.org\r\nitem1.X-ABLabel:post\r\nTEL;TYPE=CELL:+49 30 1\r\n\
        BDAY:--0504\r\nPHOTO:data:image/jpeg;base64,/9j/\r\nGEO:geo:52.5,13.4\r\n\
        KIND:group\r\nMEMBER:urn:uuid:2\r\nX-CLASS:PUBLIC\r\nEND:VCARD\r\n";

    #[test]
    fn a_card_goes_to_the_other_version_and_back() {
        assert_eq!(converted(THREE, Version::Four), FOUR);
        assert_eq!(converted(FOUR, Version::Three), THREE);
        assert_eq!(converted(THREE, Version::Three), THREE);
        let four = "BEGIN:VCARD\nVERSION:4.0\nFN:Anna\nGENDER:F\nBDAY:19800504\nTEL;VALUE=uri:tel:+49-30-1\nEND:VCARD\n";
        let three = converted(four, Version::Three);
        for line in ["X-GENDER:F", "BDAY:1980-05-04", "TEL:+49-30-1", "N:Anna;;;;"] {
            assert!(three.contains(&format!("\n{line}\n")), "{three}");
        }
    }

    #[test]
    fn cards_of_outlook_and_old_phones_become_readable() {
        let old = "BEGIN:VCARD\r\nVERSION:2.1\r\nN;LANGUAGE=de;CHARSET=Windows-1252:M\u{fc}ller;Jo\r\n\
                   TEL;WORK;VOICE;PREF:030 1\r\nADR;WORK;ENCODING=QUOTED-PRINTABLE;CHARSET=UTF-8:;;Gr=C3=BCner Weg 1, links=0D=0A=\r\nHof;Ort\r\n\
                   PHOTO;TYPE=JPEG;ENCODING=BASE64:\r\n /9j/\r\n AAAA\r\n\r\nEND:VCARD\r\n";
        let old: Vec<u8> = old.chars().map(|letter| letter as u8).collect();
        let card = Card::parse(&old).unwrap();
        assert_eq!(card.version(), None);
        let text = String::from_utf8(card.in_version(Version::Three)).unwrap();
        for line in [
            "VERSION:3.0",
            "N;LANGUAGE=de:Müller;Jo",
            "FN:Jo Müller",
            "TEL;TYPE=WORK;TYPE=VOICE;TYPE=PREF:030 1",
            "ADR;TYPE=WORK:;;Grüner Weg 1\\, links\\nHof;Ort",
            "PHOTO;TYPE=JPEG;ENCODING=b:/9j/AAAA",
        ] {
            assert!(text.contains(&format!("\n{line}\r\n")), "{line}: {text}");
        }
        assert!(Card::parse(&card.in_version(Version::Four)).is_ok());
    }
}
