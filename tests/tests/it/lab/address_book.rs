//! Tests that every protocol serves the address book details of real directory servers.

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    activesync::tags::resolve,
    clients::wait_for_mapped_user,
    cluster::{TIMEOUT, wait},
    lab::{self, AdminOp},
    node::{NodeOptions, TestNode},
    od,
};
use serde_json::json;

use crate::node::addressbook::clients::Clients;

/// Returns a new certificate in base64.
fn certificate() -> Result<String> {
    let issued = rcgen::generate_simple_self_signed(["dave.example.test".to_owned()])?;
    Ok(STANDARD.encode(issued.cert.der()))
}

fn expect_parts(text: &str, parts: &[&str]) -> Result<()> {
    let missing: Vec<_> = parts.iter().filter(|part| !text.contains(**part)).collect();
    ensure!(missing.is_empty(), "{missing:?} missing from {text}");
    Ok(())
}

fn check_ldap(clients: &Clients<'_>, certificate: &str) -> Result<()> {
    let filter = "(&(ipPhone=214)(otherTelephone=0405550199)(l=kiel)(employeeNumber=47*)\
                  (manager=uid=alice,ou=people,dc=example,dc=test)(userCertificate;binary=*))";
    let entry = clients.ldap(filter, &["*", "street", "manager", "userCertificate;binary"])?;
    expect_parts(
        &entry,
        &[
            "telephoneNumber: +49 40 5550-100\ntelephoneNumber: +49 (40) 5550-199\n",
            "ipPhone: 214\n",
            "street: Weg 1\n",
            "postalCode: 24103\n",
            "\nst: SH\n",
            "\nc: DE\n",
            "\nco: Germany\n",
            "employeeNumber: 4711\n",
            "manager: uid=alice,ou=people,dc=example,dc=test\n",
            &format!("userCertificate;binary:: {certificate}\n"),
        ],
    )
}

fn check_cards(clients: &Clients<'_>, manager: &str, certificate: &str) -> Result<()> {
    let key = format!("KEY;ENCODING=b;TYPE=X509:{certificate}\n");
    let address = "ADR;TYPE=WORK:;;Weg 1;Kiel;SH;24103;Germany\n";
    let parts =
        [address, "NOTE:employeeNumber: 4711\n", &format!("X-MS-MANAGER:{manager}\n"), &key];
    expect_parts(&clients.carddav("company", "214")?, &parts)?;

    let card = &clients.jmap(&json!({"phone": "040 5550199"}))?[0];
    let uri = format!("data:application/pkix-cert;base64,{certificate}");
    ensure!(card["cryptoKeys"]["k1"]["uri"] == uri, "{card}");
    ensure!(card["posthouse.invalid:manager"]["name"] == manager, "{card}");

    let uid = card["uid"].as_str().context("no UID")?;
    let path = format!("/dav/card/{}/company/{uid}.vcf", clients.http.id);
    let text = clients.http.send("GET", &path, &[], "")?.text;
    expect_parts(&text.replace('\r', "").replace("\n ", ""), &parts)
}

/// A group has the certificates of its members, unless they exceed the client's limit.
fn check_group_certificates(clients: &Clients<'_>) -> Result<()> {
    for (limit, status, sent) in [(1, "1", 1), (0, "8", 0)] {
        let options = [resolve::CertificateRetrieval.text(2), resolve::MaxCertificates.text(limit)];
        let request = [resolve::To.text("pair@example.test"), resolve::Options.of(options)];
        let response = clients.phone.send(&resolve::ResolveRecipients.of(request))?;
        let found = response.at(&[resolve::Response, resolve::Recipient, resolve::Certificates]);
        let found = found.with_context(|| format!("{response:?}"))?;
        let head = [resolve::Status, resolve::CertificateCount, resolve::RecipientCount];
        ensure!(head.map(|tag| found.text_of(tag)) == [status, "1", "2"].map(Some), "{found:?}");
        ensure!(found.all(resolve::Certificate).count() == sent, "{found:?}");
    }
    Ok(())
}

fn check_exchange(clients: &Clients<'_>, manager: &str, certificate: &str) -> Result<()> {
    let options = resolve::Options.of([resolve::CertificateRetrieval.text(2)]);
    let request = resolve::ResolveRecipients.of([resolve::To.text("dave@example.test"), options]);
    let response = clients.phone.send(&request)?;
    let path = [resolve::Response, resolve::Recipient, resolve::Certificates, resolve::Certificate];
    ensure!(response.at(&path).is_some_and(|one| one.as_text() == certificate), "{response:?}");

    let response = clients.ews(
        "<ResolveNames ReturnFullContactData='true'>\
         <UnresolvedEntry>dave@example.test</UnresolvedEntry></ResolveNames>",
    )?;
    expect_parts(
        &response,
        &[
            "\"BusinessPhone2\">+49 (40) 5550-199<",
            "\"OtherTelephone\">214<",
            "City>Kiel<",
            "Notes>employeeNumber: 4711<",
            &format!("Manager>{manager}<"),
            &format!("Base64Binary>{certificate}<"),
        ],
    )
}

