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
    content_line::{Component, EditProperties, Property, set_parameter},
    vcard::Card,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VCardVersion {
    /// vCard 3.0, which every client supports.
    V3,
    /// vCard 4.0.
    V4,
}

const V3_ONLY_PROPERTIES: [&str; 7] =
    ["LABEL", "AGENT", "MAILER", "CLASS", "NAME", "PROFILE", "SORT-STRING"];
const V4_ONLY_PROPERTIES: [&str; 7] =
    ["GENDER", "LANG", "ANNIVERSARY", "XML", "CLIENTPIDMAP", "RELATED", "KIND"];
/// Apple's group properties for vCard 3, with their vCard 4 equivalents.
const GROUP_PROPERTIES: [(&str, &str); 2] =
    [("X-ADDRESSBOOKSERVER-KIND", "KIND"), ("X-ADDRESSBOOKSERVER-MEMBER", "MEMBER")];
/// The properties with binary content, with their default media type and subtype.
const BINARY_PROPERTIES: [(&str, &str, &str); 4] = [
    ("PHOTO", "image", "jpeg"),
    ("LOGO", "image", "png"),
    ("SOUND", "audio", "basic"),
    ("KEY", "application", "pgp-keys"),
];
/// The year that Apple clients write for a birthday without a year.
const PLACEHOLDER_YEAR: &str = "1604";

impl Card<'_> {
    /// Returns the card's version, or `None` for vCard 2.1, which Outlook and old phones write.
    pub fn version(&self) -> Option<VCardVersion> {
        match self.root().text("VERSION").as_deref().map(str::trim) {
            Some("4.0") => Some(VCardVersion::V4),
            Some("2.1") => None,
            _ => Some(VCardVersion::V3),
        }
    }

    /// Serialises the card in the `target` version. A card that already has that version is
    /// unchanged.
    pub fn to_version(&self, target: VCardVersion) -> Vec<u8> {
        if self.version() == Some(target) {
            return self.to_bytes();
        }
        let mut tree = self.root().to_editable();
        let is_v21 = self.version().is_none();
        for item in &mut tree.items {
            let IcalItem::Prop(line) = item else { continue };
            if is_v21 {
                upgrade_from_v21(line);
            }
            match target {
                VCardVersion::V4 => convert_to_v4(line),
                VCardVersion::V3 if self.version() == Some(VCardVersion::V4) => convert_to_v3(line),
                VCardVersion::V3 => {}
            }
            line.wire = IcalWire::default();
        }
        if self.root().property("VERSION").is_none() {
            // VERSION must be the first property.
            tree.items.insert(0, IcalItem::Prop(IcalLine::text("VERSION", "")));
        }
        tree.set_property("VERSION", if target == VCardVersion::V4 { "4.0" } else { "3.0" });
        ensure_name_properties(&mut tree);
        tree.to_bytes()
    }
}

/// Adds FN and N if they are missing. vCard 3 requires both.
fn ensure_name_properties(tree: &mut IcalCst<'_>) {
    let card = Component(tree);
    let full = card.property("FN").map(|line| line.value().into_owned());
    let full = full.or_else(|| {
        let name = card.property("N")?.value().into_owned();
        let mut parts = name.split(';').map(str::trim);
        let (last, first) = (parts.next()?, parts.next().unwrap_or_default());
        Some(format!("{first} {last}").trim().to_owned())
    });
    let full = full.or_else(|| {
        ["ORG", "EMAIL"].iter().find_map(|name| Some(card.property(name)?.value().into_owned()))
    });
    let full = full.unwrap_or_default();
    let (has_full, has_parts) = (card.property("FN").is_some(), card.property("N").is_some());
    if !has_full {
        tree.set_property("FN", &full);
    }
    if !has_parts {
        tree.set_property("N", &format!("{};;;;", full.replace(';', "\\;")));
    }
}

fn set_value(line: &mut IcalLine<'_>, value: String) {
    line.value = IcalLine::text("", value).value;
}

/// Renames a property, keeping its group prefix.
fn rename(line: &mut IcalLine<'_>, name: &str) {
    let group = line.name.get().rsplit_once('.').map(|(group, _)| format!("{group}."));
    line.name = IcalLeaf(format!("{}{name}", group.unwrap_or_default()).into());
}

/// Returns the TYPE values of a property in upper case.
pub(crate) fn type_parameters(line: &IcalLine<'_>) -> Vec<String> {
    let kinds = Property(line).parameters("TYPE").unwrap_or_default();
    let kinds = kinds.iter().flat_map(|kind| kind.split(','));
    kinds.map(|kind| kind.trim().to_ascii_uppercase()).filter(|kind| !kind.is_empty()).collect()
}

pub(crate) fn set_type_parameters(line: &mut IcalLine<'_>, kinds: &[String]) {
    line.params.retain(|node| !node.name.get().eq_ignore_ascii_case("TYPE"));
    for kind in kinds {
        let mut other = IcalLine::text("", "");
        set_parameter(&mut other, "TYPE", kind);
        line.params.append(&mut other.params);
    }
}

