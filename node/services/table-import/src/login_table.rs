//! Reads a table of local users with their usernames and passwords on a migration's source server.

use posthouse_import::csv::{self, FoundRow, Record};
use zeroize::Zeroizing;

use super::columns::{Column, normalise_title};

/// The titles of the local user's column, in order of preference.
const USER: &[&str] = &[
    "user",
    "localuser",
    "targetuser",
    "benutzer",
    "email",
    "emailaddress",
    "emailadresse",
    "primarysmtpaddress",
    "userprincipalname",
    "mail",
    "address",
    "adresse",
    "name",
];
const SOURCE_LOGIN: &[&str] =
    &["sourceusername", "sourcename", "sourceuser", "sourcelogin", "quellbenutzername"];
const SOURCE_PASSWORD: &[&str] = &["sourcepassword", "quellpasswort"];

// This type holds a secret, so it must not implement `Debug`.
#[derive(Default)]
pub struct LoginRow {
    pub line: usize,
    pub user: String,
    pub login: String,
    pub password: Option<Zeroizing<String>>,
    /// The reason why the row cannot be imported. It quotes no cell.
    pub problem: Option<&'static str>,
    pub warning: Option<&'static str>,
}

pub struct LoginTable {
    pub unknown_columns: Vec<String>,
    pub rows: Vec<LoginRow>,
}

/// The positions of the columns.
struct Layout {
    user: usize,
    login: Option<usize>,
    password: Option<usize>,
    width: usize,
}

impl Layout {
    const WITHOUT_HEADER: Self = Self { user: 0, login: Some(1), password: Some(2), width: 3 };

    fn from_titles(titles: &[String]) -> Option<Self> {
        let names: Vec<_> = titles.iter().map(|title| normalise_title(title)).collect();
        let named =
            |known: &[&str]| known.iter().find_map(|one| names.iter().position(|it| it == one));
        let meaning = |wanted| titles.iter().position(|title| Column::from_title(title) == wanted);
        let username = meaning(Column::Login).or_else(|| meaning(Column::AlternateLogin));
        let user = named(USER).or(username).or_else(|| named(SOURCE_LOGIN))?;
        Some(Self {
            user,
            login: named(SOURCE_LOGIN).or(username.filter(|at| *at != user)),
            password: named(SOURCE_PASSWORD).or_else(|| meaning(Column::Password)),
            width: titles.len(),
        })
    }

    fn uses(&self, at: usize) -> bool {
        [Some(self.user), self.login, self.password].contains(&Some(at))
    }

    fn read(&self, record: &Record) -> LoginRow {
        let cell = |at: Option<usize>| at.and_then(|at| record.fields.get(at)).cloned();
        let has_extra_fields = record.fields.iter().skip(self.width).any(|it| !it.is_empty());
        LoginRow {
            line: record.line,
            user: cell(Some(self.user)).unwrap_or_default(),
            login: cell(self.login).unwrap_or_default(),
            password: cell(self.password).filter(|it| !it.is_empty()).map(Zeroizing::new),
            problem: has_extra_fields.then_some(
                "the line has too many fields: enclose a password that contains the separator in \
                 quotation marks",
            ),
            warning: None,
        }
    }
}

/// Scores a row as the header. A username can be a word such as `mail`, so a single title counts
/// only if it stands alone and is capitalised.
fn score_header(cells: &[String]) -> usize {
    let layout = Layout::from_titles(cells).filter(|_| cells.iter().all(|it| !it.contains('@')));
    let Some(layout) = layout else { return 0 };
    let is_other_title = |cell: &String| {
        cell.starts_with(char::is_uppercase)
            && !cell.eq_ignore_ascii_case(&cells[layout.user])
            && Column::from_title(cell) != Column::Unknown
    };
    let known =
        cells.iter().enumerate().filter(|(at, cell)| layout.uses(*at) || is_other_title(cell));
    let is_alone = cells.iter().filter(|cell| !cell.is_empty()).count() == 1;
    match known.count() {
        1 => usize::from(is_alone && cells[layout.user].starts_with(char::is_uppercase)),
        count => count,
    }
}

/// Reads `user;login;password`, where the password is the rest of the line exactly as it is written.
fn read_plain_line(line: usize, text: &str) -> LoginRow {
    let mut parts = text.splitn(3, [';', '\t']);
    let user = parts.next().unwrap_or_default().trim().to_owned();
    let login = parts.next().unwrap_or_default().trim().to_owned();
    let password = parts.next().filter(|it| !it.is_empty());
    let looks_like_csv = |text: &str| {
        (text.starts_with('"') && text.ends_with('"')) || text.ends_with([';', '\t', ' '])
    };
    let warning = password.is_some_and(looks_like_csv).then_some(
        "the password is the rest of the line, including quotation marks, separators and spaces: \
         add a header line to have it read as CSV",
    );
    let password = password.map(|it| Zeroizing::new(it.to_owned()));
    LoginRow { line, user, login, password, problem: None, warning }
}

impl LoginTable {
    /// Parses a table with an optional header row. An error concerns the whole file.
    pub fn parse(text: &str) -> Result<Self, String> {
        let source = csv::Table::new(text);
        let header = source.find_row(score_header);
        match header.and_then(|row| Some((Layout::from_titles(&row.record.fields)?, row))) {
            Some((layout, header)) => Self::with_header(&source, &layout, &header),
            None => Ok(Self { unknown_columns: Vec::new(), rows: rows_without_header(&source)? }),
        }
    }

