//! Changes passwords at a KDC (RFC 3244) through the Kerberos C library, because `libgssapi` does
//! not cover this.
//!
//! Each operation has its own library context, and every allocation of the library is freed by the
//! guard that owns it. If no KDC responds, a call blocks for a very long time, so the caller must
//! limit both duration and concurrency.
#![allow(unsafe_code)]

use std::{
    ffi::{CStr, c_char, c_int, c_uint, c_void},
    ptr,
};

use zeroize::Zeroizing;

use super::GssError;
use crate::{AuthError, error::escaped, verify::password::VerifyError};

/// The service for which a KDC issues a ticket even if the password has expired.
const CHANGEPW_SERVICE: &CStr = c"kadmin/changepw";
/// The lifetime of the password change ticket.
const TICKET_LIFETIME_SECS: i32 = 300;
/// Result codes (RFC 3244 §2).
const SUCCESS: c_int = 0;
const SOFT_ERROR: c_int = 4;
const ACCESS_DENIED: c_int = 5;

#[repr(C)]
struct Data {
    magic: i32,
    length: c_uint,
    data: *mut c_char,
}

/// An oversized, opaque buffer for `krb5_creds`. Only the library accesses its contents.
#[repr(C, align(16))]
struct Creds([u8; 1024]);

#[link(name = "krb5")]
unsafe extern "C" {
    fn krb5_init_context(context: *mut *mut c_void) -> i32;
    fn krb5_free_context(context: *mut c_void);
    fn krb5_parse_name(
        context: *mut c_void,
        name: *const c_char,
        principal: *mut *mut c_void,
    ) -> i32;
    fn krb5_free_principal(context: *mut c_void, principal: *mut c_void);
    fn krb5_get_init_creds_opt_alloc(context: *mut c_void, options: *mut *mut c_void) -> i32;
    fn krb5_get_init_creds_opt_free(context: *mut c_void, options: *mut c_void);
    fn krb5_get_init_creds_opt_set_tkt_life(options: *mut c_void, seconds: i32);
    fn krb5_get_init_creds_opt_set_renew_life(options: *mut c_void, seconds: i32);
    fn krb5_get_init_creds_opt_set_forwardable(options: *mut c_void, forwardable: c_int);
    fn krb5_get_init_creds_opt_set_proxiable(options: *mut c_void, proxiable: c_int);
    fn krb5_get_init_creds_password(
        context: *mut c_void,
        creds: *mut Creds,
        client: *mut c_void,
        password: *const c_char,
        prompter: *const c_void,
        data: *mut c_void,
        start_time: i32,
        service: *const c_char,
        options: *mut c_void,
    ) -> i32;
    fn krb5_free_cred_contents(context: *mut c_void, creds: *mut Creds);
    fn krb5_change_password(
        context: *mut c_void,
        creds: *mut Creds,
        password: *const c_char,
        result: *mut c_int,
        result_name: *mut Data,
        result_text: *mut Data,
    ) -> i32;
    fn krb5_free_data_contents(context: *mut c_void, data: *mut Data);
    fn krb5_chpw_message(context: *mut c_void, text: *const Data, message: *mut *mut c_char)
    -> i32;
    fn krb5_free_string(context: *mut c_void, text: *mut c_char);
    fn krb5_get_error_message(context: *mut c_void, code: i32) -> *const c_char;
    fn krb5_free_error_message(context: *mut c_void, text: *const c_char);
}

/// Changes the password of `principal`. If the KDC rejects the new password, its message is
/// returned in [`AuthError::NewPassword`].
pub(crate) fn change(principal: &str, old: &str, new: &str) -> Result<(), VerifyError> {
    let new = c_string(new)?;
    ChangePwTicket::acquire(principal, old)?.change(&new)
}

struct Krb5Context(*mut c_void);

impl Krb5Context {
    fn open() -> Result<Self, VerifyError> {
        let mut context = ptr::null_mut();
        // SAFETY: the output is a live local; it is set if the call succeeds.
        match unsafe { krb5_init_context(&mut context) } {
            0 => Ok(Self(context)),
            code => Err(VerifyError::misconfigured(format!(
                "the Kerberos library returned error {code}"
            ))),
        }
    }

    fn check(&self, code: i32) -> Result<(), VerifyError> {
        if code == 0 {
            return Ok(());
        }
        // SAFETY: the context is alive. The message is NUL-terminated and owned by this function,
        // which copies it and frees it once.
        let text = unsafe {
            let text = krb5_get_error_message(self.0, code);
            let copy = CStr::from_ptr(text).to_string_lossy().into_owned();
            krb5_free_error_message(self.0, text);
            copy
        };
        Err(GssError { major: 0, text }.to_verify_error())
    }
}

impl Drop for Krb5Context {
    fn drop(&mut self) {
        // SAFETY: `open` created the context, and it is freed once, after everything that was
        // allocated in it.
        unsafe { krb5_free_context(self.0) }
    }
}

/// A ticket for changing a password. The library context is declared last so that it is dropped
/// last.
struct ChangePwTicket {
    /// The credentials are boxed so that they do not move while the library uses them.
    creds: Box<Creds>,
    library: Krb5Context,
}

impl Drop for ChangePwTicket {
    fn drop(&mut self) {
        // SAFETY: the credentials are all zero or were filled by the library in this context. Their
        // contents are freed once.
        unsafe { krb5_free_cred_contents(self.library.0, &mut *self.creds) }
    }
}

