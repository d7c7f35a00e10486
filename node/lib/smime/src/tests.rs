//! The openssl program creates the certificates and signs the messages.

use std::{fs, process::Command, time::SystemTime};

use posthouse_mime::MessageStructure;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::{Failure, SignedMessage, Verification};

const P256: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
const P384: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-384";
const CA: &str = "-addext basicConstraints=critical,CA:TRUE";
const ADDRESS: &str = "-addext subjectAltName=email:Carla@paper.example";
const PSS: &str = "-keyopt rsa_padding_mode:pss";
const FROM: &str = "From: Carla <carla@paper.example>\r\n";
const DAY: u64 = 86_400;

/// Returns a MIME entity that is long enough for `-stream` to split it into segments.
fn content() -> String {
    format!("Content-Type: text/plain\r\n\r\nPay 100 euros.\r\n{}", "Thank you.\r\n".repeat(1000))
}

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

fn verify(message: &[u8], trusted_cas: &str, time: u64) -> Option<Verification> {
    let structure = MessageStructure::parse(message);
    SignedMessage::detect(message, &structure).map(|signed| signed.verify(trusted_cas, time))
}

fn without_signature(message: &str) -> Option<String> {
    let structure = MessageStructure::parse(message.as_bytes());
    let opened = SignedMessage::detect(message.as_bytes(), &structure)?.without_signature()?;
    String::from_utf8(opened).ok()
}

/// A root CA and an issuing CA in a temporary directory.
struct Pki(tempfile::TempDir);

impl Pki {
    fn new() -> Self {
        let pki = Self(tempfile::tempdir().unwrap());
        fs::write(pki.0.path().join("content"), content()).unwrap();
        pki.create("root", &format!("{P256} {CA}"));
        pki.create("issuer", &format!("{P256} {CA} -CA root.pem -CAkey root.key"));
        pki.issue(&format!("{P256} {ADDRESS} -addext extendedKeyUsage=emailProtection"));
        pki
    }

