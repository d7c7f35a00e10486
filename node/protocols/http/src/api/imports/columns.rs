//! Names of columns, as people write them and as the exports of other mail servers have them.

/// What a column means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Column {
    /// A name to sign on with, by a title that means nothing else.
    Login,
    /// The same in exports of other servers and in other languages. Where tables have `Name` for it they have this for something else.
    ForeignLogin,
    /// A name to sign on with, or how somebody is called where there is another column for that.
    Name,
    Password,
    FullName,
    Description,
    Addresses,
    Groups,
    Person(&'static str),
    Unknown,
}

use Column::{
    Addresses, Description, ForeignLogin, FullName, Groups, Login, Name, Password, Person,
};

/// Titles in lower case, with letters and digits only.
const KNOWN: &[(Column, &[&str])] = &[
    (Name, &["name"]),
    (Login, &["login", "loginname", "username", "uid", "samaccountname"]),
    (
        ForeignLogin,
        &[
            "logonname",
            "userid",
            // Microsoft 365, Exchange
            "userprincipalname",
            "upn",
            "benutzername",
            "benutzerprinzipalname",
            "anmeldename",
            "nomdutilisateur",
            "identifiant",
            "nombredeusuario",
            "usuario",
            "nomeutente",
            "gebruikersnaam",
            "nazwaużytkownika",
            "uživatelskéjméno",
            "имяпользователя",
            "логин",
        ],
    ),
    (
        Password,
        &[
            "password",
            "initialpassword",
            "passwort",
            "kennwort",
            "motdepasse",
            "contraseña",
            "wachtwoord",
            "hasło",
            "heslo",
            "пароль",
        ],
    ),
    (
        FullName,
        &[
            "fullname",
            "displayname",
            "anzeigename",
            "vollständigername",
            "nomcomplet",
            "nomdaffichage",
            "nombrecompleto",
            "nombreparamostrar",
            "nomecompleto",
            "nomevisualizzato",
            "weergavenaam",
            "nazwawyświetlana",
            "zobrazovanéjméno",
            "отображаемоеимя",
        ],
    ),
    (Description, &["description", "beschreibung", "notes", "bemerkung"]),
    (
        Addresses,
        &[
            "mailaddress",
            "mailaddresses",
            "mail",
            "email",
            "emails",
            // Google Workspace, Exchange, Microsoft 365
            "emailaddress",
            "emailaddresses",
            "primaryemail",
            "primarysmtpaddress",
            "proxyaddresses",
            "mailadresse",
            "emailadresse",
            "adressemail",
            "adresseemail",
            "adresseélectronique",
            "courriel",
            "correo",
            "correoelectrónico",
            "direccióndecorreoelectrónico",
            "indirizzoemail",
            "emailadres",
            "adresemail",
            "электроннаяпочта",
            "адресэлектроннойпочты",
        ],
    ),
    (Groups, &["groups", "group", "gruppen", "gruppe", "groupes", "grupos", "gruppi"]),
    (
        Person("given_name"),
        &[
            "givenname",
            "firstname",
            "forename",
            "vorname",
            "prénom",
            "prenom",
            "nombredepila",
            "voornaam",
            "imię",
            "křestníjméno",
            "имя",
        ],
    ),
    (
        Person("surname"),
        &[
            "surname",
            "lastname",
            "familyname",
            "sn",
            "nachname",
            "familienname",
            "nomdefamille",
            "apellido",
            "apellidos",
            "cognome",
            "achternaam",
            "nazwisko",
            "příjmení",
            "фамилия",
        ],
    ),
    (
        Person("title"),
        &[
            "title",
            "jobtitle",
            "employeetitle",
            "position",
            "funktion",
            "stellenbezeichnung",
            "fonction",
            "cargo",
            "functie",
            "должность",
        ],
    ),
    (
        Person("department"),
        &[
            "department",
            "abteilung",
            "service",
            "département",
            "departamento",
            "reparto",
            "afdeling",
            "dział",
            "oddělení",
            "отдел",
        ],
    ),
    (
        Person("company"),
        &[
            "company",
            "organization",
            "organisation",
            "firma",
            "unternehmen",
            "société",
            "entreprise",
            "empresa",
            "azienda",
            "bedrijf",
        ],
    ),
    (
        Person("office"),
        &[
            "office",
            "officelocation",
            "physicaldeliveryofficename",
            "büro",
            "buero",
            "bureau",
            "oficina",
            "ufficio",
            "kantoor",
        ],
    ),
    (
        Person("phone"),
        &[
            "phone",
            "phonenumber",
            "telephone",
            "telephonenumber",
            "officephone",
            "businessphone",
            "workphone",
            "telefon",
            "telefonnummer",
            "rufnummer",
            "téléphone",
            "teléfono",
            "telefono",
            "telefoon",
            "телефон",
        ],
    ),
    (
        Person("mobile"),
        &[
            "mobile",
            "mobilephone",
            "mobilenumber",
            "cellphone",
            "mobil",
            "mobiltelefon",
            "handy",
            "portable",
            "móvil",
            "cellulare",
            "mobiel",
        ],
    ),
    (Person("fax"), &["fax", "faxnumber", "facsimiletelephonenumber", "faxnummer", "télécopie"]),
    (Person("home_phone"), &["homephone", "hometelephone", "telefonprivat", "privattelefon"]),
    (
        Person("postal_address"),
        &["postaladdress", "workaddress", "anschrift", "postanschrift", "adressepostale"],
    ),
];

/// A title as it is compared.
pub(super) fn plain(title: &str) -> String {
    let without = title.split(['[', '(']).next().unwrap_or_default();
    without.chars().filter(|c| c.is_alphanumeric()).collect::<String>().to_lowercase()
}

impl Column {
    /// Case, blanks, signs, and remarks in brackets such as `[Required]` do not matter.
    pub(super) fn named(title: &str) -> Self {
        let plain = plain(title);
        let known = KNOWN.iter().find(|(_, titles)| titles.contains(&plain.as_str()));
        known.map_or(Self::Unknown, |(column, _)| *column)
    }

    /// The field of the API that it fills.
    pub(super) const fn field(self) -> &'static str {
        match self {
            Self::Login | Self::ForeignLogin | Self::Name => "name",
            Self::Password => "password",
            Self::FullName => "display_name",
            Self::Description => "description",
            Self::Addresses => "addresses",
            Self::Groups => "groups",
            Self::Person(field) => field,
            Self::Unknown => "",
        }
    }
}
