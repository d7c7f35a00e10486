//! Generates the commands that a domain administrator runs when the cluster may not create its own
//! account.

use super::{names, string_to_key::user_salt};

/// The commands for one kind of KDC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeytabCommands {
    /// Where the commands are run.
    pub title: &'static str,
    /// One command per element.
    pub lines: Vec<String>,
}

/// The name of the keytab that the commands create.
const KEYTAB_FILE: &str = "posthouse.keytab";

/// Returns the commands that create keys for these services and export them to a keytab. On Windows
/// and Samba, one user account holds all SPNs. On other KDCs, each service is a separate principal.
pub fn keytab_commands(
    domain: &str,
    computer: &str,
    hosts: &[String],
    services: &[&str],
) -> Vec<KeytabCommands> {
    let realm = domain.to_uppercase();
    let user = computer.trim_end_matches('$').to_lowercase();
    let principals = names::service_principals(hosts, services);
    vec![
        KeytabCommands {
            title: "Windows domain controller",
            lines: windows(domain, &realm, &user, &principals),
        },
        KeytabCommands { title: "Samba domain controller", lines: samba(&user, &principals) },
        KeytabCommands {
            title: "Open Directory master since macOS 10.7, or any Heimdal KDC",
            lines: heimdal(&principals),
        },
        KeytabCommands { title: "MIT Kerberos KDC", lines: mit(&principals) },
    ]
}

/// The account has one AES key, derived from its password and its own name (MS-KILE §3.1.1.2). By
/// default `ktpass` would derive a different key for each principal, so the commands pass the
/// account's salt and leave its password and UPN unchanged.
fn windows(domain: &str, realm: &str, user: &str, principals: &[String]) -> Vec<String> {
    let mut lines = vec![
        format!(
            "New-ADUser -Name {user} -SamAccountName {user} -UserPrincipalName {user}@{domain} -Enabled $true \
             -PasswordNeverExpires $true -CannotChangePassword $true -KerberosEncryptionType AES128,AES256 \
             -AccountPassword (Read-Host -AsSecureString 'Password of the account')"
        ),
        "$password = Read-Host 'The same password again'".to_owned(),
    ];
    lines.extend(principals.iter().map(|name| format!("setspn -S {name} {user}")));
    let salt = user_salt(domain, user);
    lines.extend(principals.iter().enumerate().map(|(at, name)| {
        let append = if at == 0 { String::new() } else { format!(" -in {KEYTAB_FILE}") };
        format!(
            "ktpass -princ {name}@{realm} -mapuser {user} -mapop add -crypto AES256-SHA1 -ptype KRB5_NT_PRINCIPAL \
             -pass $password -rawsalt \"{salt}\" -setupn -setpass{append} -out {KEYTAB_FILE}"
        )
    }));
    lines
}

fn samba(user: &str, principals: &[String]) -> Vec<String> {
    let mut lines = vec![
        format!("samba-tool user create {user} --random-password"),
        format!("samba-tool user setexpiry {user} --noexpiry"),
        format!("net ads enctypes set {user} 24 -U Administrator"),
    ];
    lines.extend(principals.iter().map(|name| format!("samba-tool spn add {name} {user}")));
    lines.push(format!(
        "samba-tool user setpassword {user} --random-password   # new keys, now that AES is on"
    ));
    lines.extend(
        principals
            .iter()
            .map(|name| format!("samba-tool domain exportkeytab {KEYTAB_FILE} --principal={name}")),
    );
    lines
}

/// These commands run as root on the KDC, so no administrative principal is needed.
fn mit(principals: &[String]) -> Vec<String> {
    let run = |query: String| format!("kadmin.local -q '{query}'");
    let make = |name: &String| {
        [run(format!("addprinc -randkey {name}")), run(format!("ktadd -k {KEYTAB_FILE} {name}"))]
    };
    principals.iter().flat_map(make).collect()
}

fn heimdal(principals: &[String]) -> Vec<String> {
    let make = |name: &String| {
        [
            format!("kadmin -l add --random-key --use-defaults {name}"),
            format!("kadmin -l ext_keytab --keytab={KEYTAB_FILE} {name}"),
        ]
    };
    principals.iter().flat_map(make).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_cover_every_spn_once() {
        let hosts = ["mail.test".to_owned(), "n2.test".to_owned()];
        let all = keytab_commands("ad.test", "POSTHOUSE$", &hosts, &["imap", "HTTP"]);
        for KeytabCommands { title, lines } in all {
            let text = lines.join("\n");
            for name in ["imap/mail.test", "HTTP/mail.test", "imap/n2.test", "HTTP/n2.test"] {
                let (keys, made): (Vec<_>, Vec<_>) = lines
                    .iter()
                    .filter(|l| l.contains(name))
                    .partition(|l| l.contains(KEYTAB_FILE));
                assert_eq!((made.len(), keys.len()), (1, 1), "{title}: {name}\n{text}");
            }
            assert!(text.contains(KEYTAB_FILE) && !text.contains("POSTHOUSE$"), "{text}");
        }
    }

    #[test]
    fn ktpass_commands_use_the_account_salt() {
        let hosts = ["mail.example.test".to_owned()];
        let all = keytab_commands("ad.example.test", "POSTHOUSE", &hosts, &["imap", "smtp"]);
        let made: Vec<_> = all[0].lines.iter().filter(|line| line.starts_with("ktpass")).collect();
        assert_eq!(made.len(), 2);
        for line in made {
            for part in ["-rawsalt \"AD.EXAMPLE.TESTposthouse\"", "-setupn", "-setpass"] {
                assert!(line.contains(part), "{part}: {line}");
            }
        }
    }
}
