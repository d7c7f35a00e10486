//! The entries of the fake domain, and the operations that change them.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context, Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use crate::lab::AdminOp;

/// An objectGUID. Its bytes are ASCII, because the LDAP library accepts only text in a filter.
pub(super) type Guid = [u8; 16];

const ENABLED: &str = "512";
const DISABLED: &str = "514";
const ERROR_LOGON_FAILURE: u32 = 0x52e;
const ERROR_ACCOUNT_DISABLED: u32 = 0x533;
/// The attributes that refer to entries. Their values follow renames and deletions, which do not
/// change the update sequence number (USN) of the entry that has them.
const LINKS: [&str; 2] = ["member", "manager"];

#[derive(Clone, Debug, Default)]
pub(super) struct Entry {
    pub(super) guid: Guid,
    pub(super) dn: String,
    /// The values by attribute name in lower case.
    attributes: BTreeMap<String, Vec<Vec<u8>>>,
    pub(super) links: BTreeMap<String, Vec<Guid>>,
    password: Option<String>,
}

impl Entry {
    pub(super) fn new(dn: String, attributes: &[(&str, &str)]) -> Self {
        let mut entry = Self { dn, ..Self::default() };
        for (name, value) in attributes {
            let values = entry.attributes.entry(name.to_lowercase()).or_default();
            values.push(value.as_bytes().to_vec());
        }
        entry
    }

    pub(super) fn values(&self, name: &str) -> &[Vec<u8>] {
        self.attributes.get(name).map(Vec::as_slice).unwrap_or_default()
    }

    fn set(&mut self, name: &str, value: impl Into<Vec<u8>>) {
        self.attributes.insert(name.to_lowercase(), vec![value.into()]);
    }

    fn name(&self) -> String {
        String::from_utf8_lossy(&self.values("samaccountname").concat()).into_owned()
    }
}

pub(super) struct Database {
    pub(super) dns_domain: String,
    pub(super) netbios: String,
    pub(super) base_dn: String,
    /// The highest committed USN.
    pub(super) usn: u64,
    /// The users and groups by their `uSNChanged`.
    pub(super) entries: BTreeMap<u64, Entry>,
    usns: HashMap<Guid, u64>,
    /// The entries by sAMAccountName in lower case, which is also their common name.
    names: HashMap<String, Guid>,
}

impl Database {
    pub(super) fn new(dns_domain: &str, netbios: &str) -> Self {
        Self {
            dns_domain: dns_domain.into(),
            netbios: netbios.into(),
            base_dn: format!("DC={}", dns_domain.replace('.', ",DC=")),
            usn: 1_000,
            entries: BTreeMap::new(),
            usns: HashMap::new(),
            names: HashMap::new(),
        }
    }

    pub(super) fn get(&self, guid: &Guid) -> Option<&Entry> {
        self.entries.get(self.usns.get(guid)?)
    }

    /// Finds an entry by its sAMAccountName or DN.
    pub(super) fn named(&self, name: &str) -> Result<&Entry> {
        let folded = name.to_lowercase();
        let common_name = folded.strip_prefix("cn=").and_then(|rest| rest.split(',').next());
        let guid = self.names.get(common_name.unwrap_or(folded.as_str()));
        let found = guid.and_then(|guid| self.get(guid));
        let found = found.filter(|one| common_name.is_none() || one.dn.to_lowercase() == folded);
        found.with_context(|| format!("no account is named {name}"))
    }

    /// Checks a simple bind, and returns the Windows error code if it fails.
    pub(super) fn bind(&self, name: &str, password: &str) -> Result<(), u32> {
        let name = name.to_lowercase();
        let prefix = format!("{}\\", self.netbios.to_lowercase());
        let suffix = format!("@{}", self.dns_domain);
        let short = name.strip_prefix(&prefix).or(name.strip_suffix(&suffix));
        match self.named(short.unwrap_or(name.as_str())) {
            Ok(entry) if entry.password.as_deref() == Some(password) => {
                let is_disabled =
                    entry.values("useraccountcontrol").concat() == DISABLED.as_bytes();
                if is_disabled { Err(ERROR_ACCOUNT_DISABLED) } else { Ok(()) }
            }
            _ => Err(ERROR_LOGON_FAILURE),
        }
    }

    pub(super) fn apply(&mut self, operation: &AdminOp) -> Result<()> {
        match operation {
            AdminOp::AddUser { name, password, attributes } => {
                let user = Entry { password: password.clone(), ..self.new_user(name) };
                self.add(user, name, attributes)
            }
            AdminOp::AddGroup { name, members, attributes } => {
                let fixed = [("objectClass", "group"), ("objectCategory", "group")];
                let mut group = Entry::new(format!("CN={name},OU=Groups,{}", self.base_dn), &fixed);
                group.links.insert("member".into(), self.guids(members)?);
                self.add(group, name, attributes)
            }
            AdminOp::AddMembers { group, members } => {
                let (mut group, members) = (self.named(group)?.clone(), self.guids(members)?);
                group.links.entry("member".into()).or_default().extend(members);
                self.store(group)
            }
            AdminOp::RemoveMembers { group, members } => {
                let (mut group, gone) = (self.named(group)?.clone(), self.guids(members)?);
                group.links.entry("member".into()).or_default().retain(|one| !gone.contains(one));
                self.store(group)
            }
            AdminOp::Modify { name, attributes } => self.modify(name, attributes),
            AdminOp::Disable { name } => {
                self.modify(name, &json!({"userAccountControl": DISABLED}))
            }
            AdminOp::Enable { name } => self.modify(name, &json!({"userAccountControl": ENABLED})),
            AdminOp::Rename { name, new_name } => self.rename(name, new_name),
            AdminOp::Move { name, ou } => {
                let entry = self.named(name)?.clone();
                let dn = format!("CN={},{ou},{}", entry.name(), self.base_dn);
                self.store(Entry { dn, ..entry })
            }
            AdminOp::Delete { name } => {
                let guid = self.named(name)?.guid;
                self.remove(&guid);
                Ok(())
            }
            // A unit exists only in the DNs of its entries.
            AdminOp::AddOu { .. } => Ok(()),
            AdminOp::AddContact { .. } | AdminOp::AddMany { .. } | AdminOp::SetPassword { .. } => {
                bail!("only Samba supports {operation:?}")
            }
        }
    }