    fn openssl(&self, arguments: &str) -> Vec<u8> {
        let mut command = Command::new("openssl");
        let output =
            command.args(arguments.split_whitespace()).current_dir(self.0.path()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    fn create(&self, name: &str, options: &str) {
        self.openssl(&format!(
            "req -x509 -config /dev/null -nodes -days 9 -addext subjectKeyIdentifier=hash \
             -subj /CN={name} -keyout {name}.key -out {name}.pem {options}"
        ));
    }

    /// Replaces the signer's certificate.
    fn issue(&self, options: &str) {
        self.create("carla", &format!("-CA issuer.pem -CAkey issuer.key {options}"));
    }

    fn sign(&self, options: &str) -> String {
        let files = "-in content -certfile issuer.pem -signer carla.pem -inkey carla.key";
        let signed = self.openssl(&format!("cms -sign {files} {options}"));
        format!("{FROM}{}", String::from_utf8(signed).unwrap())
    }

    fn root(&self) -> String {
        fs::read_to_string(self.0.path().join("root.pem")).unwrap()
    }

    fn failure(&self, message: &str) -> Option<Failure> {
        verify(message.as_bytes(), &self.root(), now()).unwrap().failure
    }
}

#[test]
fn both_formats_are_opened_and_verified() {
    let pki = Pki::new();
    for options in ["", "-stream", "-keyid", "-noattr", "-nodetach", "-nodetach -stream -keyid"] {
        let message = pki.sign(options);
        let verification = verify(message.as_bytes(), &pki.root(), now()).unwrap();
        assert_eq!(verification.failure, None, "{options}");
        let signer = verification.signer.unwrap();
        assert_eq!(signer.name.as_deref(), Some("carla"));
        assert_eq!(signer.issuer.as_deref(), Some("issuer"));
        assert_eq!(signer.addresses, ["Carla@paper.example"]);
        assert_eq!(signer.chain.len(), 2);
        assert_eq!(signer.chain[0].to_vec(), pki.openssl("x509 -in carla.pem -outform DER"));
        let opened = without_signature(&message).unwrap();
        assert!(opened.starts_with(FROM) && opened.ends_with(&content()), "{options}");
        assert!(!opened.contains("pkcs7"), "{options}");

        let bare_lf = message.replace("\r\n", "\n");
        let legacy_type = message.replace("application/pkcs7", "application/x-pkcs7");
        let undeclared = message.replace(" smime-type=signed-data;", "");
        for variant in [bare_lf.replace('\n', "\r\n"), bare_lf, legacy_type, undeclared] {
            assert_eq!(pki.failure(&variant), None, "{options}");
        }
    }
}

#[test]
fn only_current_algorithms_are_accepted() {
    let (pki, unsupported) = (Pki::new(), Some(Failure::UnsupportedAlgorithm));
    pki.issue(&format!("-newkey rsa:2048 {ADDRESS}"));
    for digest in ["sha256", "sha384", "sha512"] {
        assert_eq!(pki.failure(&pki.sign(&format!("-md {digest}"))), None, "{digest}");
        let pss = format!("-md {digest} {PSS} -keyopt rsa_pss_saltlen:digest");
        assert_eq!(pki.failure(&pki.sign(&pss)), None, "{pss}");
    }
    assert_eq!(pki.failure(&pki.sign(&format!("{PSS} -keyopt rsa_pss_saltlen:max"))), unsupported);
    assert_eq!(pki.failure(&pki.sign("-md sha1")), unsupported);
    pki.issue(&format!("-newkey rsa:1024 {ADDRESS}"));
    assert_eq!(pki.failure(&pki.sign("")), unsupported);
    for key in [P256, P384] {
        pki.issue(&format!("{key} {ADDRESS}"));
        for (digest, expected) in [("sha256", None), ("sha384", None), ("sha512", unsupported)] {
            let message = pki.sign(&format!("-md {digest}"));
            assert_eq!(pki.failure(&message), expected, "{key} {digest}");
        }
    }
}

#[test]
fn changed_messages_are_rejected() {
    let pki = Pki::new();
    for options in ["", "-noattr"] {
        let message = pki.sign(options).replace("Pay 100", "Pay 900");
        assert_eq!(pki.failure(&message), Some(Failure::Modified));
    }
    for from in ["From: eve@paper.example\r\n", "From: carla@paper.example, eve@a.example\r\n", ""]
    {
        let message = pki.sign("").replace(FROM, from);
        assert_eq!(pki.failure(&message), Some(Failure::AddressMismatch), "{from}");
    }
}

#[test]
fn certificate_failures_name_their_cause() {
    let pki = Pki::new();
    let message = pki.sign("");
    for (trusted_cas, time, expected) in [
        (String::new(), now(), Failure::Untrusted),
        // This root has the same name as the real one, but another key.
        (Pki::new().root(), now(), Failure::Untrusted),
        (pki.root(), now() + 10 * DAY, Failure::Expired),
        (pki.root(), now() - DAY, Failure::Expired),
    ] {
        assert_eq!(verify(message.as_bytes(), &trusted_cas, time).unwrap().failure, Some(expected));
    }
    assert_eq!(pki.failure(&pki.sign("-nocerts")), Some(Failure::MissingCertificate));
    for usage in ["extendedKeyUsage=clientAuth", "keyUsage=keyAgreement"] {
        pki.issue(&format!("{P256} {ADDRESS} -addext {usage}"));
        assert_eq!(pki.failure(&pki.sign("")), Some(Failure::WrongUsage), "{usage}");
    }
}

#[test]
fn address_in_the_subject_cannot_evade_name_constraints() {
    let pki = Pki::new();
    let subject = format!("{P256} -subj /CN=carla/emailAddress=carla@paper.example");
    pki.issue(&subject);
    assert_eq!(pki.failure(&pki.sign("")), None);
    let constraint = "-addext nameConstraints=permitted;email:other.example";
    pki.create("issuer", &format!("{P256} {CA} {constraint} -CA root.pem -CAkey root.key"));
    pki.issue(&subject);
    assert_eq!(pki.failure(&pki.sign("")), Some(Failure::AddressMismatch));
}

#[test]
fn unsigned_content_is_never_reported_as_signed() {
    let pki = Pki::new();
    for options in ["", "-nodetach"] {
        let signed = pki.sign(options);
        let with_footer = format!(
            "{FROM}Content-Type: multipart/mixed; boundary=list\r\n\r\n\
             --list\r\n{signed}\r\n--list\r\n\r\nFooter\r\n--list--\r\n"
        );
        let forwarded = format!("{FROM}Content-Type: message/rfc822\r\n\r\n{signed}");
        for message in [with_footer, forwarded] {
            assert!(verify(message.as_bytes(), &pki.root(), now()).is_none());
        }
    }
    let signed = pki.sign("");
    let unclosed = signed.trim_end().strip_suffix("--").unwrap();
    let third_part = format!("{unclosed}\r\n\r\nPay Eve instead.\r\n");
    assert_eq!(pki.failure(&third_part), Some(Failure::Malformed));
    assert_eq!(without_signature(&third_part), None);
}

#[test]
fn mutated_signatures_never_verify_other_content() {
    let (pki, mut random) = (Pki::new(), StdRng::seed_from_u64(31));
    let (root, signed) = (pki.root(), "Content-Type: text/plain\r\n\r\nPay 100 euros.\r\n");
    fs::write(pki.0.path().join("content"), signed).unwrap();
    let files = "-in content -certfile issuer.pem -signer carla.pem -inkey carla.key";
    let original = pki.openssl(&format!("cms -sign {files} -nodetach -stream -outform DER"));
    let header =
        format!("{FROM}Content-Type: application/pkcs7-mime; smime-type=signed-data\r\n\r\n");
    let is_verified = |signature: &[u8]| {
        let message = [header.as_bytes(), signature].concat();
        let structure = MessageStructure::parse(&message);
        let detected = SignedMessage::detect(&message, &structure).unwrap();
        let is_verified = detected.verify(&root, now()).failure.is_none();
        assert!(!is_verified || detected.content.as_deref() == Some(signed.as_bytes()));
        is_verified
    };
    assert!(is_verified(&original));
    for _ in 0..300 {
        let (mut mutated, at) = (original.clone(), random.random_range(..original.len()));
        mutated[at] = random.random();
        is_verified(&mutated);
        assert!(!is_verified(&original[..at]));
    }
}
