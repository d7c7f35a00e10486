//! The causes of failed logins, each with a description and a remedy. These texts are defined only
//! here.

use crate::{AuthError, DirectoryAuthError, NtlmError};

/// The cause of a failed login, in enough detail for an administrator to act on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureCause {
    WrongPassword,
    UnknownUser,
    NotMapped,
    SidMismatch,
    NoPac,
    Disabled,
    Expired,
    PasswordExpired,
    OneTimePasswordExpired,
    PasswordReported,
    OutdatedTicket,
    OutdatedCredential,
    LockedOut,
    NotOffered,
    NtlmOnly,
    NtlmOld,
    NtlmAnonymous,
    NtlmUnbound,
    NtlmAltered,
    NtlmStale,
    NtlmName,
    NtlmByController,
    SmartcardOnly,
    TicketsOnly,
    LogOnHours,
    LogOnComputer,
    LogOnRight,
    TooManyGroups,
    NoPassword,
    Gone,
    NameOfAnother,
    NotLookedAt,
    Malformed,
    ClockSkew,
    TicketTime,
    OtherService,
    OtherHost,
    OtherRealm,
    RealmLetters,
    NameNotInKeytab,
    OldTicket,
    OldKeytab,
    EncryptionType,
    WeakEncryption,
    KeyDoesNotFit,
    ChannelBinding,
    Replay,
    DirectoryDown,
    WeakSession,
    Certificate,
    Token,
    Passkey,
    NotKept,
    NotAuthorized,
    NotAllowedHere,
    ProtocolDisabled,
    SecondFactorWanted,
    SecondFactorWrong,
    AppPasswordNeeded,
    NewPassword,
    Busy,
    ConfigurationUnavailable,
    Cancelled,
    Other,
}

impl FailureCause {
    /// All causes, for the guide.
    #[cfg(test)]
    pub(crate) const ALL: &[Self] = &[
        Self::WrongPassword,
        Self::UnknownUser,
        Self::NotMapped,
        Self::SidMismatch,
        Self::NoPac,
        Self::Disabled,
        Self::Expired,
        Self::PasswordExpired,
        Self::OneTimePasswordExpired,
        Self::PasswordReported,
        Self::OutdatedTicket,
        Self::OutdatedCredential,
        Self::LockedOut,
        Self::NotOffered,
        Self::NtlmOnly,
        Self::NtlmOld,
        Self::NtlmAnonymous,
        Self::NtlmUnbound,
        Self::NtlmAltered,
        Self::NtlmStale,
        Self::NtlmName,
        Self::NtlmByController,
        Self::SmartcardOnly,
        Self::TicketsOnly,
        Self::LogOnHours,
        Self::LogOnComputer,
        Self::LogOnRight,
        Self::TooManyGroups,
        Self::NoPassword,
        Self::Gone,
        Self::NameOfAnother,
        Self::NotLookedAt,
        Self::Malformed,
        Self::ClockSkew,
        Self::TicketTime,
        Self::OtherService,
        Self::OtherHost,
        Self::OtherRealm,
        Self::RealmLetters,
        Self::NameNotInKeytab,
        Self::OldTicket,
        Self::OldKeytab,
        Self::EncryptionType,
        Self::WeakEncryption,
        Self::KeyDoesNotFit,
        Self::ChannelBinding,
        Self::Replay,
        Self::DirectoryDown,
        Self::WeakSession,
        Self::Certificate,
        Self::Token,
        Self::Passkey,
        Self::NotKept,
        Self::NotAuthorized,
        Self::NotAllowedHere,
        Self::ProtocolDisabled,
        Self::SecondFactorWanted,
        Self::SecondFactorWrong,
        Self::AppPasswordNeeded,
        Self::NewPassword,
        Self::Busy,
        Self::ConfigurationUnavailable,
        Self::Cancelled,
        Self::Other,
    ];

    /// Returns the code under which the guide lists the cause, such as `wrong-password`. The code
    /// is derived from the variant name and does not change with the description.
    pub(crate) fn code(self) -> String {
        let mut code = String::new();
        for letter in format!("{self:?}").chars() {
            if letter.is_ascii_uppercase() && !code.is_empty() {
                code.push('-');
            }
            code.push(letter.to_ascii_lowercase());
        }
        code
    }