/// Converts a vCard 2.1 property to vCard 3.
fn upgrade_from_v21(line: &mut IcalLine<'_>) {
    let mut kinds = type_parameters(line);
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
    set_type_parameters(line, &kinds);
    let charset = Property(line).parameter("CHARSET").map(|name| name.into_owned());
    ["CHARSET", "ENCODING"].iter().for_each(|name| set_parameter(line, name, ""));
    if encoding == "BASE64" || encoding == "B" {
        set_parameter(line, "ENCODING", "b");
        let value: String = Property(line).value().split_whitespace().collect();
        return set_value(line, value);
    }
    let mut bytes = line.raw_value().into_owned();
    if encoding == "QUOTED-PRINTABLE" {
        bytes = posthouse_mime::decode_quoted_printable(&bytes);
    }
    let charset = charset.and_then(|name| encoding_rs::Encoding::for_label(name.trim().as_bytes()));
    let text = match std::str::from_utf8(&bytes) {
        Ok(text) if charset.is_none() => text.to_owned(),
        _ => charset.unwrap_or(encoding_rs::WINDOWS_1252).decode(&bytes).0.into_owned(),
    };
    // vCard 2.1 has unescaped commas and literal line breaks.
    let text = text.replace("\r\n", "\n").replace(',', "\\,").replace('\n', "\\n");
    set_value(line, text.chars().filter(|ch| !ch.is_control()).collect());
}

pub(crate) fn convert_to_v4(line: &mut IcalLine<'_>) {
    let is = |line: &IcalLine<'_>, name: &str| Property(line).is(name);
    let mut kinds = type_parameters(line);
    if let Some((_, kind, default_subtype)) =
        BINARY_PROPERTIES.iter().find(|(name, ..)| is(line, name))
    {
        let is_inline = Property(line).parameter("ENCODING").is_some();
        if is_inline {
            let subtype = kinds
                .first()
                .map_or((*default_subtype).to_owned(), |kind| kind.to_ascii_lowercase());
            let value = format!("data:{kind}/{subtype};base64,{}", Property(line).value().trim());
            set_value(line, value);
            set_type_parameters(line, &[]);
            set_parameter(line, "ENCODING", "");
        }
        return;
    }
    if kinds.iter().any(|kind| kind == "PREF") {
        set_parameter(line, "PREF", "1");
    }
    kinds.retain(|kind| kind != "PREF" && kind != "INTERNET");
    set_type_parameters(line, &kinds);
    set_parameter(line, "CHARSET", "");
    if let Some((_, name)) = GROUP_PROPERTIES.iter().find(|(name, _)| is(line, name)) {
        rename(line, name);
    } else if is(line, "BDAY") {
        let date = Property(line).value().trim().replace('-', "");
        let has_no_year = Property(line).parameter("X-APPLE-OMIT-YEAR").is_some();
        let date = date
            .strip_prefix(PLACEHOLDER_YEAR)
            .filter(|_| has_no_year)
            .map(|day| format!("--{day}"))
            .unwrap_or(date);
        set_value(line, date);
        ["VALUE", "X-APPLE-OMIT-YEAR"].iter().for_each(|name| set_parameter(line, name, ""));
    } else if is(line, "GEO") {
        let position = Property(line).value().trim().replace(';', ",");
        set_value(line, format!("geo:{position}"));
    } else if V3_ONLY_PROPERTIES.iter().any(|name| is(line, name)) {
        let name = format!("X-{}", Property(line).name());
        rename(line, &name);
    } else if let Some(name) = V4_ONLY_PROPERTIES.iter().find(|name| is(line, &format!("X-{name}")))
    {
        rename(line, name);
    }
}

