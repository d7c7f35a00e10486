//! Accepting Kerberos: the credential, and one security context.

use std::{ffi::CString, path::Path, sync::Arc};

use posthouse_directory::Sid;
use posthouse_netlogon::pac;

use crate::prove::{
    kerberos::{GssError, principal::Client, sys},
    keytab::{Keytab, KeytabFile},
};

/// What channel binding data starts with (RFC 5929 §4).
const END_POINT: &[u8] = b"tls-server-end-point:";

/// Our side of Kerberos: a keytab taken into use.
pub(crate) struct Acceptor {
    cred: sys::Credential,
    pub(crate) keytab: Keytab,
    /// The library reads the keytab at every ticket.
    pub(crate) file: KeytabFile,
}

impl Acceptor {
    /// Takes a keytab into use; replays are remembered in `folder`.
    pub(crate) fn new(keytab: Keytab, folder: &Path) -> Result<Self, String> {
        let file = KeytabFile::new(&keytab, folder).map_err(|e| format!("the keytab: {e}"))?;
        let c = |text: String| CString::new(text).map_err(|e| e.to_string());
        let path = c(format!("FILE:{}", file.path().display()))?;
        let replays = c(format!("file2:{}", folder.join("replay.cache").display()))?;
        let cred = sys::Credential::acquire(&path, &replays).map_err(|e| e.to_string())?;
        Ok(Self { cred, keytab, file })
    }
}

/// What a step came to.
pub(crate) enum Progress {
    /// Send this, and wait for more.
    More(Vec<u8>),
    /// The client is authenticated. If `last` is present, it must be sent to the client.
    Complete { last: Option<Vec<u8>>, client: Client },
}

/// One security context that a client is establishing.
pub(crate) struct Context {
    context: sys::SecurityContext,
    /// Keeps the keytab's file open as long as the library may read it, even if the exchange is dropped meanwhile.
    acceptor: Arc<Acceptor>,
    bindings: Option<Vec<u8>>,
}

impl Context {
    /// `end_point`: hash of our certificate under TLS. A client that sends no bindings is accepted, wrong ones are refused.
    pub(crate) fn new(acceptor: Arc<Acceptor>, end_point: Option<&[u8]>) -> Self {
        Self {
            context: sys::SecurityContext::new(),
            acceptor,
            bindings: end_point.map(|hash| [END_POINT, hash].concat()),
        }
    }

    pub(crate) fn step(&mut self, token: &[u8]) -> Result<Progress, GssError> {
        let bindings = self.bindings.as_deref();
        let (reply, established) = self.context.accept(&self.acceptor.cred, token, bindings)?;
        if !established {
            return Ok(Progress::More(reply));
        }
        // SPNEGO was told to negotiate Kerberos only; believe it, but look.
        let Some(name) = self.context.kerberos_initiator()? else {
            return Err(GssError { major: 1 << 16, text: "not Kerberos".to_owned() });
        };
        let principal = String::from_utf8(name.display()?).map_err(|_| GssError {
            major: 2 << 16,
            text: "the principal is not UTF-8".to_owned(),
        })?;
        let last = Some(reply).filter(|reply| !reply.is_empty());
        Ok(Progress::Complete { last, client: Client { principal, sid: sid_of(&name) } })
    }

    /// Integrity only.
    pub(crate) fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError> {
        Ok(self.context.wrap(message)?)
    }

    pub(crate) fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError> {
        Ok(self.context.unwrap(message)?)
    }
}

/// Returns the client's SID from the verified PAC of its ticket.
fn sid_of(name: &sys::Name) -> Option<Sid> {
    let read = |attribute, parse: fn(&[u8]) -> Option<Vec<u8>>| {
        Sid::from_bytes(&parse(&name.authenticated_attribute(attribute)?)?)
    };
    read(c"urn:mspac:logon-info", pac::sid_in_logon_info)
        .or_else(|| read(c"urn:mspac:upn-dns-info", pac::sid_in_upn_dns_info))
}
