//! Maps the column titles of Outlook, Google Contacts and Thunderbird to vCard properties.

/// The destination of a column's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Column {
    /// The name of the vCard property.
    pub(super) property: &'static str,
    /// The TYPE values, separated by commas.
    pub(super) types: &'static str,
    /// Columns with the same property and instance form one content line.
    pub(super) instance: usize,
    /// The position in the structured value, or one of the constants below.
    pub(super) part: usize,
}

/// The part that holds Google's label for a value, such as `Work Fax`.
pub(super) const LABEL: usize = 7;
/// The part that repeats the value in a form for display.
pub(super) const FORMATTED: usize = 8;
pub(super) const PARTS: usize = 9;
/// The part of an address that may be spread over several columns.
pub(super) const STREET: usize = 2;

/// The property, the types and the normalised titles of each content line. `|` separates the parts,
/// and a space separates alternative titles.
#[rustfmt::skip]
const LINES: &[(&str, &str, &str)] = &[
    ("FN", "", "name displayname fullname anzeigename"),
    ("N", "", "lastname familyname surname nachname|firstname givenname vorname|\
        middlename additionalname weiterevornamen|title nameprefix anrede|suffix namesuffix"),
    ("NICKNAME", "", "nickname spitzname"),
    ("ORG", "", "company organization organisation organizationname firma|\
        department organizationdepartment abteilung"),
    ("TITLE", "", "jobtitle organizationtitle position arbeitstitel"),
    ("ROLE", "", "profession occupation beruf"),
    ("EMAIL", "", "emailaddress email primaryemail emailadresse primareemailadresse|||||||\
        emailtype emailtyp|emaildisplayname emailangezeigtername"),
    ("EMAIL", "", "email2address secondaryemail email2adresse sekundareemailadresse|||||||\
        email2typ|email2displayname email2angezeigtername"),
    ("EMAIL", "", "email3address email3adresse|||||||\
        email3typ|email3displayname email3angezeigtername"),
    ("TEL", "PREF", "primaryphone haupttelefon"),
    ("TEL", "CELL", "mobilephone mobilenumber mobile mobiltelefon mobiltelnr mobil"),
    ("TEL", "CELL", "mobilephone2 mobiltelefon2"),
    ("TEL", "WORK", "businessphone workphone telefongeschaftlich teldienstlich"),
    ("TEL", "WORK", "businessphone2 telefongeschaftlich2"),
    ("TEL", "WORK", "companymainphone telefonfirma"),
    ("TEL", "HOME", "homephone telefonprivat telprivat"),
    ("TEL", "HOME", "homephone2 telefonprivat2"),
    ("TEL", "", "phone phonenumber telefon"),
    ("TEL", "", "otherphone weiterestelefon"),
    ("TEL", "CAR", "carphone autotelefon"),
    ("TEL", "ISDN", "isdn"),
    ("TEL", "PAGER", "pager pagernumber pagernummer"),
    ("TEL", "WORK,FAX", "businessfax faxgeschaftlich"),
    ("TEL", "HOME,FAX", "homefax faxprivat"),
    ("TEL", "FAX", "otherfax fax faxnumber weiteresfax faxnummer"),
    ("ADR", "WORK", "businessaddresspobox businesspobox postfachgeschaftlich|\
        workaddress2 dienstlichadresse2|\
        businessstreet businessstreet2 businessstreet3 workaddress strassegeschaftlich \
        strassegeschaftlich2 strassegeschaftlich3 dienstlichadresse|\
        businesscity workcity ortgeschaftlich dienstlichort|\
        businessstate workstate workcounty regiongeschaftlich dienstlichbundesland|\
        businesspostalcode workzipcode workpostcode postleitzahlgeschaftlich dienstlichplz|\
        businesscountryregion businesscountry workcountry landregiongeschaftlich \
        landgeschaftlich dienstlichland||businessaddress"),
    ("ADR", "HOME", "homeaddresspobox homepobox postfachprivat|homeaddress2 privatadresse2|\
        homestreet homestreet2 homestreet3 strasseprivat strasseprivat2 strasseprivat3 \
        privatadresse|\
        homecity ortprivat privatort|\
        homestate homecounty bundeslandkantonprivat regionprivat privatbundesland|\
        homepostalcode homezipcode homepostcode postleitzahlprivat privatplz|\
        homecountryregion homecountry landregionprivat landprivat privatland||homeaddress"),
    ("ADR", "", "otheraddresspobox otherpobox weiterespostfach||\
        otherstreet otherstreet2 otherstreet3 weiterestrasse weiterestrasse2 weiterestrasse3|\
        othercity weitererort|otherstate weiteresrbundeslandkanton weitereregion|\
        otherpostalcode weiterepostleitzahl|\
        othercountryregion othercountry weitereselandregion weiteresrlandregion weiteresland||\
        otheraddress"),
    ("URL", "", "webpage webpage1 website webseite webseite1"),
    ("URL", "", "webpage2 personalwebpage webseite2"),
    // Thunderbird has separate columns for the day, the month and the year.
    ("BDAY", "", "birthday geburtstag|birthmonth geburtsmonat|birthyear geburtsjahr"),
    ("X-ANNIVERSARY", "", "anniversary jahrestag"),
    ("CATEGORIES", "", "categories labels groupmembership kategorien"),
    ("NOTE", "", "notes notizen"),
    ("CLASS", "", "private privat|sensitivity vertraulichkeit"),
];

/// Google's numbered columns, such as `Phone 2 - Value`: the text before the number, the property,
/// and the text after the number in the notation of [`LINES`].
const NUMBERED_LINES: [(&str, &str, &str); 6] = [
    ("email", "EMAIL", "value|||||||type label"),
    ("phone", "TEL", "value|||||||type label"),
    ("website", "URL", "value|||||||type label"),
    ("organization", "ORG", "name|department||||||type label"),
    ("organization", "TITLE", "title"),
    (
        "address",
        "ADR",
        "pobox|extendedaddress|street|city|region|postalcode|country|type label|formatted",
    ),
];

/// Reduces a title to lower-case ASCII letters and digits.
fn normalise(title: &str) -> String {
    let title = title.to_lowercase().replace('ä', "a").replace('ß', "ss");
    title.chars().filter(char::is_ascii_alphanumeric).collect()
}

fn find_part(titles: &str, title: &str) -> Option<usize> {
    titles.split('|').position(|part| part.split_whitespace().any(|known| known == title))
}

impl Column {
    pub(super) fn from_title(title: &str) -> Option<Self> {
        let title = normalise(title);
        let fixed = LINES.iter().enumerate().find_map(|(instance, &(property, types, titles))| {
            Some(Self { property, types, instance, part: find_part(titles, &title)? })
        });
        fixed.or_else(|| {
            NUMBERED_LINES.iter().find_map(|&(prefix, property, titles)| {
                let rest = title.strip_prefix(prefix)?;
                let (number, rest) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
                let instance = LINES.len() + usize::from(number.parse::<u8>().ok()?);
                Some(Self { property, types: "", instance, part: find_part(titles, rest)? })
            })
        })
    }

    /// Returns whether a cell can hold several values, which Google separates with `:::`.
    pub(super) fn is_numbered(self) -> bool {
        self.instance >= LINES.len()
    }
}
