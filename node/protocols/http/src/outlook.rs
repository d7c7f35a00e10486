//! Builds the files that set up classic Outlook for Windows with IMAP.
//!
//! No registry value or administrative template of Outlook defines an IMAP account or an LDAP
//! address book. Those are in a profile file (`.prf`), and the registry file (`.reg`) tells Outlook
//! to import it at its first start. Neither file can contain a password.

use posthouse_directory::ClientPorts;

/// The registry key of Outlook 2016 and later. The key under `Software\Policies` is not used,
/// because a logon script runs as the user and cannot write to it.
const OUTLOOK_KEY: &str = r"HKEY_CURRENT_USER\Software\Microsoft\Office\16.0\Outlook";

/// The sections of a profile file that map the names of its values to MAPI and account properties.
const PROPERTY_MAPPINGS: &str = "\
[Outlook Address Book]
ServiceName=CONTAB

[LDAP Directory]
ServiceName=EMABLT
DisplayName=PT_STRING8,0x3001
ServerName=PT_STRING8,0x6600
ConnectionPort=PT_STRING8,0x6601
UserName=PT_STRING8,0x6602
SearchBase=PT_STRING8,0x6603
SearchTimeout=PT_STRING8,0x6607
MaxEntriesReturned=PT_STRING8,0x6608
UseSSL=PT_BOOLEAN,0x6613
UseSPA=PT_BOOLEAN,0x6615
EnableBrowsing=PT_BOOLEAN,0x6622
DefaultSearch=PT_LONG,0x6623

[IMAP_I_Mail]
AccountType=IMAP
AccountName=PT_UNICODE,0x0002
DisplayName=PT_UNICODE,0x000B
EmailAddress=PT_UNICODE,0x000C
IMAPServer=PT_UNICODE,0x0100
IMAPUserName=PT_UNICODE,0x0101
IMAPPort=PT_LONG,0x0104
IMAPUseSSL=PT_LONG,0x0105
IMAPUseSPA=PT_LONG,0x0108
SMTPServer=PT_UNICODE,0x0200
SMTPPort=PT_LONG,0x0201
SMTPUseAuth=PT_LONG,0x0203
SMTPUseSPA=PT_LONG,0x0207
SMTPAuthMethod=PT_LONG,0x0208
SMTPSecureConnection=PT_LONG,0x020A
";

/// The settings in a profile file. Outlook expands environment variables such as `%USERNAME%` in
/// the name and the address.
#[derive(Clone, Copy, Debug)]
pub struct OutlookProfile<'a> {
    /// The host name of IMAP, SMTP and LDAP.
    pub host: &'a str,
    pub ports: ClientPorts,
    /// The primary domain, from which the LDAP search base is derived.
    pub primary_domain: &'a str,
    /// The user's name, as others see it in messages.
    pub name: &'a str,
    /// The user's address, which is also the login name.
    pub address: &'a str,
    /// Whether IMAP and SMTP use NTLM, which Outlook calls Secure Password Authentication (SPA).
    /// Outlook then never falls back to a password.
    pub ntlm: bool,
}

impl OutlookProfile<'_> {
    /// Returns the profile file. It creates a new default profile and changes no existing one.
    pub fn file(&self) -> Vec<u8> {
        let [host, domain, name, address] =
            [self.host, self.primary_domain, self.name, self.address].map(single_line);
        let base = domain.replace('.', ",dc=");
        let [imaps, submissions, ldaps] =
            [self.ports.imaps, self.ports.submissions, self.ports.ldaps].map(|port| port.number);
        let spa = u8::from(self.ntlm);
        windows_text(&format!(
            "\
; Outlook profile for {host}. Import it with: outlook.exe /importprf FILE

[General]
Custom=1
ProfileName=Posthouse
DefaultProfile=Yes
OverwriteProfile=No
ModifyDefaultProfileIfPresent=FALSE

[Service List]
Service1=Outlook Address Book
Service2=LDAP Directory

[Internet Account List]
Account1=IMAP_I_Mail

[Service1]

[Service2]
UniqueService=No
DisplayName=Global Address List
ServerName={host}
ConnectionPort={ldaps}
UserName={address}
SearchBase=dc={base}
SearchTimeout=60
MaxEntriesReturned=100
UseSSL=TRUE
UseSPA=FALSE
EnableBrowsing=TRUE
DefaultSearch=0

[Account1]
UniqueService=No
AccountName={address}
DisplayName={name}
EmailAddress={address}
IMAPServer={host}
IMAPUserName={address}
IMAPPort={imaps}
IMAPUseSSL=1
IMAPUseSPA={spa}
SMTPServer={host}
SMTPPort={submissions}
SMTPUseAuth=1
SMTPUseSPA={spa}
SMTPAuthMethod=0
SMTPSecureConnection=1

{PROPERTY_MAPPINGS}"
        ))
    }
}