    fn with_header(
        source: &csv::Table<'_>,
        layout: &Layout,
        header: &FoundRow,
    ) -> Result<Self, String> {
        let is_data = |record: &&Record| {
            record.fields.iter().any(|cell| cell.contains('@') && !cell.contains(' '))
        };
        let records = source.records(Some(header))?;
        let problem = Some("the line is above the header line");
        let misplaced = records.iter().take(header.index).filter(is_data);
        let misplaced =
            misplaced.map(|it| LoginRow { line: it.line, problem, ..LoginRow::default() });
        let below = source.rows_below(header)?;
        let titles = header.record.fields.iter().enumerate();
        let unknown = titles.filter(|(at, title)| !layout.uses(*at) && !title.is_empty());
        Ok(Self {
            unknown_columns: unknown.map(|(_, title)| title.clone()).collect(),
            rows: misplaced.chain(below.iter().map(|record| layout.read(record))).collect(),
        })
    }
}

fn rows_without_header(source: &csv::Table<'_>) -> Result<Vec<LoginRow>, String> {
    let lines = source.lines()?;
    // No username contains a separator or a quotation mark, so the first of them shows the dialect.
    let is_mark = |c: &char| *c == '"' || csv::SEPARATORS.contains(c);
    let first_mark = lines.iter().find_map(|(_, text)| text.chars().find(is_mark));
    if matches!(first_mark, None | Some(';' | '\t')) {
        return Ok(lines.into_iter().map(|(line, text)| read_plain_line(line, text)).collect());
    }
    let is_split = |cells: &[String]| {
        cells.len() > 1 && cells.first().is_some_and(|first| !first.contains(csv::SEPARATORS))
    };
    let sample = source.find_row(|cells| usize::from(is_split(cells)));
    let records = source.records(sample.as_ref())?;
    Ok(records.iter().map(|record| Layout::WITHOUT_HEADER.read(record)).collect())
}

#[cfg(test)]
mod tests {
    use rand::{
        SeedableRng as _,
        rngs::StdRng,
        seq::{IndexedRandom as _, SliceRandom as _},
    };

    use super::*;

    fn read(text: &str) -> String {
        let show = |row: LoginRow| match row.problem {
            Some(_) => format!("bad line {}", row.line),
            None => {
                let password = row.password.as_deref().map_or("-", String::as_str);
                let mark = if row.warning.is_some() { "?" } else { "" };
                format!("{}/{}/{password}{mark}", row.user, row.login)
            }
        };
        let rows = LoginTable::parse(text).unwrap().rows;
        rows.into_iter().map(show).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn lines_without_a_header_keep_their_passwords() {
        for (text, expected) in [
            ("\u{feff}anna;a;p;\"w,|\rben\r\r;;\r", "anna/a/p;\"w,| ben//-"),
            ("anna\ta\t pw\r\nmail;mail;pw\n", "anna/a/ pw mail/mail/pw"),
            ("anna;a;\"p;w\"", "anna/a/\"p;w\"?"),
            ("anna;a;pw\noffice;mail;pw", "anna/a/pw office/mail/pw"),
            ("anna\nmail\nben", "anna//- mail//- ben//-"),
            ("anna,a,p;w\nben,b,\"p,w\"\ncarl,c,p,w", "anna/a/p;w ben/b/p,w bad line 3"),
            ("\"anna\";\"a\";\"p\"\"w\"", "anna/a/p\"w"),
        ] {
            assert_eq!(read(text), expected, "{text}");
        }
    }

    #[test]
    fn titles_select_the_columns() {
        for (text, expected) in [
            ("user;source username;source password\nanna;a;pw", "anna/a/pw"),
            ("Username,Password\nanna,pw", "anna//pw"),
            ("Name;Benutzername;E-Mail;Kennwort\nAnna Berg;a;anna@x.test;pw", "anna@x.test/a/pw"),
            ("Email\nanna@x.test", "anna@x.test//-"),
            ("ben@x.test;pw\nUser;Password\nanna;p;w", "bad line 1 bad line 3"),
        ] {
            assert_eq!(read(text), expected, "{text}");
        }
    }

    #[test]
    fn every_dialect_with_a_header_is_read_alike() {
        let mut random = StdRng::seed_from_u64(6);
        for _ in 0..500 {
            let mut columns =
                [("User", "anna"), ("Login", "a"), ("Password", "\"p;,|\"\"w\""), ("Desk", "7")];
            columns.shuffle(&mut random);
            let separator = csv::SEPARATORS.choose(&mut random).unwrap().to_string();
            let title = ["", "Users of 2026", "#TYPE User"].choose(&mut random).unwrap();
            let end = ["\n", "\r", "\r\n", "\n\n"].choose(&mut random).unwrap();
            let titles = columns.map(|(title, _)| title).join(&separator);
            let values = columns.map(|(_, value)| value).join(&separator);
            let text = [*title, &titles, &separator, &values].join(*end);
            assert_eq!(read(&text), "anna/a/p;,|\"w", "{text}");
        }
    }
}
