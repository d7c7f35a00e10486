//! Tests the LDAP address book of a running node with the OpenLDAP command-line tools.

pub(crate) mod clients;
mod numbers;

use std::{
    collections::BTreeMap,
    io::Write,
    process::{Command, Output, Stdio},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use ldap3::Scope;
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    dav::DavClient,
    node::{PASSWORD, TestNode},
};

#[path = "../../../../node/protocols/ldap/tests/it/support/profiles.rs"]
mod profiles;

fn ldapsearch(node: &TestNode, service: &str, options: &[&str]) -> Output {
    command(node, service, options).output().expect("ldapsearch starts: install ldap-utils")
}

fn command(node: &TestNode, service: &str, options: &[&str]) -> Command {
    let scheme = if service == "ldaps" { "ldaps" } else { "ldap" };
    let mut command = Command::new("ldapsearch");
    command
        .env("LDAPTLS_CACERT", node.ca())
        .env("LDAPRC", "none")
        .args(["-LLL", "-x", "-D", "anna@example.test", "-w", PASSWORD, "-H"])
        .arg(format!("{scheme}://127.0.0.1:{}", node.port(service).port()))
        .args(options);
    command
}

/// Returns the values of an attribute in the order of the output.
fn values(output: &Output, attribute: &str) -> Vec<String> {
    let text = String::from_utf8_lossy(&output.stdout);
    let start = format!("{attribute}: ");
    text.lines().filter_map(|line| line.strip_prefix(&start).map(str::to_owned)).collect()
}

#[test]
fn ldapsearch_pages_and_sorts_results() {
    let node = TestNode::start().unwrap();
    let people = "(&(objectClass=person)(mail=*))";
    let all = ["Admin Example", "Anna Example", "Bob Example", "Chen Example"];
    for (what, service, options, filter, want, code) in [
        ("sorted, StartTLS", "ldap", &["-ZZ", "-E", "!sss=displayName"][..], people, &all[..], 0),
        (
            "backwards",
            "ldaps",
            &["-E", "!sss=-displayName"],
            "(|(uid=bob)(uid=anna))",
            &["Bob Example", "Anna Example"],
            0,
        ),
        (
            "by German rules",
            "ldaps",
            &["-E", "!sss=displayName:1.2.840.113556.1.4.1523"],
            people,
            &all,
            0,
        ),
        ("no such rule", "ldaps", &["-E", "!sss=displayName:1.2.3.4"], people, &[], 12),
        ("pages", "ldaps", &["-E", "pr=2/noprompt", "-E", "sss=displayName"], people, &all, 0),
        (
            "matched values",
            "ldaps",
            &["-E", "mv=(displayName=*anna*)"],
            "(uid=anna)",
            &["Anna Example"],
            0,
        ),
        (
            "old base",
            "ldaps",
            &["-b", "fn=public,fn=ContactRoot"],
            "(cn=bob*)",
            &["Bob Example"],
            0,
        ),
        (
            "an old base of another",
            "ldaps",
            &["-b", "cn=bob@example.test,fn=ContactRoot"],
            "(cn=*)",
            &[],
            32,
        ),
    ] {
        let base: &[&str] =
            if options.contains(&"-b") { &[] } else { &["-b", "dc=example,dc=test"] };
        let arguments = [options, base, &[filter, "displayName"]].concat();
        let output = ldapsearch(&node, service, &arguments);
        let found = (values(&output, "displayName"), output.status.code());
        let want: Vec<String> = want.iter().map(|name| (*name).to_owned()).collect();
        assert_eq!(found, (want, Some(code)), "{what}: {output:?}");
    }
}

/// Requests the VLV windows of a user who scrolls and types, written as `before/after/offset/count`
/// or `before/after:value`.
#[test]
fn ldapsearch_scrolls_through_a_sorted_list() {
    let node = TestNode::start().unwrap();
    // ldapsearch 2.5.21 exits instead of scrolling when its last offset exceeds its last count.
    let sessions: [&[(&str, &str, u32)]; 2] = [
        &[
            ("0/1/1/0", "admin anna", 1),
            ("1/0/4/4", "bob chen", 4),
            ("0/1:c", "chen", 4),
            ("1/1/2/4", "admin anna bob", 2),
            ("0/0:zzz", "", 5),
        ],
        &[("0/3/99/4", "", 5)],
    ];
    for session in sessions {
        let windows: Vec<&str> = session.iter().map(|(window, ..)| *window).collect();
        let want = session.iter().map(|(_, names, position)| {
            ((*names).to_owned(), format!("{position} count=4 context= (0) Success"))
        });
        assert_eq!(scroll(&node, &windows), want.collect::<Vec<_>>());
    }
}