    /// Returns the description of the cause and its remedy.
    pub(crate) const fn description_and_remedy(self) -> (&'static str, &'static str) {
        match self {
            Self::WrongPassword => (
                "The password is incorrect.",
                "Have the user enter the password again. Check for a device that still uses an \
                 old password.",
            ),
            Self::UnknownUser => (
                "No user has this name.",
                "Check the spelling. A name that exists in several domains, none of them the \
                 primary one, needs its domain. For a directory user, check the search base, the \
                 filter and the last synchronisation of the connection.",
            ),
            Self::NotMapped => (
                "The ticket is valid, but its principal does not match any user.",
                "Check that the user is within the search base and filter of the directory \
                 connection, and that the directory has been synchronised since the user was \
                 created.",
            ),
            Self::SidMismatch => (
                "The domain controller authenticated a different user than the account that has this name: the SIDs differ.",
                "If the login name was reassigned, synchronise the directory and have the user \
                 obtain a new ticket. Otherwise, look for a user whose userPrincipalName matches \
                 another user's sAMAccountName, and change one of the two.",
            ),
            Self::NoPac => (
                "The ticket has no verified PAC, so the SID of the Active Directory user cannot be checked.",
                "Have the user obtain a ticket with a PAC (kinit without --no-request-pac). If all users are affected, clear the NO_AUTH_DATA_REQUIRED flag (0x2000000) in userAccountControl of the account that holds the service principal names.",
            ),
            Self::Disabled => (
                "The account is disabled.",
                "Enable the account where it was disabled: in Posthouse or in the directory. \
                 Some KDCs report a locked account in the same way; unlock it in the directory. The \
                 account of a shared mailbox stays disabled; users open it with their own \
                 credentials.",
            ),
            Self::Expired => (
                "The account has expired.",
                "Change or remove the expiry date (posthouse user set NAME expires=never). For a \
                 synchronised user, change it in the directory (accountExpires).",
            ),
            Self::PasswordExpired => (
                "The password has expired or must be changed at the next sign-in.",
                "Have the user sign in with a web browser, which prompts for a new password. If \
                 the directory connection does not allow password changes, the user must change \
                 it on a domain-joined computer.",
            ),
            Self::OneTimePasswordExpired => (
                "The help desk's password was not replaced within three days.",
                "Reset the password again.",
            ),
            Self::PasswordReported => (
                "The account was secured, and this sign-in may have used the stolen password.",
                "Reset the password in the directory. For an hour after that, NTLM is refused, and \
                 the new password works only if this node reaches a domain controller on port 88.",
            ),
            Self::OutdatedTicket => (
                "The ticket was obtained before the user's password was changed.",
                "Have the user lock the computer and unlock it with the new password, or run kinit.",
            ),
            Self::OutdatedCredential => (
                "The app password, passkey or registered certificate is older than the user's \
                 password.",
                "Have the user create a new app password, register the certificate again, or enter \
                 the new password when using the passkey.",
            ),
            Self::LockedOut => (
                "There were too many failed sign-in attempts.",
                "Find the source of the attempts, then unlock the account or address, or wait \
                 until the lockout expires. A lockout in the directory must be cleared in the \
                 directory.",
            ),
            Self::NotOffered => (
                "The mechanism is not offered on this connection.",
                "Configure the client to use TLS or another mechanism. Kerberos requires a keytab.",
            ),
            Self::NtlmOnly => (
                "The client offered NTLM instead of a Kerberos ticket.",
                "The client could not obtain a ticket. Check that it uses the server's fully \
                 qualified host name (not an IP address or an alias), that this name has a \
                 service principal name (setspn -Q), and that the computer can reach a domain \
                 controller.",
            ),
            Self::NtlmOld => (
                "The client uses LM or NTLMv1, which an eavesdropper can break.",
                "Configure the client to use NTLMv2 (Windows: LmCompatibilityLevel 3 or higher), \
                 Kerberos, or a password over TLS.",
            ),
            Self::NtlmAnonymous => (
                "The client attempted anonymous NTLM authentication.",
                "Configure a user name and password in the client. A service that runs as Local \
                 System has neither.",
            ),
            Self::NtlmUnbound => (
                "The client does not use NTLM channel binding, so a man in the middle could relay \
                 the authentication.",
                "Update the client, or configure it to use Kerberos or a password. Turning off \
                 auth.ntlm.require_channel_binding, or auth.ntlm.mail_require_channel_binding for \
                 a mail client, admits the client but allows relay attacks.",
            ),
            Self::NtlmAltered => (
                "The NTLM exchange is inconsistent: it was altered, replayed, or intended for \
                 another server.",
                "If it is always the same client, update it. Otherwise, look for a man in the \
                 middle between the client and this node.",
            ),
            Self::NtlmStale => (
                "The timestamp in the NTLM response differs too much from this node's clock.",
                "Synchronise the clocks of the client and this node with the same time server. If \
                 the response was delayed by several minutes, have the user sign in again.",
            ),
            Self::NtlmName => (
                "The account exists in Posthouse, but the domain controller does not know the \
                 name that the client sent. NTLM accepts an email address only if it is also the \
                 UPN.",
                "Enter the UPN or DOMAIN\\user in the client. If it is already entered, check \
                 whether the user was renamed or deleted in the directory.",
            ),
            Self::NtlmByController => (
                "The domain controller does not allow this user to sign in to this server with \
                 NTLM.",
                "Check the user's logon hours and workstations, the Protected Users group, and \
                 the \"Restrict NTLM\" policies of the Active Directory domain. Kerberos may \
                 still be allowed.",
            ),
            Self::SmartcardOnly => (
                "The directory requires this user to sign in with a smart card.",
                "Have the user sign in with the Kerberos ticket obtained with the smart card, or \
                 clear \"Smart card is required\" on the account.",
            ),
            Self::TicketsOnly => (
                "The directory does not accept a password for this account: it is in Protected \
                 Users, or a policy restricts it.",
                "Have the user sign in with Kerberos or an app password (posthouse auth \
                 app-password add), or remove the account from the Protected Users group or the \
                 authentication policy.",
            ),
            Self::LogOnHours => (
                "The directory does not allow this user to sign in at this time of day.",
                "Check the logon hours of the account in the directory.",
            ),
            Self::LogOnComputer => (
                "The directory allows this user to sign in on certain computers only.",
                "Add the domain controllers to the account's \"Log On To\" list, because \
                 passwords are verified there, or remove the restriction.",
            ),
            Self::LogOnRight => (
                "The user does not have the right to sign in to the domain controller.",
                "Check the domain controllers' policy: the user needs \"Access this computer from \
                 the network\" and must not be listed in \"Deny access to this computer from the \
                 network\".",
            ),
            Self::TooManyGroups => (
                "The user is a member of more groups than Windows supports (about 1,000).",
                "Remove the user from some groups. Nested groups count towards the limit.",
            ),
            Self::NoPassword => (
                "The account has no password in the directory.",
                "Set a password in the directory, or have the user sign in with Kerberos.",
            ),
            Self::Gone => (
                "The account no longer exists in the directory, or the bind account of the \
                 directory connection cannot see it.",
                "If the user was deleted by mistake, restore the entry. If it was moved, check \
                 the search base and filter of the directory connection.",
            ),
            Self::NameOfAnother => (
                "The name of this account now belongs to a different user in the directory.",
                "Synchronise the directory (posthouse source sync) so that renamed users get \
                 their new names.",
            ),
            Self::NotLookedAt => (
                "The directory responded but did not verify the password.",
                "The directory must allow simple binds over TLS. See its log for details.",
            ),
            Self::Malformed => (
                "The client's message is not valid for the mechanism.",
                "Update the client, or configure it to use another mechanism.",
            ),
            Self::ClockSkew => (
                "The clocks of the client and of this node differ by more than five minutes.",
                "Compare both clocks with that of the domain controller, and synchronise them \
                 with the same time server.",
            ),
            Self::TicketTime => (
                "The ticket has expired or is not yet valid.",
                "Check this node's clock first. Then have the user sign out of the computer and \
                 sign in again to obtain new tickets.",
            ),
            Self::OtherService => (
                "The ticket is for another service.",
                "Check the server type in the client, and whether an alias directs the client to \
                 the wrong port.",
            ),
            Self::OtherHost => (
                "The ticket is for another host.",
                "Configure the client to use the server's host name, or register the other name \
                 as a service principal name (setspn -S) and create a keytab that contains it.",
            ),
            Self::OtherRealm => (
                "The keytab has no key for the ticket's realm.",
                "Add a keytab for that realm, or configure the client to use a host name in the \
                 server's realm.",
            ),
            Self::RealmLetters => (
                "The realm in the keytab differs from the realm in the ticket only in case. \
                 Kerberos realm names are case-sensitive.",
                "Create the keytab again with the realm as it appears in tickets, which is \
                 normally upper case (imap/mail.example.test@EXAMPLE.TEST).",
            ),
            Self::NameNotInKeytab => (
                "The keytab has no key for the ticket's service principal.",
                "Create a keytab that contains this service principal, and upload it.",
            ),
            Self::OldTicket => (
                "The ticket is older than the keytab: it was encrypted with an earlier key.",
                "Have the user sign out of the computer and sign in again, or purge the tickets \
                 (klist purge). Otherwise the error stops when the ticket expires. Keep the old \
                 keys in a new keytab for a day. If new tickets are also rejected, another \
                 account has the service principal name (setspn -Q).",
            ),
            Self::OldKeytab => (
                "The keytab is older than the ticket: the service account's password has changed \
                 since the keytab was created.",
                "Create a new keytab and upload it. If that does not help, another account has \
                 the service principal name (setspn -Q).",
            ),
            Self::EncryptionType => (
                "The keytab has no key of the ticket's encryption type.",
                "Create the keytab with all AES types, or set the service account's \
                 msDS-SupportedEncryptionTypes to the types in the keytab.",
            ),
            Self::WeakEncryption => (
                "The ticket is encrypted with RC4 or DES, which are not accepted.",
                "Enable AES for the service account (msDS-SupportedEncryptionTypes 24), reset its \
                 password to generate AES keys, and create a new keytab.",
            ),
            Self::KeyDoesNotFit => (
                "The principal, key version and encryption type match, but the key does not.",
                "The service principal name may be registered on two accounts (setspn -X finds \
                 duplicates), or the keytab was created for another account or by ktpass without \
                 -rawsalt. Create a new keytab.",
            ),
            Self::ChannelBinding => (
                "The client's TLS connection does not terminate at this node.",
                "A proxy or scanner is intercepting TLS. If none is expected, this is a \
                 man-in-the-middle attack.",
            ),
            Self::Replay => (
                "The same authenticator was sent twice.",
                "A client that resends an authenticator is faulty. A replay from another IP \
                 address indicates an attack.",
            ),
            Self::DirectoryDown => (
                "No domain controller responded.",
                "Check the domain controllers of the directory connection, their certificates, \
                 the network, and whether this node's DNS server resolves their domain. Kerberos \
                 tickets and local users are not affected.",
            ),
            Self::WeakSession => (
                "The session key of the client's ticket uses RC4 or a weaker type, which is not \
                 accepted.",
                "Enable AES for the client and the service account (msDS-SupportedEncryptionTypes \
                 24, no RC4 in the client's krb5.conf). Until that is possible, auth.kerberos.rc4 \
                 allows RC4.",
            ),
            Self::Certificate => (
                "The client certificate is missing, revoked or not trusted.",
                "Register the certificate for the user, or issue one that contains the user's UPN \
                 or email address from a CA in auth.certificates.trusted_cas. Check its validity \
                 period, and that the nodes can fetch a current revocation list from a URL in it.",
            ),
            Self::Token => (
                "The identity provider's token was rejected, or matches no account.",
                "Run a trial sign-in under Authentication › OpenID Connect. For a mail client, also \
                 check the audience and scope of its access token.",
            ),
            Self::Passkey => (
                "The passkey was rejected.",
                "Have the user open the public URL and try again. A passkey that was removed must \
                 be registered again.",
            ),
            Self::NotKept => (
                "No SCRAM keys are stored for this user.",
                "A local user must sign in once with the password (on the sign-in page or with \
                 PLAIN) before SCRAM works. A directory user must use another mechanism.",
            ),
            Self::NotAuthorized => (
                "The client is not authorised to act as the requested user.",
                "Leave the authorization identity empty, or grant the right to the service \
                 account (posthouse auth proxy grant). Only a full administrator can act as an \
                 administrator.",
            ),
            Self::NotAllowedHere => (
                "An access rule denies this service to the user from this IP address.",
                "Check the access rules (posthouse auth access list). Have the user connect from \
                 an allowed network, or change the rule.",
            ),
            Self::ProtocolDisabled => (
                "This protocol is turned off for the user.",
                "Have the user connect with another protocol, or turn it on (for example, \
                 posthouse user set NAME protocols.pop3=true).",
            ),
            Self::SecondFactorWanted => (
                "The password is correct, but no two-factor authentication code was sent.",
                "The sign-in was not completed. If the user did not start it, somebody else knows \
                 the password, and it must be changed.",
            ),
            Self::SecondFactorWrong => (
                "The two-factor authentication code is incorrect or has already been used.",
                "Check the clock of the user's phone. If the phone is lost, have the user enter a \
                 recovery code, or disable two-factor authentication (posthouse auth totp off).",
            ),
            Self::AppPasswordNeeded => (
                "The account uses two-factor authentication, and this sign-in method cannot \
                 prompt for a code.",
                "Create an app password (posthouse auth app-password add) and have the user enter \
                 it in the mail client. NTLM in a web browser does not accept app passwords; use \
                 the password and code, or a Kerberos ticket.",
            ),
            Self::NewPassword => (
                "The current password is correct, but the new password was rejected.",
                "Check the password policy: the auth.password.* settings for local users, or the \
                 directory's policy for directory users. The password_change option of the \
                 directory connection controls whether and how its users can change passwords in \
                 Posthouse.",
            ),
            Self::Busy => (
                "Too many sign-in attempts were being verified at the same time.",
                "This condition is temporary. If it persists, check for a flood of failed \
                 sign-ins.",
            ),
            Self::ConfigurationUnavailable => (
                "The node's configuration was out of date, or the cluster responded too slowly.",
                "This condition is temporary. If it persists, check the cluster status.",
            ),
            Self::Cancelled => (
                "The client cancelled the authentication.",
                "No action is needed unless it happens on every attempt.",
            ),
            Self::Other => (
                "The Kerberos library rejected the ticket.",
                "See the library's error message for details.",
            ),
        }
    }

