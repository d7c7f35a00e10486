//! The stepwise ticket exchanges of MIT Kerberos, which `libgssapi` does not cover. Nothing here
//! uses the network.
#![allow(unsafe_code)]

use std::{
    ffi::{CStr, CString, c_char, c_int, c_uint, c_void},
    ptr, slice,
};

use libgssapi_ldap3::credential::Cred;
use zeroize::Zeroizing;

/// The library's number for Kerberos error 0. The next 127 numbers are the protocol's errors.
const PROTOCOL_ERROR_BASE: i32 = -1_765_328_384;
/// KRB5_PRINCIPAL_PARSE_ENTERPRISE.
const PARSE_ENTERPRISE: c_int = 4;
/// KRB5_INIT_CREDS_STEP_FLAG_CONTINUE and KRB5_TKT_CREDS_STEP_FLAG_CONTINUE.
const CONTINUE: c_uint = 1;

type Handle = *mut c_void;

/// `krb5_data`.
#[repr(C)]
struct Data {
    magic: i32,
    length: c_uint,
    data: *mut c_char,
}

/// `krb5_creds` as a request, in which everything after the two principals is zero.
#[repr(C)]
struct CredentialRequest {
    magic: i32,
    client: Handle,
    server: Handle,
    rest: [u64; 64],
}

#[link(name = "krb5")]
unsafe extern "C" {
    fn krb5_init_context(context: *mut Handle) -> i32;
    fn krb5_free_context(context: Handle);
    fn krb5_get_error_message(context: Handle, code: i32) -> *const c_char;
    fn krb5_free_error_message(context: Handle, message: *const c_char);
    fn krb5_free_data_contents(context: Handle, data: *mut Data);
    fn krb5_parse_name_flags(
        context: Handle,
        name: *const c_char,
        flags: c_int,
        principal: *mut Handle,
    ) -> i32;
    fn krb5_free_principal(context: Handle, principal: Handle);
    fn krb5_cc_new_unique(
        context: Handle,
        kind: *const c_char,
        hint: *const c_char,
        cache: *mut Handle,
    ) -> i32;
    fn krb5_cc_get_principal(context: Handle, cache: Handle, principal: *mut Handle) -> i32;
    fn krb5_cc_destroy(context: Handle, cache: Handle) -> i32;
    fn krb5_get_init_creds_opt_alloc(context: Handle, options: *mut Handle) -> i32;
    fn krb5_get_init_creds_opt_free(context: Handle, options: Handle);
    fn krb5_get_init_creds_opt_set_canonicalize(options: Handle, canonicalize: c_int);
    fn krb5_get_init_creds_opt_set_forwardable(options: Handle, forwardable: c_int);
    fn krb5_get_init_creds_opt_set_proxiable(options: Handle, proxiable: c_int);
    fn krb5_get_init_creds_opt_set_renew_life(options: Handle, seconds: i32);
    fn krb5_get_init_creds_opt_set_out_ccache(
        context: Handle,
        options: Handle,
        cache: Handle,
    ) -> i32;
    fn krb5_init_creds_init(
        context: Handle,
        client: Handle,
        prompter: *const c_void,
        data: *mut c_void,
        start_time: i32,
        options: Handle,
        exchange: *mut Handle,
    ) -> i32;
    fn krb5_init_creds_set_password(
        context: Handle,
        exchange: Handle,
        password: *const c_char,
    ) -> i32;
    fn krb5_init_creds_set_service(context: Handle, exchange: Handle, name: *const c_char) -> i32;
    fn krb5_init_creds_step(
        context: Handle,
        exchange: Handle,
        reply: *mut Data,
        request: *mut Data,
        realm: *mut Data,
        flags: *mut c_uint,
    ) -> i32;
    fn krb5_init_creds_free(context: Handle, exchange: Handle);
    fn krb5_tkt_creds_init(
        context: Handle,
        cache: Handle,
        request: *mut CredentialRequest,
        options: i32,
        exchange: *mut Handle,
    ) -> i32;
    fn krb5_tkt_creds_step(
        context: Handle,
        exchange: Handle,
        reply: *mut Data,
        request: *mut Data,
        realm: *mut Data,
        flags: *mut c_uint,
    ) -> i32;
    fn krb5_tkt_creds_free(context: Handle, exchange: Handle);
}

