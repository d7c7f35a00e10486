//! Recognises column titles, both hand-written ones and those in the exports of other mail servers.

/// The meaning of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Column {
    /// A login name, under an unambiguous title.
    Login,
    /// A login name, under a title from another server's export or in another language. The column
    /// is not used for login names if the table already has them under `Name`.
    AlternateLogin,
    /// A login name, or the person's name if another column holds the login name.
    Name,
    /// Exchange's short name of a mailbox. It is the login name if no other column has one.
    Alias,
    Password,
    FullName,
    Description,
    Addresses,
    Groups,
    Site,
    Person(&'static str),
    Setting(SettingColumn),
    Unknown,
}

/// The meaning of a column whose cells must be interpreted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SettingColumn {
    Enabled,
    Disabled,
    /// A word such as `Active` or `Suspended`.
    Status,
    /// Exchange's type of recipient.
    Kind,
    Quota,
    ItemLimit,
    ForwardTo,
    /// Whether forwarded mail is also delivered to the mailbox.
    KeepCopy,
}

use Column::{
    Addresses, Alias, AlternateLogin, Description, FullName, Groups, Login, Name, Password, Person,
    Setting, Site,
};

/// The recognised titles, in lower case and with only letters and digits.
const KNOWN_TITLES: &[(Column, &[&str])] = &[
    (Name, &["name"]),
    (Alias, &["alias", "mailnickname"]),
    (
        Setting(SettingColumn::Enabled),
        &["enable", "enabled", "accountenabled", "active", "aktiv", "aktiviert", "actif", "activé"],
    ),
    (
        Setting(SettingColumn::Disabled),
        &[
            "disabled",
            "accountdisabled",
            "blockcredential",
            "blocked",
            "suspended",
            "deaktiviert",
            "gesperrt",
        ],
    ),
    (Setting(SettingColumn::Status), &["status", "accountstatus"]),
    (Setting(SettingColumn::Kind), &["recipienttypedetails"]),
    (
        Setting(SettingColumn::Quota),
        &["quota", "mailboxquota", "disksizelimit", "prohibitsendreceivequota", "kontingent"],
    ),
    (Setting(SettingColumn::ItemLimit), &["itemlimit"]),
    (
        Setting(SettingColumn::ForwardTo),
        &["forwardto", "forwarding", "emailforwarding", "forwardingsmtpaddress", "weiterleitung"],
    ),
    (Setting(SettingColumn::KeepCopy), &["keepcopy", "delivertomailboxandforward"]),
    (Login, &["login", "loginname", "username", "uid", "samaccountname"]),
    (
        AlternateLogin,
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
    // A plain `Site` in another server's export need not name a site of this cluster.
    (Site, &["mailboxsite"]),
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

/// Normalises a title for comparison.
pub(super) fn normalise_title(title: &str) -> String {
    let without = title.split(['[', '(', '［', '（']).next().unwrap_or_default();
    without.chars().filter(|c| c.is_alphanumeric()).collect::<String>().to_lowercase()
}

impl Column {
    /// Identifies a column. Case, spaces, punctuation and bracketed remarks such as `[Required]`
    /// are ignored.
    pub(super) fn from_title(title: &str) -> Self {
        let normalised = normalise_title(title);
        let known = KNOWN_TITLES.iter().find(|(_, titles)| titles.contains(&normalised.as_str()));
        known.map_or(Self::Unknown, |(column, _)| *column)
    }

    /// Returns the API field that the column fills.
    pub(super) const fn field(self) -> &'static str {
        match self {
            Self::Login | Self::AlternateLogin | Self::Name => "name",
            Self::Password => "password",
            Self::FullName => "display_name",
            Self::Description => "description",
            Self::Addresses => "addresses",
            Self::Groups => "groups",
            Self::Site => "site",
            Self::Person(field) => field,
            Self::Alias | Self::Setting(_) | Self::Unknown => "",
        }
    }
}
