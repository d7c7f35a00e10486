//! The machine account with which the secure channel is established.

/// The cluster's machine account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComputerAccount {
    /// The sAMAccountName, including the trailing `$`.
    pub name: String,
    /// The NetBIOS name of the account's domain.
    pub domain: String,
}

impl ComputerAccount {
    /// Returns the NetBIOS name of the computer.
    pub(crate) fn computer(&self) -> &str {
        self.name.trim_end_matches('$')
    }

    /// Builds an NL_AUTH_MESSAGE with the NetBIOS domain and computer names (MS-NRPC §2.2.1.3.1).
    pub(crate) fn auth_message(&self) -> Vec<u8> {
        let auth_message = format!("{}\0{}\0", self.domain, self.computer());
        [&[0, 0, 0, 0, 3, 0, 0, 0], auth_message.as_bytes()].concat()
    }
}