#[test]
fn details_from_the_directory_reach_every_protocol() {
    lab::run_both(|lab| async move {
        let (first, renewed) = (certificate()?, certificate()?);
        let modify = |attributes| [AdminOp::Modify { name: "dave".into(), attributes }];
        lab.admin(&modify(json!({
            "telephoneNumber": "+49 40 5550-100",
            "otherTelephone": "+49 (40) 5550-199",
            "ipPhone": "214",
            "streetAddress": "Weg 1",
            "postalCode": "24103",
            "l": "Kiel",
            "st": "SH",
            "c": "DE",
            "co": "Germany",
            "employeeNumber": "4711",
            "manager": lab.account("alice").dn,
            "userCertificate": {"base64": first},
        })))
        .await?;
        let (members, attributes) =
            (vec!["dave".into(), "alice".into()], json!({"mail": "pair@example.test"}));
        lab.admin(&[AdminOp::AddGroup { name: "pair".into(), members, attributes }]).await?;
        let node =
            TestNode::with(NodeOptions { extra_answers: lab.answers(), ..NodeOptions::default() })?;
        wait_for_mapped_user(&node, "dave").await?;
        let source =
            node.json(["source", "list"])?[0]["name"].as_str().context("no source")?.to_owned();
        let mapping = node.scratch().join("mapping.json");
        std::fs::write(
            &mapping,
            json!({"attributes": {"extra_attributes": ["employeeNumber"]}}).to_string(),
        )?;
        node.json(["source", "mapping", &source, "--set", &mapping.to_string_lossy()])?;
        node.json(["setting", "set", "sources.interval_seconds", "5"])?;
        let manager = node.json(["user", "show", "alice"])?["display_name"].clone();
        let manager = manager.as_str().context("no display name")?;

        let clients = Clients::new(&node)?;
        let check = |certificate| {
            wait(TIMEOUT, || check_ldap(&clients, certificate))?;
            check_cards(&clients, manager, certificate)?;
            check_exchange(&clients, manager, certificate)
        };
        check(&first)?;
        check_group_certificates(&clients)?;
        // A local edit keeps the details, and a renewal alone is a change.
        node.json(["user", "set", "dave", "quota_bytes=2000000000"])?;
        check(&first)?;
        lab.admin(&modify(json!({"userCertificate": {"base64": renewed}}))).await?;
        check(&renewed)?;

        node.json(["user", "set", "alice", "published=false"])?;
        let shown =
            clients.ldap("(uid=dave)", &["manager"])? + &clients.carddav("company", "214")?;
        ensure!(!shown.to_lowercase().contains("manager"), "a hidden manager is named: {shown}");
        Ok(())
    });
}

/// OpenLDAP returns certificates only with the option `binary`, and names managers by their DN.
#[test]
fn open_directory_supplies_certificates_managers_and_further_numbers() {
    od::run(|lab| async move {
        let (base, certificate) = (&lab.od.base, certificate()?);
        let ldif = format!(
            "dn: uid=carla,cn=users,{base}\nchangetype: modify\n\
             replace: telephoneNumber\ntelephoneNumber: 040 1\ntelephoneNumber: 040/2\n-\n\
             replace: manager\nmanager: uid=ben,cn=users,{base}\n-\n\
             add: userCertificate;binary\nuserCertificate;binary:: {certificate}\n"
        );
        lab.modify(&lab.od, &ldif).await?;
        let extra_answers = format!(
            "[directory]\nkind = 'open_directory'\nbase = '{base}'\ndomain = '{}'\n\
             controllers = ['{}']\nca_file = '{}'\nbind_name = '{}'\nbind_password = '{}'\n",
            lab.od.domain,
            lab.host,
            lab.ca.display(),
            lab.od.reader,
            lab.reader_password
        );
        let node = TestNode::with(NodeOptions { extra_answers, ..NodeOptions::default() })?;
        wait_for_mapped_user(&node, "carla").await?;
        let attributes = ["telephoneNumber", "manager", "userCertificate;binary"];
        let entry = Clients::new(&node)?.ldap("(telephoneNumber=0402)", &attributes)?;
        let certificate = format!("userCertificate;binary:: {certificate}\n");
        let numbers = "telephoneNumber: 040 1\ntelephoneNumber: 040/2\n";
        expect_parts(&entry, &[numbers, "manager: uid=ben,ou=people,", &certificate])
    });
}