#[link(name = "gssapi_krb5")]
unsafe extern "C" {
    fn gss_krb5_import_cred(
        minor: *mut u32,
        cache: Handle,
        keytab_principal: Handle,
        keytab: Handle,
        credential: *mut Handle,
    ) -> u32;
}

/// The service for which a ticket is requested.
#[derive(Clone, Copy)]
pub(super) enum Service<'a> {
    Named(&'a str),
    /// The service for which a KDC accepts an expired password (RFC 3244).
    PasswordChange,
}

/// A message for a KDC of `realm`.
pub(super) struct KdcRequest {
    pub(super) realm: String,
    pub(super) message: Vec<u8>,
}

pub(super) struct LibraryError {
    code: i32,
    pub(super) message: String,
}

impl LibraryError {
    /// Returns the error's number in RFC 4120 §7.5.9, if it has one.
    pub(super) fn protocol_code(&self) -> Option<i32> {
        self.code.checked_sub(PROTOCOL_ERROR_BASE).filter(|code| (0..128).contains(code))
    }

    #[cfg(test)]
    pub(super) fn from_protocol_code(code: i32) -> Self {
        Self { code: PROTOCOL_ERROR_BASE + code, message: String::new() }
    }

    fn contains_nul() -> Self {
        Self { code: 0, message: "the name or password contains NUL".to_owned() }
    }
}

/// An AS exchange and the TGS exchange that follows it, with the cache that receives their tickets.
/// Each handle is null until it has been created, and belongs to `context`.
pub(super) struct TicketExchange {
    context: Handle,
    cache: Handle,
    options: Handle,
    client: Handle,
    /// The client's name as the KDC has resolved it.
    canonical_client: Handle,
    /// The service of the TGS exchange, or null if none follows.
    server: Handle,
    as_exchange: Handle,
    tgs_exchange: Handle,
}

// SAFETY: a library context may move between threads. The type is not `Sync`, so calls never overlap.
unsafe impl Send for TicketExchange {}

impl TicketExchange {
    pub(super) fn new(
        client: &str,
        is_enterprise: bool,
        password: &str,
        service: Service<'_>,
    ) -> Result<Self, LibraryError> {
        let password = Zeroizing::new([password.as_bytes(), b"\0"].concat());
        let password =
            CStr::from_bytes_with_nul(&password).map_err(|_| LibraryError::contains_nul())?;
        let mut this = Self::open()?;
        this.client = this.parse(client, if is_enterprise { PARSE_ENTERPRISE } else { 0 })?;
        this.start_as_exchange(password, is_enterprise)?;
        match service {
            Service::Named(name) => this.server = this.parse(name, 0)?,
            Service::PasswordChange => {
                let name = c"kadmin/changepw".as_ptr();
                // SAFETY: both handles are valid, and the library copies the name.
                let code =
                    unsafe { krb5_init_creds_set_service(this.context, this.as_exchange, name) };
                this.check(code)?;
            }
        }
        Ok(this)
    }

    fn open() -> Result<Self, LibraryError> {
        let null = ptr::null_mut();
        let mut context = null;
        // SAFETY: the output is a live local, which is set if the call succeeds.
        let code = unsafe { krb5_init_context(&mut context) };
        if code != 0 {
            let message = format!("the Kerberos library returned error {code}");
            return Err(LibraryError { code, message });
        }
        Ok(Self {
            context,
            cache: null,
            options: null,
            client: null,
            canonical_client: null,
            server: null,
            as_exchange: null,
            tgs_exchange: null,
        })
    }