    /// Returns the cause that the error alone indicates.
    pub(crate) fn from_error(reason: &AuthError) -> Self {
        match reason {
            AuthError::WrongPassword => Self::WrongPassword,
            AuthError::UnknownUser => Self::UnknownUser,
            AuthError::NotMapped(_) => Self::NotMapped,
            AuthError::SidMismatch(..) => Self::SidMismatch,
            AuthError::NoPac(_) => Self::NoPac,
            AuthError::Disabled(_) => Self::Disabled,
            AuthError::Expired => Self::Expired,
            AuthError::PasswordExpired => Self::PasswordExpired,
            AuthError::OneTimePasswordExpired => Self::OneTimePasswordExpired,
            AuthError::PasswordReported => Self::PasswordReported,
            AuthError::OutdatedTicket => Self::OutdatedTicket,
            AuthError::OutdatedCredential => Self::OutdatedCredential,
            AuthError::LockedOut(_) => Self::LockedOut,
            AuthError::NotAvailable(what) if what == "NTLM" => Self::NtlmOnly,
            AuthError::NotAvailable(_) => Self::NotOffered,
            AuthError::Malformed(_) => Self::Malformed,
            AuthError::ClockSkew(_) => Self::ClockSkew,
            AuthError::WrongService(_) => Self::OtherService,
            AuthError::NoKey(_) => Self::NameNotInKeytab,
            AuthError::TicketTime(_) => Self::TicketTime,
            AuthError::ChannelBinding => Self::ChannelBinding,
            AuthError::Replay => Self::Replay,
            AuthError::DirectoryDown(_) => Self::DirectoryDown,
            AuthError::WeakEncryption(_) => Self::WeakSession,
            AuthError::Certificate(_) => Self::Certificate,
            AuthError::Token(_) => Self::Token,
            AuthError::Passkey(_) => Self::Passkey,
            AuthError::NotKept(_) => Self::NotKept,
            AuthError::NotAuthorized(_) => Self::NotAuthorized,
            AuthError::NotAllowedHere(_) => Self::NotAllowedHere,
            AuthError::ProtocolDisabled(_) => Self::ProtocolDisabled,
            AuthError::SecondFactorWanted => Self::SecondFactorWanted,
            AuthError::SecondFactorWrong => Self::SecondFactorWrong,
            AuthError::AppPasswordNeeded => Self::AppPasswordNeeded,
            AuthError::NewPassword(_) => Self::NewPassword,
            AuthError::Cancelled => Self::Cancelled,
            AuthError::Busy => Self::Busy,
            AuthError::ConfigurationUnavailable(_) => Self::ConfigurationUnavailable,
            AuthError::Ntlm(refusal) => match refusal {
                NtlmError::OldVersion => Self::NtlmOld,
                NtlmError::Anonymous => Self::NtlmAnonymous,
                NtlmError::NoChannelBinding => Self::NtlmUnbound,
                NtlmError::Altered(_) => Self::NtlmAltered,
                NtlmError::Stale(_) => Self::NtlmStale,
                NtlmError::ByController(_) => Self::NtlmByController,
                NtlmError::SmartcardOnly => Self::SmartcardOnly,
            },
            AuthError::Directory(refusal) => match refusal {
                DirectoryAuthError::TicketsOnly => Self::TicketsOnly,
                DirectoryAuthError::Hours => Self::LogOnHours,
                DirectoryAuthError::Computer => Self::LogOnComputer,
                DirectoryAuthError::Right => Self::LogOnRight,
                DirectoryAuthError::TooManyGroups => Self::TooManyGroups,
                DirectoryAuthError::NoPassword => Self::NoPassword,
                DirectoryAuthError::Gone => Self::Gone,
                DirectoryAuthError::NameOfAnother => Self::NameOfAnother,
                DirectoryAuthError::NotLookedAt(_) => Self::NotLookedAt,
            },
            AuthError::Kerberos(_) => Self::Other,
        }
    }
}
