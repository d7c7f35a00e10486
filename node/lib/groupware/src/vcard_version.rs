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
    content_line::{Component, EditProperties, Property, replace_value, set_parameter},
    legacy_encoding,
    vcard::Card,
    vcard_date::{OMIT_YEAR, PLACEHOLDER_YEAR, PartialDate},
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
/// The number of leading bytes in which the VERSION of a vCard 2.1 is expected.
const VERSION_SEARCH_BYTES: usize = 1024;
/// The first bytes of image formats in base64, with their media subtypes.
const IMAGE_SIGNATURES: [(&str, &str); 7] = [
    ("/9j/", "jpeg"),
    ("iVBORw0KGg", "png"),
    ("R0lGOD", "gif"),
    ("UklGR", "webp"),
    ("Qk", "bmp"),
    ("SUkqA", "tiff"),
    ("TU0AK", "tiff"),
];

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
        let source = self.version();
        legacy_encoding::join_base64_lines(&mut tree);
        for item in &mut tree.items {
            let IcalItem::Prop(line) = item else { continue };
            if source.is_none() {
                legacy_encoding::upgrade_from_v21(line);
            }
            match target {
                VCardVersion::V4 => convert_to_v4(line),
                VCardVersion::V3 if source == Some(VCardVersion::V4) => convert_to_v3(line),
                VCardVersion::V3 => {}
            }
            line.wire = IcalWire::default();
        }
        // vCard 2.1 ends a base64 value with an empty line, which later versions do not allow.
        tree.end.iter_mut().for_each(|line| line.wire = IcalWire::default());
        if self.root().property("VERSION").is_none() {
            // VERSION must be the first property.
            tree.items.insert(0, IcalItem::Prop(IcalLine::text("VERSION", "")));
        }
        tree.set_property("VERSION", if target == VCardVersion::V4 { "4.0" } else { "3.0" });
        ensure_name_properties(&mut tree);
        tree.to_bytes()
    }
}

/// Converts a vCard 2.1, which CardDAV does not allow (RFC 6352 §5.1), to vCard 3. Returns `None` for
/// any other data, usually without parsing it.
pub fn upgrade_vcard_21(text: &[u8]) -> Option<Vec<u8>> {
    let head = text.get(..VERSION_SEARCH_BYTES).unwrap_or(text);
    head.windows(3).find(|word| *word == b"2.1")?;
    let card = Card::parse(text).ok().filter(|card| card.version().is_none())?;
    Some(card.to_version(VCardVersion::V3))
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

/// Converts an inline binary value to a `data:` URI. The content of an image determines its media
/// type, because applications write TYPE in many forms and often wrongly.
fn convert_to_data_uri(line: &mut IcalLine<'_>, kind: &str, default_subtype: &str) {
    let data: String = Property(line).text().split_whitespace().collect();
    let detected = IMAGE_SIGNATURES.iter().find(|(start, _)| data.starts_with(start));
    let detected = detected.filter(|_| kind == "image").map(|(_, subtype)| *subtype);
    if detected.is_none() && !legacy_encoding::is_base64(line) {
        return;
    }
    let declared = type_parameters(line).first().map(|name| name.to_ascii_lowercase());
    let declared = declared.as_deref().and_then(|name| name.rsplit('/').next());
    let subtype = detected.or(declared).unwrap_or(default_subtype);
    let is_uri = data.starts_with("data:");
    replace_value(line, if is_uri { data } else { format!("data:{kind}/{subtype};base64,{data}") });
    ["TYPE", "ENCODING", "VALUE", "CHARSET"].iter().for_each(|name| set_parameter(line, name, ""));
}

pub(crate) fn convert_to_v4(line: &mut IcalLine<'_>) {
    let is = |line: &IcalLine<'_>, name: &str| Property(line).is(name);
    if legacy_encoding::is_legacy(line) {
        legacy_encoding::decode(line);
    }
    if let Some((_, kind, subtype)) = BINARY_PROPERTIES.iter().find(|(name, ..)| is(line, name)) {
        return convert_to_data_uri(line, kind, subtype);
    }
    if (is(line, "BDAY") || is(line, "X-ANNIVERSARY"))
        && let Some(date) = PartialDate::parse(Property(line))
    {
        replace_value(line, date.to_v4());
        ["VALUE", OMIT_YEAR].iter().for_each(|name| set_parameter(line, name, ""));
    }
    let mut kinds = type_parameters(line);
    if kinds.iter().any(|kind| kind == "PREF") {
        set_parameter(line, "PREF", "1");
    }
    kinds.retain(|kind| kind != "PREF" && kind != "INTERNET");
    set_type_parameters(line, &kinds);
    set_parameter(line, "CHARSET", "");
    if let Some((_, name)) = GROUP_PROPERTIES.iter().find(|(name, _)| is(line, name)) {
        rename(line, name);
    } else if is(line, "GEO") {
        let position = Property(line).value().trim().replace(';', ",");
        replace_value(line, format!("geo:{position}"));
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
        // Some servers escape the comma of a `data:` URI.
        let value = value.replace("\\,", ",").replace("\\;", ";");
        let inline = value.strip_prefix("data:").and_then(|data| data.split_once(";base64,"));
        match inline {
            Some((kind, data)) => {
                let kind = kind.split(['/', ';']).nth(1).unwrap_or_default().to_ascii_uppercase();
                replace_value(line, data.to_owned());
                set_type_parameters(line, &[kind]);
                set_parameter(line, "VALUE", "");
                set_parameter(line, "ENCODING", "b");
            }
            None if legacy_encoding::is_base64(line) => {}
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
        replace_value(line, number);
        set_parameter(line, "VALUE", "");
    } else if is(line, "BDAY") {
        let Some(date) = PartialDate::parse(Property(line)) else { return };
        let Some(value) = date.to_v3() else { return };
        replace_value(line, value);
        if date.year.is_none() {
            ["VALUE", OMIT_YEAR].iter().for_each(|name| set_parameter(line, name, ""));
            set_parameter(line, OMIT_YEAR, &PLACEHOLDER_YEAR.to_string());
        }
    } else if is(line, "GEO") {
        let position = value.strip_prefix("geo:").unwrap_or(&value).replace(',', ";");
        replace_value(line, position);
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