    /// Returns a principal, which the caller must store in a field so that it is freed.
    fn parse(&self, name: &str, flags: c_int) -> Result<Handle, LibraryError> {
        let name = CString::new(name).map_err(|_| LibraryError::contains_nul())?;
        let mut principal = ptr::null_mut();
        // SAFETY: the context is valid, and the name and the output are live locals.
        let code =
            unsafe { krb5_parse_name_flags(self.context, name.as_ptr(), flags, &mut principal) };
        self.check(code).map(|()| principal)
    }

    fn start_as_exchange(
        &mut self,
        password: &CStr,
        canonicalize: bool,
    ) -> Result<(), LibraryError> {
        let (context, null) = (self.context, ptr::null_mut());
        // SAFETY: each handle is used only after its creation has succeeded. The options and the
        // cache outlive the exchange, which copies the password. There is no prompter.
        unsafe {
            let code =
                krb5_cc_new_unique(context, c"MEMORY".as_ptr(), ptr::null(), &mut self.cache);
            self.check(code)?;
            let code = krb5_get_init_creds_opt_alloc(context, &mut self.options);
            self.check(code)?;
            let (client, options) = (self.client, self.options);
            krb5_get_init_creds_opt_set_canonicalize(options, canonicalize.into());
            // A KDC may refuse these options, and `krb5.conf` may ask for them.
            krb5_get_init_creds_opt_set_forwardable(options, 0);
            krb5_get_init_creds_opt_set_proxiable(options, 0);
            krb5_get_init_creds_opt_set_renew_life(options, 0);
            self.check(krb5_get_init_creds_opt_set_out_ccache(context, options, self.cache))?;
            let code = krb5_init_creds_init(
                context,
                client,
                null,
                null,
                0,
                options,
                &mut self.as_exchange,
            );
            self.check(code)?;
            self.check(krb5_init_creds_set_password(context, self.as_exchange, password.as_ptr()))
        }
    }

    fn start_tgs_exchange(&mut self) -> Result<(), LibraryError> {
        let (context, cache) = (self.context, self.cache);
        // SAFETY: the handles are valid. The library copies the request, whose zeroed remainder is
        // larger than that of `krb5_creds`.
        unsafe {
            let code = krb5_cc_get_principal(context, cache, &mut self.canonical_client);
            self.check(code)?;
            let (client, server) = (self.canonical_client, self.server);
            let mut request = CredentialRequest { magic: 0, client, server, rest: [0; 64] };
            let code = krb5_tkt_creds_init(context, cache, &mut request, 0, &mut self.tgs_exchange);
            self.check(code)
        }
    }

    /// Returns whether the KDC has accepted the password.
    pub(super) fn has_tgt(&self) -> bool {
        !self.tgs_exchange.is_null()
    }

    /// Processes the KDC's reply, which is empty at first. Returns the next request, or `None` once
    /// the cache holds the ticket.
    pub(super) fn step(&mut self, reply: &[u8]) -> Result<Option<KdcRequest>, LibraryError> {
        let request = self.step_current_exchange(reply)?;
        if request.is_some() || self.has_tgt() || self.server.is_null() {
            return Ok(request);
        }
        self.start_tgs_exchange()?;
        self.step_current_exchange(&[])
    }

    fn step_current_exchange(&mut self, reply: &[u8]) -> Result<Option<KdcRequest>, LibraryError> {
        let data = |length, data| Data { magic: 0, length, data };
        let length = c_uint::try_from(reply.len()).unwrap_or(0);
        let mut reply = data(length, reply.as_ptr().cast_mut().cast());
        let (mut message, mut realm) = (data(0, ptr::null_mut()), data(0, ptr::null_mut()));
        let (context, mut flags) = (self.context, 0);
        // SAFETY: the handles are valid, and the library only reads the reply. Both outputs are
        // empty or were allocated by the library.
        let (code, message, realm) = unsafe {
            let (reply, flags) = (&raw mut reply, &raw mut flags);
            let (out, to) = (&raw mut message, &raw mut realm);
            let code = match self.has_tgt() {
                true => krb5_tkt_creds_step(context, self.tgs_exchange, reply, out, to, flags),
                false => krb5_init_creds_step(context, self.as_exchange, reply, out, to, flags),
            };
            (code, take(context, message), take(context, realm))
        };
        self.check(code)?;
        let realm = String::from_utf8_lossy(&realm).into_owned();
        Ok((flags & CONTINUE != 0).then_some(KdcRequest { realm, message }))
    }