/// Returns the registry file. `profile_path` is where the computers find the profile file. Without
/// `free_busy_url`, the file leaves the free/busy options unchanged.
pub fn registry_file(profile_path: &str, free_busy_url: Option<&str>) -> Vec<u8> {
    let profile_path = registry_string(profile_path);
    let mut text = format!(
        r#"Windows Registry Editor Version 5.00

; Settings for classic Outlook. Import them as the user, for example in a logon script:
;   reg.exe import FILE

; Outlook imports the profile at its first start, that is, while this key has no First-Run value.
; The second value restores the account wizard that offers IMAP and LDAP.
[{OUTLOOK_KEY}\Setup]
"ImportPRF"={profile_path}
"DisableOffice365SimplifiedAccountCreation"=dword:00000001

; Autodiscover does not ask Microsoft 365 before it asks this server.
[{OUTLOOK_KEY}\AutoDiscover]
"ExcludeExplicitO365Endpoint"=dword:00000001
"#
    );
    if let Some(url) = free_busy_url.map(registry_string) {
        text.push_str(&format!(
            r#"
; Anyone who knows this URL can read the busy times of the users.
[{OUTLOOK_KEY}\Options\Calendar\Internet Free/Busy]
"Read URL"={url}
"#
        ));
    }
    windows_text(&text)
}

/// Drops control characters, because neither format can escape a line break.
fn single_line(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).collect()
}

fn registry_string(text: &str) -> String {
    format!("\"{}\"", single_line(text).replace('\\', r"\\").replace('"', "\\\""))
}

/// Encodes text as UTF-16LE with a byte order mark and CRLF line endings.
fn windows_text(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Returns the values of each section. Panics on a duplicate section or value.
    fn read(file: &[u8]) -> BTreeMap<String, BTreeMap<String, String>> {
        let units = file.strip_prefix(b"\xff\xfe").unwrap().chunks(2);
        let units: Vec<u16> = units.map(|unit| u16::from_le_bytes([unit[0], unit[1]])).collect();
        let (mut sections, mut current) = (BTreeMap::new(), String::new());
        for line in String::from_utf16(&units).unwrap().split("\r\n") {
            assert!(!line.contains(['\r', '\n']), "{line:?}");
            if let Some(name) = line.strip_prefix('[') {
                current = name.trim_end_matches(']').to_owned();
                assert!(sections.insert(current.clone(), BTreeMap::new()).is_none(), "{line}");
            } else if let Some((name, value)) = line.split_once('=') {
                let values = sections.get_mut(&current).unwrap();
                assert_eq!(values.insert(name.to_owned(), value.to_owned()), None);
            }
        }
        sections
    }

    #[test]
    fn every_value_of_the_profile_is_mapped_to_a_property() {
        let profile = OutlookProfile {
            ports: ClientPorts::default(),
            host: "mail.example.test",
            primary_domain: "example.test",
            name: "Änne\r\n[General]",
            address: "anna@example.org",
            ntlm: false,
        };
        let sections = read(&profile.file());
        let lists = sections["Service List"].iter().chain(&sections["Internet Account List"]);
        for (section, mapping) in lists {
            for name in sections[section].keys().filter(|name| *name != "UniqueService") {
                assert!(sections[mapping].contains_key(name), "{section} {name}");
            }
        }
        assert_eq!(sections["Account1"]["DisplayName"], "Änne[General]");
        assert_eq!(sections["Account1"]["IMAPUserName"], "anna@example.org");
        assert_eq!(sections["Service2"]["SearchBase"], "dc=example,dc=test");
    }

    #[test]
    fn registry_file_escapes_the_path_and_names_the_url_only_if_there_is_one() {
        let free_busy = format!(r"{OUTLOOK_KEY}\Options\Calendar\Internet Free/Busy");
        let keys = read(&registry_file("\\\\dc\\a \"b\"\n.prf", Some("https://x/%NAME%")));
        let path = &keys[&format!(r"{OUTLOOK_KEY}\Setup")]["\"ImportPRF\""];
        assert_eq!(path, r#""\\\\dc\\a \"b\".prf""#);
        assert_eq!(keys[&free_busy]["\"Read URL\""], "\"https://x/%NAME%\"");
        assert!(!read(&registry_file("a.prf", None)).contains_key(&free_busy));
    }
}
