//! Random configuration files with awkward text, and with objects that refer to each other.

use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};

const AWKWARD: &[&str] = &[
    "\"",
    "\"\"\"",
    "'",
    "'''",
    "\\",
    "\\n",
    "#",
    "a = 1",
    "[x]",
    "a.b",
    "true",
    "007",
    "Zoë",
    "日本語",
    "😀",
];

struct File {
    random: StdRng,
    tables: Vec<String>,
    /// A text from the name of each object.
    marks: Vec<String>,
}

impl File {
    /// Adds a table with the `required` fields and some of the `optional` ones.
    fn table(&mut self, key: &str, required: Value, optional: Value) {
        let optional =
            optional.as_object().unwrap().iter().filter(|_| self.random.random_bool(0.6));
        let fields = required.as_object().unwrap().iter().chain(optional);
        let lines: String = fields.map(|field| assignment(field) + "\n").collect();
        self.tables.push(format!("[{key}]\n{lines}"));
    }

    fn object(&mut self, section: &str, name: &str, required: Value, optional: Value) {
        self.marks.extend(name.split(' ').next().map(str::to_owned));
        self.table(&format!("{section}.{}", json!(name)), required, optional);
    }
}

fn assignment((name, value): (&String, &Value)) -> String {
    format!("{} = {}", json!(name), toml(value))
}