impl ChangePwTicket {
    fn acquire(principal: &str, password: &str) -> Result<Self, VerifyError> {
        let (name, password) = (c_string(principal)?, c_string(password)?);
        let library = Krb5Context::open()?;
        let mut ticket = Self { creds: Box::new(Creds([0; 1024])), library };
        let context = ticket.library.0;
        let (mut client, mut options) = (ptr::null_mut(), ptr::null_mut());
        // SAFETY: all pointers refer to live locals and NUL-terminated strings. `client` and
        // `options` are set only if their calls succeed, and are freed once after their last use.
        // There is no prompter, so any prompt fails.
        let code = unsafe {
            let mut code = krb5_parse_name(context, name.as_ptr(), &mut client);
            if code == 0 {
                code = krb5_get_init_creds_opt_alloc(context, &mut options);
            }
            if code == 0 {
                krb5_get_init_creds_opt_set_tkt_life(options, TICKET_LIFETIME_SECS);
                krb5_get_init_creds_opt_set_renew_life(options, 0);
                krb5_get_init_creds_opt_set_forwardable(options, 0);
                krb5_get_init_creds_opt_set_proxiable(options, 0);
                code = krb5_get_init_creds_password(
                    context,
                    &mut *ticket.creds,
                    client,
                    password.as_ptr(),
                    ptr::null(),
                    ptr::null_mut(),
                    0,
                    CHANGEPW_SERVICE.as_ptr(),
                    options,
                );
            }
            if !options.is_null() {
                krb5_get_init_creds_opt_free(context, options);
            }
            if !client.is_null() {
                krb5_free_principal(context, client);
            }
            code
        };
        ticket.library.check(code).map(|()| ticket)
    }

    fn change(&mut self, new: &SecretCString) -> Result<(), VerifyError> {
        let context = self.library.0;
        let empty = || Data { magic: 0, length: 0, data: ptr::null_mut() };
        let (mut result, mut name, mut text) = (0, empty(), empty());
        // SAFETY: all pointers refer to live locals. Both result strings are set by the library or
        // stay empty, and are freed once.
        let (code, words) = unsafe {
            let code = krb5_change_password(
                context,
                &mut *self.creds,
                new.as_ptr(),
                &mut result,
                &mut name,
                &mut text,
            );
            let words =
                if code == 0 && result != SUCCESS { result_message(context, &text) } else { None };
            krb5_free_data_contents(context, &mut name);
            krb5_free_data_contents(context, &mut text);
            (code, words)
        };
        self.library.check(code)?;
        match result {
            SUCCESS => Ok(()),
            SOFT_ERROR | ACCESS_DENIED => {
                let words = words.unwrap_or_else(|| "the directory gave no reason".to_owned());
                Err(VerifyError::Rejected(AuthError::NewPassword(words)))
            }
            other => {
                let text = format!("the KDC did not change the password (result {other})");
                Err(VerifyError::Rejected(AuthError::DirectoryDown(text)))
            }
        }
    }
}

/// Returns the KDC's result string as readable text. The library also decodes Active Directory's
/// binary format.
///
/// # Safety
/// `context` must be alive, and `text` must be empty or have been set by the library.
unsafe fn result_message(context: *mut c_void, text: &Data) -> Option<String> {
    let mut message = ptr::null_mut();
    // SAFETY: the caller upholds the contract above. The message is NUL-terminated and owned by
    // this function, which copies it and frees it once.
    let words = unsafe {
        // Heimdal ends its text with a NUL, for which the library would discard it. Active
        // Directory's binary format begins with one.
        let has_terminator =
            text.length > 1 && *text.data != 0 && *text.data.add(text.length as usize - 1) == 0;
        let text = Data { length: text.length - c_uint::from(has_terminator), ..*text };
        if krb5_chpw_message(context, &text, &mut message) != 0 || message.is_null() {
            return None;
        }
        let words = CStr::from_ptr(message).to_string_lossy().into_owned();
        krb5_free_string(context, message);
        words
    };
    let one_line = words.split_whitespace().collect::<Vec<_>>().join(" ");
    Some(escaped(one_line.trim_end_matches('.'))).filter(|words| !words.is_empty())
}

/// A NUL-terminated string that is zeroized on drop.
struct SecretCString(Zeroizing<Vec<u8>>);

impl SecretCString {
    fn as_ptr(&self) -> *const c_char {
        self.0.as_ptr().cast()
    }
}

fn c_string(text: &str) -> Result<SecretCString, VerifyError> {
    if text.contains('\0') {
        let text = "the user name or password contains NUL".to_owned();
        return Err(VerifyError::NotSent(AuthError::Malformed(text)));
    }
    let mut bytes = Zeroizing::new(Vec::with_capacity(text.len() + 1));
    bytes.extend_from_slice(text.as_bytes());
    bytes.push(0);
    Ok(SecretCString(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nul_bytes_fail_before_contacting_kdc() {
        for (name, old, new) in [("a\0b@R", "x", "y"), ("a@R", "x\0", "y"), ("a@R", "x", "\0y")] {
            let got = change(name, old, new);
            assert!(matches!(got, Err(VerifyError::NotSent(AuthError::Malformed(_)))), "{got:?}");
        }
        // This realm does not exist.
        assert!(change("a@NO-SUCH-REALM.INVALID", "x", "y").is_err());
    }
}
