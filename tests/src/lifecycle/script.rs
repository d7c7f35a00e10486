//! The steps of a script, and their text form: a verb followed by `name=value` pairs.

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The number of a person.
pub type Who = u32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Forest {
    Main,
    Partner,
}

impl Forest {
    pub const ALL: [Self; 2] = [Self::Main, Self::Partner];

    pub fn dns_domain(self) -> &'static str {
        match self {
            Self::Main => "ad.example.test",
            Self::Partner => "ad.partner.test",
        }
    }

    pub fn netbios(self) -> &'static str {
        match self {
            Self::Main => "EXAMPLE",
            Self::Partner => "PARTNER",
        }
    }

    pub(super) fn base_dn(self) -> String {
        format!("DC={}", self.dns_domain().replace('.', ",DC="))
    }

    /// Returns the mail domain of the forest's connection.
    pub(super) fn domain(self) -> Domain {
        match self {
            Self::Main => Domain::Example,
            Self::Partner => Domain::Partner,
        }
    }
}

/// A mail domain, whatever its present name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Domain {
    /// The primary domain.
    Example,
    Partner,
    /// The domain that the account rules give to [`Unit::Branch`].
    Branch,
}

impl Domain {
    pub(super) const ALL: [Self; 3] = [Self::Example, Self::Partner, Self::Branch];
}

/// An organisational unit, which each forest has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    Office,
    Branch,
}

impl Unit {
    pub(super) const ALL: [Self; 2] = [Self::Office, Self::Branch];
}

/// A group with an address, which each forest has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Group {
    Crew,
    /// It contains [`Group::Crew`].
    Company,
}

impl Group {
    pub(super) const ALL: [Self; 2] = [Self::Crew, Self::Company];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Crew => "crew",
            Self::Company => "company",
        }
    }
}

/// The local part of the address that a new entry lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mail {
    Absent,
    /// `given.surname`
    FullName,
    Login,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verb", rename_all = "kebab-case")]
pub enum Step {
    /// Gives the main forest account rules: a domain for its branch, and an address pattern.
    Rules,
    Hire {
        who: Who,
        forest: Forest,
        unit: Unit,
        login: String,
        given: String,
        surname: String,
        mail: Mail,
    },
    /// Creates a local user, who with `mail` also has the address `given.surname`.
    AddLocal {
        who: Who,
        login: String,
        given: String,
        surname: String,
        mail: bool,
    },
    /// Gives a local user an entry in the main forest.
    Adopt {
        who: Who,
        mail: bool,
    },
    MakeLocal {
        who: Who,
    },
    Rename {
        who: Who,
        login: String,
    },
    /// Changes the surname and any listed address. With `proxy`, the entry lists the old one too.
    Marry {
        who: Who,
        surname: String,
        proxy: bool,
    },
    Move {
        who: Who,
        unit: Unit,
    },
    JoinGroup {
        who: Who,
        group: Group,
    },
    LeaveGroup {
        who: Who,
        group: Group,
    },
    Disable {
        who: Who,
    },
    Enable {
        who: Who,
    },
    Delete {
        who: Who,
    },
    /// Deletes all users of a unit.
    CloseUnit {
        forest: Forest,
        unit: Unit,
    },
    /// Gives a deleted user a new entry with the same names.
    Recreate {
        who: Who,
    },
    /// Gives a user an entry in the other forest, with the old SID in `sIDHistory`.
    Migrate {
        who: Who,
        login: String,
    },
    /// Deletes the entries that migrated users and local users have left behind.
    Purge {
        forest: Forest,
    },
    /// Removes the directory connection.
    LeaveDomain {
        forest: Forest,
    },
    JoinDomain {
        forest: Forest,
    },
    RenameDomain {
        domain: Domain,
    },
    /// Tries to create an alias in the primary domain.
    Alias {
        name: String,
        to: Who,
    },
}

impl Step {
    pub fn verb(&self) -> String {
        word(&serde_json::to_value(self).unwrap()["verb"])
    }

    fn line(&self) -> String {
        let value = serde_json::to_value(self).unwrap();
        let fields = value.as_object().into_iter().flatten().filter(|(name, _)| *name != "verb");
        fields.fold(self.verb(), |line, (name, value)| format!("{line} {name}={}", word(value)))
    }

    fn from_line(line: &str) -> Result<Self> {
        let mut words = line.split_whitespace();
        let mut fields = Map::new();
        fields.insert("verb".into(), words.next().unwrap_or_default().into());
        for pair in words {
            let (name, text) = pair.split_once('=').context("a word is not NAME=VALUE")?;
            fields.insert(name.into(), serde_json::from_str(text).unwrap_or_else(|_| text.into()));
        }
        Ok(serde_json::from_value(Value::Object(fields))?)
    }
}

fn word(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

pub fn print(steps: &[Step]) -> String {
    steps.iter().map(|step| step.line() + "\n").collect()
}

/// Parses steps that are separated by line ends or semicolons. `#` begins a comment.
pub fn parse(text: &str) -> Result<Vec<Step>> {
    let lines = text.lines().filter_map(|line| line.split('#').next());
    let lines = lines.flat_map(|line| line.split(';')).filter(|line| !line.trim().is_empty());
    lines.map(|line| Step::from_line(line).with_context(|| line.to_owned())).collect()
}