/// TOML reads the strings, numbers and booleans of JSON.
fn toml(value: &Value) -> String {
    match value {
        Value::Array(all) => format!("[{}]", all.iter().map(toml).collect::<Vec<_>>().join(", ")),
        Value::Object(all) => {
            format!("{{ {} }}", all.iter().map(assignment).collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

fn pick<'a, T>(random: &mut StdRng, all: &'a [T]) -> &'a T {
    &all[random.random_range(0..all.len())]
}

fn some(random: &mut StdRng, all: &[String]) -> Vec<String> {
    all.iter().rev().filter(|_| random.random_bool(0.5)).cloned().collect()
}

fn joined(random: &mut StdRng, separators: &[&str]) -> String {
    let mut text = (*pick(random, AWKWARD)).to_owned();
    for _ in 0..random.random_range(0..4) {
        text.extend([*pick(random, separators), *pick(random, AWKWARD)]);
    }
    text
}

fn line(random: &mut StdRng) -> String {
    joined(random, &["", " "])
}

fn lines(random: &mut StdRng) -> String {
    joined(random, &["", " ", "\n", "\n\n", "\t", " \n"])
}

fn label(random: &mut StdRng, mark: &str) -> String {
    format!("{mark} {}", pick(random, AWKWARD))
}

fn addresses(random: &mut StdRng, kind: &str, domains: &[String]) -> Vec<String> {
    let count = random.random_range(1..4_usize);
    (0..count).map(|index| format!("{kind}{index}@{}", pick(random, domains))).collect()
}

fn account(random: &mut StdRng, name: &str, mut fields: Value) -> Value {
    fields["display_name"] = line(random).into();
    fields["description"] = lines(random).into();
    fields["published"] = random.random_bool(0.5).into();
    fields["addresses"] = some(random, &[format!("a.{name}"), format!("b.{name}")]).into();
    fields
}

fn relay(random: &mut StdRng) -> Value {
    json!({"host": "relay.remote.test", "user": line(random), "password": {"env": "RELAY"},
        "tls": pick(random, &["tls", "starttls"]), "port": pick(random, &[25, 465, 587, 2525])})
}

fn add_domain(file: &mut File, random: &mut StdRng, domain: &str) {
    let optional = json!({"description": lines(random), "aliases": [format!("alias.{domain}")],
        "max_users": random.random_range(50..99)});
    file.object("domains", domain, json!({}), optional);
    for (part, fields) in [
        ("disclaimer", json!({"enabled": random.random_bool(0.5), "text": lines(random)})),
        ("relay", relay(random)),
        ("retention", json!({"junk": random.random_range(1..99)})),
        ("script", json!({"text": format!("# {}\nkeep;\n", line(random))})),
        ("senders", json!({"block": ["b@remote.test", "A@remote.test"]})),
    ] {
        if random.random_bool(0.5) {
            file.table(&format!("domains.{domain:?}.{part}"), fields, json!({}));
        }
    }
}

/// Adds accounts of every kind, and returns the users and the groups.
fn add_accounts(file: &mut File, random: &mut StdRng, domains: &[String]) -> [Vec<String>; 2] {
    let users = addresses(random, "user", domains);
    for name in &users {
        let fields = json!({"enabled": random.random_bool(0.7), "protocols": {"pop3": false},
            "quota_bytes": random.random_range(1..1_u64 << 40), "person": {"title": line(random)},
            "forwarding": {"to": ["x@remote.test"], "copy": random.random_bool(0.5)}});
        file.object("users", name, json!({}), account(random, name, fields));
    }
    let groups = addresses(random, "group", domains);
    for (index, name) in groups.iter().enumerate() {
        // A group contains those that follow it in the export.
        let members = [some(random, &users), some(random, &groups[index + 1..])].concat();
        let fields = json!({"members": members, "senders": pick(random, &["inside", "members"])});
        file.object("groups", name, json!({}), account(random, name, fields));
    }
    for name in addresses(random, "contact", domains) {
        let fields = json!({"person": {"company": line(random)}});
        file.object("contacts", &name, json!({}), account(random, &name, fields));
    }
    for name in addresses(random, "room", domains) {
        let fields = json!({"capacity": random.random_range(1..99), "place": line(random),
            "managers": some(random, &users), "bookers": some(random, &groups)});
        let required = json!({"room": random.random_bool(0.5)});
        file.object("resources", &name, required, account(random, &name, fields));
    }
    for name in addresses(random, "shared", domains) {
        let fields = json!({"members": some(random, &groups)});
        file.object("shared_mailboxes", &name, json!({}), account(random, &name, fields));
    }
    for name in addresses(random, "list", domains) {
        let optional = json!({"description": lines(random), "members": ["y@remote.test"],
            "options": {"subscription": pick(random, &["open", "moderated", "closed"])}});
        file.object("mailing_lists", &name, json!({}), optional);
    }
    for name in addresses(random, "alias", domains) {
        let required = json!({"targets": [pick(random, &groups), "x@remote.test"]});
        file.object("aliases", &name, required, json!({"description": lines(random)}));
    }
    [users, groups]
}

fn add_policies(file: &mut File, random: &mut StdRng, users: &[String], groups: &[String]) {
    let settings = json!({"ldap.time_limit_seconds": random.random_range(1..60)});
    file.table("settings", settings, json!({}));
    let described = json!({"description": line(random)});
    file.object("networks", "office", json!({"networks": "198.51.100.0/24"}), described.clone());
    file.object("networks", "everywhere", json!({"networks": "@office"}), described.clone());
    file.object("schedules", "daytime", json!({"times": "Mon-Fri 08:00-18:00"}), described);
    let optional = json!({"groups": some(random, groups), "description": line(random)});
    file.object("templates", &label(random, "staff"), json!({}), optional);
    let required = json!({"services": ["pop3", "imap"], "networks": ["@everywhere"]});
    let optional = json!({"group": pick(random, groups), "disabled": true});
    file.object("access_rules", &label(random, "inhouse"), required, optional);
    let optional = json!({"inbound": true, "subdomains": true});
    file.object("tls_policies", "partner.test", json!({"level": "encrypt"}), optional);
    let required = json!({"domains": ["example.test"]});
    file.object("etrn", "mx.remote.test", required, json!({"during": "daytime", "every": 7}));
    let required = json!({"deliver_to": "x@remote.test", "password": {"file": "pop"}});
    file.object("collection", "box@pop.remote.test", required, json!({"disabled": true}));
    let required = json!({"kind": pick(random, &["json", "slack"]), "url": {"env": "HOOK"}});
    file.object("alert_channels", &label(random, "oncall"), required, json!({"disabled": true}));
    let rules = users.iter().map(|user| {
        json!({"name": label(random, user), "decision": "junk", "any": random.random_bool(0.5),
            "conditions": [{"field": "subject", "how": "contains", "text": line(random)}]})
    });
    file.table("mail_rules", json!({"rules": rules.collect::<Vec<_>>()}), json!({}));
    file.table("relay", relay(random), json!({}));
}

/// Returns a file, and texts that its export must contain.
pub(super) fn configuration(seed: u64) -> (String, Vec<String>) {
    let random = &mut StdRng::seed_from_u64(seed);
    let mut file =
        File { random: StdRng::seed_from_u64(!seed), tables: Vec::new(), marks: Vec::new() };
    let domains = ["example.test", "other.test", "third.test"].map(str::to_owned);
    let domains = &domains[..random.random_range(1..=domains.len())];
    for domain in domains {
        add_domain(&mut file, random, domain);
    }
    let [users, groups] = add_accounts(&mut file, random, domains);
    add_policies(&mut file, random, &users, &groups);
    // The order of a file has no meaning.
    file.tables.sort_by_cached_key(|_| random.random::<u32>());
    (file.tables.join("\n"), file.marks)
}