/// Returns the users and the VLV result that one run of ldapsearch shows for each window.
fn scroll(node: &TestNode, windows: &[&str]) -> Vec<(String, String)> {
    let (base, first) = ("dc=example,dc=test", format!("!vlv={}", windows[0]));
    let filter = "(&(objectClass=person)(mail=*))";
    let options = ["-b", base, "-E", "!sss=displayName", "-E", &first, filter, "uid"];
    let mut child = command(node, "ldaps", &options)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let typed = [&windows[1..], &["q\n"]].concat().join("\n");
    child.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    String::from_utf8_lossy(&output.stdout)
        .split("Press [")
        .filter_map(|part| {
            // Versions of ldapsearch differ in what they print between these words.
            let (entries, result) = part.split_once("# vlvResult")?;
            Some((entries, result.split_once("pos=")?.1))
        })
        .map(|(entries, result)| {
            let names = entries.lines().filter_map(|line| line.strip_prefix("uid: "));
            let result = result.lines().next().unwrap_or_default();
            (names.collect::<Vec<_>>().join(" "), result.to_owned())
        })
        .collect()
}

/// Returns the DN and the first value of each attribute for every entry in the output.
fn entries(output: &Output) -> Vec<(String, BTreeMap<String, String>)> {
    let text = String::from_utf8_lossy(&output.stdout);
    let mut entries = Vec::new();
    for entry in text.split("\n\n") {
        let mut values = BTreeMap::new();
        for line in entry.lines() {
            let Some((name, value)) = line.split_once(": ") else { continue };
            let (name, value) = match name.strip_suffix(':') {
                Some(name) => {
                    let bytes = STANDARD.decode(value).unwrap();
                    (name, String::from_utf8_lossy(&bytes).into_owned())
                }
                None => (name, value.to_owned()),
            };
            values.entry(name.to_owned()).or_insert(value);
        }
        if let Some(dn) = values.remove("dn") {
            entries.push((dn, values));
        }
    }
    entries
}

#[test]
fn each_client_profile_finds_its_entries_on_a_real_node() {
    let node = TestNode::start().unwrap();
    for (kind, name, fields) in [
        (
            "user",
            "anna",
            &[
                "display_name=Anna Müller",
                "primary_address=a.mueller",
                "person.given_name=Anna",
                "person.surname=Müller",
                "person.title=Head of Tests",
                "person.department=Quality",
                "person.company=Example",
                "person.phone=+49 30 123-4567",
                "person.fax=+49 30 123-4500",
                "person.home_phone=+49 30 77-55",
                "person.postal_address=Main $treet 1\n12345 Town",
            ][..],
        ),
        ("user", "bob", &["display_name=Bob Smith-Jones", "person.given_name=Bob"]),
    ] {
        node.json([&[kind, "set", name], fields].concat()).unwrap();
    }
    // These entries also exist in the LDAP crate's test of the same profiles.
    let known = ["uid=anna,", "uid=bob,", "cn=team,"];
    for sent in profiles::PROFILES {
        let scope = match sent.scope {
            Scope::Base => "base",
            Scope::OneLevel => "one",
            Scope::Subtree => "sub",
        };
        // The group has a different name on this node.
        let filter = sent.filter.replace("the team", "team");
        let head = ["-o", "ldif-wrap=no", "-b", sent.base, "-s", scope, &filter];
        let output = ldapsearch(&node, "ldaps", &[&head, sent.attributes].concat());
        assert!(output.status.success(), "{}: {output:?}", sent.client);
        let found = entries(&output);
        for name in known {
            let present = found.iter().any(|(dn, _)| dn.starts_with(name));
            assert_eq!(
                present,
                sent.expected_dns.contains(&name),
                "{}: {name} {found:?}",
                sent.client
            );
        }
        let first = found.iter().find(|(dn, _)| dn.starts_with(sent.expected_dns[0]));
        for (name, value) in
            sent.expected_values.iter().filter(|(name, _)| !name.ends_with("Photo"))
        {
            let value = if *value == "The Team" { "team" } else { value };
            let shown = first.and_then(|(_, values)| values.get(*name)).map(String::as_str);
            assert_eq!(shown, Some(value), "{}: {name} {found:?}", sent.client);
        }
    }
}