    fn new_user(&self, name: &str) -> Entry {
        let principal = format!("{name}@{}", self.dns_domain);
        let attributes = [
            ("objectClass", "person"),
            ("objectClass", "user"),
            ("objectCategory", "person"),
            ("sAMAccountType", "805306368"),
            ("primaryGroupID", "513"),
            ("userAccountControl", ENABLED),
            ("userPrincipalName", principal.as_str()),
            ("pwdLastSet", "134000000000000000"),
        ];
        Entry::new(format!("CN={name},OU=People,{}", self.base_dn), &attributes)
    }

    fn add(&mut self, mut entry: Entry, name: &str, attributes: &Value) -> Result<()> {
        let mix = |sum: u32, byte: u8| sum.wrapping_mul(31).wrapping_add(byte.into());
        let domain = self.dns_domain.bytes().fold(0, mix);
        let rid = u32::try_from(self.usn)?;
        entry.guid = Guid::try_from(format!("{domain:08x}{rid:08x}").as_bytes())?;
        entry.set("objectGUID", entry.guid.to_vec());
        // S-1-5-21-DOMAIN-1-1-RID (MS-DTYP §2.4.2.2).
        let authorities = [21, domain, 1, 1, rid].map(u32::to_le_bytes).concat();
        entry.set("objectSid", [vec![1, 5, 0, 0, 0, 0, 0, 5], authorities].concat());
        entry.set("sAMAccountName", name);
        entry.set("cn", name);
        self.replace(&mut entry, attributes)?;
        self.store(entry)
    }

    fn modify(&mut self, name: &str, attributes: &Value) -> Result<()> {
        let mut entry = self.named(name)?.clone();
        self.replace(&mut entry, attributes)?;
        self.store(entry)
    }

    fn rename(&mut self, name: &str, new_name: &str) -> Result<()> {
        let mut entry = self.named(name)?.clone();
        entry.dn = format!("CN={new_name},{}", entry.dn.split_once(',').context("no parent")?.1);
        entry.set("sAMAccountName", new_name);
        entry.set("cn", new_name);
        entry.set("userPrincipalName", format!("{new_name}@{}", self.dns_domain));
        self.store(entry)
    }

    fn replace(&self, entry: &mut Entry, attributes: &Value) -> Result<()> {
        for (name, value) in attributes.as_object().into_iter().flatten() {
            let (name, values) = (name.to_lowercase(), decode(value)?);
            if LINKS.contains(&name.as_str()) {
                let names: Vec<String> =
                    values.iter().map(|dn| String::from_utf8_lossy(dn).into_owned()).collect();
                entry.links.insert(name, self.guids(&names)?);
            } else {
                entry.attributes.insert(name, values);
            }
        }
        Ok(())
    }

    fn guids(&self, names: &[String]) -> Result<Vec<Guid>> {
        names.iter().map(|name| self.named(name).map(|entry| entry.guid)).collect()
    }

    fn store(&mut self, mut entry: Entry) -> Result<()> {
        let name = entry.name().to_lowercase();
        let is_free = self.names.get(&name).is_none_or(|owner| *owner == entry.guid);
        ensure!(is_free, "the sAMAccountName {name} is in use");
        self.remove(&entry.guid);
        entry.set("uSNChanged", self.usn.to_string());
        self.names.insert(name, entry.guid);
        self.usns.insert(entry.guid, self.usn);
        self.entries.insert(self.usn, entry);
        Ok(())
    }

    /// Removes an entry if it exists, and uses up a USN.
    fn remove(&mut self, guid: &Guid) {
        self.usn += 1;
        if let Some(entry) = self.usns.remove(guid).and_then(|usn| self.entries.remove(&usn)) {
            self.names.remove(&entry.name().to_lowercase());
        }
    }
}

/// Converts null, a text, `{"base64": …}` or a list of these to attribute values.
fn decode(value: &Value) -> Result<Vec<Vec<u8>>> {
    Ok(match value {
        Value::Null => Vec::new(),
        Value::String(text) => vec![text.as_bytes().to_vec()],
        Value::Array(all) => all.iter().map(decode).collect::<Result<Vec<_>>>()?.concat(),
        other => vec![STANDARD.decode(other["base64"].as_str().context("not a value")?)?],
    })
}