pub(crate) fn convert_to_v3(line: &mut IcalLine<'_>) {
    let is = |line: &IcalLine<'_>, name: &str| Property(line).is(name);
    let mut kinds = type_parameters(line);
    let value = Property(line).value().trim().to_owned();
    if BINARY_PROPERTIES.iter().any(|(name, ..)| is(line, name)) {
        let inline = value.strip_prefix("data:").and_then(|data| data.split_once(";base64,"));
        match inline {
            Some((kind, data)) => {
                let kind = kind.split(['/', ';']).nth(1).unwrap_or_default().to_ascii_uppercase();
                set_value(line, data.to_owned());
                set_type_parameters(line, &[kind]);
                set_parameter(line, "VALUE", "");
                set_parameter(line, "ENCODING", "b");
            }
            None => set_parameter(line, "VALUE", "uri"),
        }
        return;
    }
    if Property(line).has_parameter("PREF", "1") {
        kinds.push("PREF".into());
    }
    set_parameter(line, "PREF", "");
    set_type_parameters(line, &kinds);
    if let Some((name, _)) = GROUP_PROPERTIES.iter().find(|(_, name)| is(line, name)) {
        // Apple clients recognise no kind other than `group`.
        let is_known = !is(line, "KIND") || value.eq_ignore_ascii_case("group");
        rename(line, if is_known { name } else { "X-KIND" });
    } else if is(line, "TEL") {
        let number = value.strip_prefix("tel:").unwrap_or(&value).to_owned();
        set_value(line, number);
        set_parameter(line, "VALUE", "");
    } else if is(line, "BDAY") {
        let digits = value.strip_prefix("--").map(|day| format!("{PLACEHOLDER_YEAR}{day}"));
        if digits.is_some() {
            set_parameter(line, "X-APPLE-OMIT-YEAR", PLACEHOLDER_YEAR);
        }
        let digits = digits.unwrap_or(value);
        let is_day = digits.len() == 8 && digits.bytes().all(|byte| byte.is_ascii_digit());
        if let (true, Some((year, day))) = (is_day, digits.split_at_checked(4)) {
            let (month, day) = day.split_at(2);
            set_value(line, format!("{year}-{month}-{day}"));
        }
    } else if is(line, "GEO") {
        let position = value.strip_prefix("geo:").unwrap_or(&value).replace(',', ";");
        set_value(line, position);
    } else if V4_ONLY_PROPERTIES.iter().any(|name| is(line, name)) {
        let name = format!("X-{}", Property(line).name());
        rename(line, &name);
    } else if let Some(name) = V3_ONLY_PROPERTIES.iter().find(|name| is(line, &format!("X-{name}")))
    {
        rename(line, name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(text: &str, target: VCardVersion) -> String {
        let card = Card::parse(text.as_bytes()).unwrap();
        String::from_utf8(card.to_version(target)).unwrap()
    }

    const V3_CARD: &str = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:1\r\nFN:Anna Berg\r\nN:Berg;Anna;;;\r\n\
        item1.EMAIL;TYPE=WORK;TYPE=PREF:anna@example.org\r\nitem1.X-ABLabel:post\r\nTEL;TYPE=CELL:+49 30 1\r\n\
        BDAY;X-APPLE-OMIT-YEAR=1604:1604-05-04\r\nPHOTO;TYPE=JPEG;ENCODING=b:/9j/\r\nGEO:52.5;13.4\r\n\
        X-ADDRESSBOOKSERVER-KIND:group\r\nX-ADDRESSBOOKSERVER-MEMBER:urn:uuid:2\r\nCLASS:PUBLIC\r\nEND:VCARD\r\n";
    const V4_CARD: &str = "BEGIN:VCARD\r\nVERSION:4.0\r\nUID:1\r\nFN:Anna Berg\r\nN:Berg;Anna;;;\r\n\
        item1.EMAIL;PREF=1;TYPE=WORK:anna@example.org\r\nitem1.X-ABLabel:post\r\nTEL;TYPE=CELL:+49 30 1\r\n\
        BDAY:--0504\r\nPHOTO:data:image/jpeg;base64,/9j/\r\nGEO:geo:52.5,13.4\r\n\
        KIND:group\r\nMEMBER:urn:uuid:2\r\nX-CLASS:PUBLIC\r\nEND:VCARD\r\n";

    #[test]
    fn conversion_round_trips_between_v3_and_v4() {
        assert_eq!(converted(V3_CARD, VCardVersion::V4), V4_CARD);
        assert_eq!(converted(V4_CARD, VCardVersion::V3), V3_CARD);
        assert_eq!(converted(V3_CARD, VCardVersion::V3), V3_CARD);
        let four = "BEGIN:VCARD\nVERSION:4.0\nFN:Anna\nGENDER:F\nBDAY:19800504\nTEL;VALUE=uri:tel:+49-30-1\nEND:VCARD\n";
        let three = converted(four, VCardVersion::V3);
        for line in ["X-GENDER:F", "BDAY:1980-05-04", "TEL:+49-30-1", "N:Anna;;;;"] {
            assert!(three.contains(&format!("\n{line}\n")), "{three}");
        }
    }

    #[test]
    fn vcard_21_is_converted() {
        let old = "BEGIN:VCARD\r\nVERSION:2.1\r\nN;LANGUAGE=de;CHARSET=Windows-1252:M\u{fc}ller;Jo\r\n\
                   TEL;WORK;VOICE;PREF:030 1\r\nADR;WORK;ENCODING=QUOTED-PRINTABLE;CHARSET=UTF-8:;;Gr=C3=BCner Weg 1, links=0D=0A=\r\nHof;Ort\r\n\
                   PHOTO;TYPE=JPEG;ENCODING=BASE64:\r\n /9j/\r\n AAAA\r\n\r\nEND:VCARD\r\n";
        let old: Vec<u8> = old.chars().map(|ch| ch as u8).collect();
        let card = Card::parse(&old).unwrap();
        assert_eq!(card.version(), None);
        let text = String::from_utf8(card.to_version(VCardVersion::V3)).unwrap();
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
        assert!(Card::parse(&card.to_version(VCardVersion::V4)).is_ok());
    }
}