    /// Returns a GSS-API credential for the cache, which is emptied when `self` is dropped.
    pub(super) fn credential(&self) -> Result<Cred, String> {
        let (mut minor, mut credential, null) = (0, ptr::null_mut(), ptr::null_mut());
        // SAFETY: the cache is valid, and the library opens its own handle to it.
        let major =
            unsafe { gss_krb5_import_cred(&mut minor, self.cache, null, null, &mut credential) };
        match major {
            0 => Ok(Cred::from(credential.cast())),
            _ => Err(format!("the Kerberos library returned error {major}.{minor}")),
        }
    }

    fn check(&self, code: i32) -> Result<(), LibraryError> {
        if code == 0 {
            return Ok(());
        }
        // SAFETY: the context is valid. The message ends with NUL, and is copied and freed once.
        let message = unsafe {
            let text = krb5_get_error_message(self.context, code);
            let copy = CStr::from_ptr(text).to_string_lossy().into_owned();
            krb5_free_error_message(self.context, text);
            copy
        };
        Err(LibraryError { code, message: crate::error::sanitize_message(&message) })
    }
}

/// Copies and frees an output of the library.
///
/// # Safety
/// `context` must be valid, and `data` must be empty or have been allocated by the library.
unsafe fn take(context: Handle, mut data: Data) -> Vec<u8> {
    if data.data.is_null() {
        return Vec::new();
    }
    // SAFETY: the library has stored `length` bytes at `data`.
    unsafe {
        let bytes = slice::from_raw_parts(data.data.cast::<u8>(), data.length as usize).to_vec();
        krb5_free_data_contents(context, &mut data);
        bytes
    }
}

impl Drop for TicketExchange {
    fn drop(&mut self) {
        // SAFETY: each handle is freed once, before those on which it depends. All of these
        // functions except `krb5_cc_destroy` accept null.
        unsafe {
            krb5_tkt_creds_free(self.context, self.tgs_exchange);
            krb5_init_creds_free(self.context, self.as_exchange);
            krb5_get_init_creds_opt_free(self.context, self.options);
            for principal in [self.client, self.canonical_client, self.server] {
                krb5_free_principal(self.context, principal);
            }
            if !self.cache.is_null() {
                krb5_cc_destroy(self.context, self.cache);
            }
            krb5_free_context(self.context);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVICE: Service<'_> = Service::Named("ldap/dc1.ad.test@AD.TEST");

    #[test]
    fn first_request_goes_to_the_realm_of_the_client() {
        for (client, is_enterprise) in [("alice@AD.TEST", false), ("a@b.test@AD.TEST", true)] {
            let mut exchange =
                TicketExchange::new(client, is_enterprise, "p", SERVICE).ok().unwrap();
            let request = exchange.step(&[]).ok().flatten().unwrap();
            // AS-REQ is [APPLICATION 10].
            assert_eq!((request.realm.as_str(), request.message[0]), ("AD.TEST", 0x6a));
            assert!(exchange.step(b"no Kerberos message").is_err() && !exchange.has_tgt());
        }
    }

    #[test]
    fn nul_is_rejected() {
        for (client, password) in [("a\0b@AD.TEST", "p"), ("a@AD.TEST", "p\0q")] {
            assert!(TicketExchange::new(client, false, password, SERVICE).is_err());
        }
    }
}