#[test]
fn personal_contacts_are_visible_only_to_their_owner() {
    let node = TestNode::start().unwrap();
    let [anna, bob] = ["anna", "bob"].map(|user| DavClient::new(&node, Vec::new(), user).unwrap());
    let path = |dav: &DavClient, name: &str| format!("/dav/card/{}/contacts/{name}.vcf", dav.id);
    let put = |dav: &DavClient, name: &str, shown: &str| {
        let card = format!(
            "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{name}\r\nFN:{shown}\r\nEMAIL:{name}@far.test\r\nEND:VCARD\r\n"
        );
        let stored =
            dav.send("PUT", &path(dav, name), &["Content-Type: text/vcard"], &card).unwrap();
        assert!(matches!(stored.status, 201 | 204), "{stored:?}");
    };
    put(&anna, "bodo", "Bodo Baker");
    put(&anna, "bea", "Bea Brook");
    put(&bob, "boris", "Boris Secret");
    let search = |user: &str, base: &str, more: &[&str]| {
        let mut command = Command::new("ldapsearch");
        command.env("LDAPTLS_CACERT", node.ca()).env("LDAPRC", "none");
        command.args([
            "-LLL",
            "-x",
            "-o",
            "ldif-wrap=no",
            "-D",
            user,
            "-w",
            PASSWORD,
            "-b",
            base,
            "-H",
        ]);
        command.arg(format!("ldaps://127.0.0.1:{}", node.port("ldaps").port()));
        command.args(more).args(["(&(objectClass=person)(cn=b*))", "cn"]);
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        // This ends the VLV prompt. Searches without VLV may already have exited.
        let _ = child.stdin.take().unwrap().write_all(b"q\n");
        child.wait_with_output().unwrap()
    };
    // Contacts load within a second on an idle machine, and changes take a few seconds to appear.
    let expect_names = |user: &str, base: &str, more: &[&str], wanted: &[&str]| {
        wait(TIMEOUT, || {
            let output = search(user, base, more);
            let mut found = values(&output, "cn");
            found.sort();
            found.dedup();
            anyhow::ensure!(found == wanted, "{user} at {base:?} with {more:?}: {output:?}");
            Ok(output)
        })
        .unwrap()
    };
    let (own, root) = ("fn=personal,fn=ContactRoot", "fn=ContactRoot");
    let (annas_contacts, all) =
        (["Bea Brook", "Bodo Baker"], ["Bea Brook", "Bob Example", "Bodo Baker"]);
    let scroll = ["-E", "!sss=cn", "-E", "!vlv=0/9/1/0"];
    let name = values(&expect_names("anna", own, &[], &annas_contacts), "dn").remove(0);
    assert_eq!(values(&search("anna", &name, &["-s", "base"]), "dn"), [name.as_str()]);
    assert_eq!(search("bob", &name, &["-s", "base"]).status.code(), Some(32));
    expect_names("anna", "fn=Contacts,cn=anna@example.test,fn=ContactRoot", &[], &annas_contacts);
    expect_names("anna", "", &[], &all);
    expect_names("anna", root, &["-E", "pr=1/noprompt"], &all);
    expect_names("anna", root, &scroll, &all);
    for base in ["dc=example,dc=test", "fn=public,fn=ContactRoot"] {
        expect_names("anna", base, &[], &["Bob Example"]);
    }
    // VLV lists are cached, and a list that all users share must contain no personal contacts.
    expect_names("anna", "", &scroll, &["Bob Example"]);
    expect_names("bob", root, &scroll, &["Bob Example", "Boris Secret"]);
    expect_names("chen", "", &[], &["Bob Example"]);

    put(&anna, "bodo", "Bodo Miller");
    assert_eq!(anna.send("DELETE", &path(&anna, "bea"), &[], "").unwrap().status, 204);
    expect_names("anna", root, &scroll, &["Bob Example", "Bodo Miller"]);
}
