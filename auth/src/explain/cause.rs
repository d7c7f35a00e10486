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
    LockedOut,
    NotOffered,
    NtlmOnly,
    NtlmOld,
    NtlmAnonymous,
    NtlmUnbound,
    NtlmAltered,
    NtlmStale,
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
    NotKept,
    NotAuthorized,
    NotAllowedHere,
    SecondFactorWanted,
    SecondFactorWrong,
    AppPasswordNeeded,
    NewPassword,
    Busy,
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
        Self::LockedOut,
        Self::NotOffered,
        Self::NtlmOnly,
        Self::NtlmOld,
        Self::NtlmAnonymous,
        Self::NtlmUnbound,
        Self::NtlmAltered,
        Self::NtlmStale,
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
        Self::NotKept,
        Self::NotAuthorized,
        Self::NotAllowedHere,
        Self::SecondFactorWanted,
        Self::SecondFactorWrong,
        Self::AppPasswordNeeded,
        Self::NewPassword,
        Self::Busy,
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
                "The password is wrong.",
                "Let the user type it anew; look for a device that still has an old password.",
            ),
            Self::UnknownUser => (
                "No user has this name.",
                "Check the spelling; a name without a domain belongs to the primary domain. Look at the source's last reading if the user is new.",
            ),
            Self::NotMapped => (
                "The ticket is good, but no user of ours is this principal.",
                "Check that the user is within the source's search base and filter, and that the source was read since the user was made.",
            ),
            Self::SidMismatch => (
                "The domain controller authenticated a different user than the account that has this name: the SIDs differ.",
                "If the login name was reassigned, sync the source and have the user obtain a new ticket. Otherwise, look for a user whose userPrincipalName matches another user's sAMAccountName, and change one of the two.",
            ),
            Self::NoPac => (
                "The ticket has no verified PAC, so the SID of the Active Directory user cannot be checked.",
                "Have the user obtain a ticket with a PAC (kinit without --no-request-pac). If all users are affected, clear the NO_AUTH_DATA_REQUIRED flag (0x2000000) in userAccountControl of the account that holds the service principal names.",
            ),
            Self::Disabled => (
                "The account is disabled.",
                "Enable it where it was disabled: here, or in the directory. A shared mailbox stays disabled: people open it with their own names.",
            ),
            Self::Expired => (
                "The account has expired.",
                "Set a new end date in the directory (accountExpires).",
            ),
            Self::PasswordExpired => (
                "The password has expired or must be changed at the next sign-on.",
                "Let the user sign on to the web pages, which ask for a new one; where the source does not allow that, at a computer of the domain.",
            ),
            Self::LockedOut => (
                "There were too many failed sign-ons.",
                "Find where they came from, then unlock it (or wait until the lock ends); a lock of the directory is ended there.",
            ),
            Self::NotOffered => (
                "The mechanism is not offered on this connection.",
                "Let the client use TLS, or another mechanism; Kerberos needs a keytab.",
            ),
            Self::NtlmOnly => (
                "The client offered NTLM and no Kerberos ticket.",
                "The client got no ticket: check that it uses our full host name (not an address or an alias), that this name has a service principal (setspn -Q), and that the computer reaches a domain controller.",
            ),
            Self::NtlmOld => (
                "The client speaks LM or NTLMv1, which anybody who listens can break.",
                "Let the client use NTLMv2 (Windows: LmCompatibilityLevel 3 or higher), Kerberos, or a password under TLS.",
            ),
            Self::NtlmAnonymous => (
                "The client offered NTLM without a user.",
                "Give the client a name and a password; a service that runs as Local System has none.",
            ),
            Self::NtlmUnbound => (
                "The client does not bind NTLM to its TLS connection, so somebody in the middle could use it elsewhere.",
                "Update the client, or let it use Kerberos or a password; setting auth.ntlm.require_channel_binding to false lets it in, with that risk.",
            ),
            Self::NtlmAltered => (
                "The NTLM exchange does not fit together: it was altered, replayed, or made for another server.",
                "If it is always the same client, update it; otherwise look for who sits between it and this node.",
            ),
            Self::NtlmStale => (
                "The time in the NTLM response is too far from this node's clock.",
                "Set the client's clock and this node's by the same time server; a response that waited for minutes is made anew.",
            ),
            Self::NtlmByController => (
                "The domain controller does not allow this user to sign on here by NTLM.",
                "Look at the user's log-on hours and workstations, at the Protected Users group, and at the domain's policy \"Restrict NTLM\"; Kerberos may still be allowed.",
            ),
            Self::SmartcardOnly => (
                "The directory lets this user sign on with a smart card only.",
                "Let the user sign on by Kerberos with the card's ticket, or clear \"Smart card is required\" in the account.",
            ),
            Self::TicketsOnly => (
                "The directory takes no password of this account: it is in Protected Users, or a policy restricts it.",
                "Let the user sign on by Kerberos, or with an application password (posthouse auth app-password add); or take the account out of the group Protected Users or the authentication policy.",
            ),
            Self::LogOnHours => (
                "The directory does not let this user sign on at this time of day.",
                "Look at the log-on hours of the account in the directory.",
            ),
            Self::LogOnComputer => (
                "The directory lets this user sign on at some computers only.",
                "Add the domain controllers to the computers of the account (\"Log On To\"), since it is there that passwords are checked, or lift the restriction.",
            ),
            Self::LogOnRight => (
                "The user has no right to sign on at the domain controller.",
                "Look at the policy of the domain controllers: the user needs \"Access this computer from the network\", and must not be in \"Deny access to this computer from the network\".",
            ),
            Self::TooManyGroups => (
                "The user is in more groups than Windows can handle, about 1,000.",
                "Take the user out of some; groups within groups count, too.",
            ),
            Self::NoPassword => (
                "The directory has no password of this account.",
                "Set one in the directory, or let the user sign on by Kerberos.",
            ),
            Self::Gone => (
                "The account is gone from the directory, or the source's account for reading does not see it.",
                "If the user was removed by mistake, bring the entry back; if it was moved, look at the source's base and filter.",
            ),
            Self::NameOfAnother => (
                "In the directory somebody else has the name of this account.",
                "Read the source anew (posthouse source sync): users who were renamed get their new names here.",
            ),
            Self::NotLookedAt => (
                "The directory answered, and did not look at the password.",
                "It must let users sign on by simple binds under TLS; its own log tells more.",
            ),
            Self::Malformed => (
                "The client's message is not what the mechanism asks for.",
                "Update the client, or let it use another mechanism.",
            ),
            Self::ClockSkew => (
                "The clocks of the client and of this node differ by more than five minutes.",
                "Compare both with the domain controller's; let both follow the same time server.",
            ),
            Self::TicketTime => (
                "The ticket is not valid at this time.",
                "Check this node's clock first; then let the user sign off and on, which gets new tickets.",
            ),
            Self::OtherService => (
                "The ticket is for another service.",
                "Check the client's server type and whether an alias leads it to the wrong port.",
            ),
            Self::OtherHost => (
                "The ticket is for another host.",
                "Let the client use our host name; or register this name as a service principal (setspn -S) and make a keytab that has it.",
            ),
            Self::OtherRealm => (
                "The ticket is from a realm that the keytab has no key of.",
                "Add a keytab of that realm, or let the client use a host name that belongs to our realm.",
            ),
            Self::RealmLetters => (
                "The keytab writes the realm in other letters than the ticket: Kerberos tells capitals from small letters.",
                "Make the keytab anew with the realm as tickets have it, which is in capitals as a rule (imap/mail.example.test@EXAMPLE.TEST).",
            ),
            Self::NameNotInKeytab => (
                "The keytab has no key under the ticket's service name.",
                "Make a keytab that has this service principal, and upload it.",
            ),
            Self::OldTicket => (
                "The ticket is older than the keytab: it was made with an earlier key.",
                "Let the user sign off and on, or purge the tickets (klist purge); it ends by itself when the ticket expires. Keep old keys in a new keytab for a day. If new tickets are refused, too, another account has the service's name (setspn -Q).",
            ),
            Self::OldKeytab => (
                "The keytab is older than the ticket: the service account's password was changed since.",
                "Make a new keytab and upload it. If that does not help, another account has the service's name (setspn -Q).",
            ),
            Self::EncryptionType => (
                "The keytab has no key of the ticket's encryption type.",
                "Make the keytab with all AES types, or set the service account's msDS-SupportedEncryptionTypes to what the keytab has.",
            ),
            Self::WeakEncryption => (
                "The ticket is encrypted with RC4 or DES, which are not taken.",
                "Allow AES for the service account (msDS-SupportedEncryptionTypes 24), set its password anew so that AES keys are made, and make a new keytab.",
            ),
            Self::KeyDoesNotFit => (
                "Name, version and type fit, but the key does not.",
                "The service principal may be on two accounts (setspn -X finds duplicates), or the keytab was made for another account, or by ktpass without -rawsalt; make a new one.",
            ),
            Self::ChannelBinding => (
                "The client's TLS connection ends somewhere else than here.",
                "A proxy or a scanner that opens TLS stands between; if there should be none, somebody attacks.",
            ),
            Self::Replay => (
                "The same authenticator was sent twice.",
                "A client that repeats is broken; from another address it is an attack.",
            ),
            Self::DirectoryDown => (
                "No controller of the directory answered.",
                "Check the source's controllers, whether this node's DNS server knows their domain, their certificates and the network; tickets and local users work meanwhile.",
            ),
            Self::WeakSession => (
                "The session key of the client's ticket is RC4 or weaker, which is not taken.",
                "Let the client and the service account use AES (msDS-SupportedEncryptionTypes 24, no RC4 in the client's krb5.conf); as long as that cannot be, auth.kerberos.rc4 takes RC4.",
            ),
            Self::Certificate => (
                "The client's certificate is not believed, or it showed none.",
                "Register the certificate for the user, or give the user one of an authority in auth.certificates.authorities that names him by UPN or address; check its dates.",
            ),
            Self::Token => (
                "The client's access token is not accepted.",
                "Let the user sign on anew where the token comes from; check its dates and for whom it was made.",
            ),
            Self::NotKept => (
                "Nothing is kept here that SCRAM could prove the password by.",
                "A local user signs on once with the password (sign-on page, or PLAIN), and SCRAM works from then on; a user of a directory takes another mechanism.",
            ),
            Self::NotAuthorized => (
                "The client asked to act as somebody else, and may not.",
                "Leave the authorization name empty, or grant the right to the service account (posthouse auth proxy grant); nobody but a full administrator acts as an administrator.",
            ),
            Self::NotAllowedHere => (
                "A rule forbids this service to the user from this address.",
                "Look at the access rules (posthouse auth access list); let the user come from an allowed network, or change the rule.",
            ),
            Self::SecondFactorWanted => (
                "The password is right; the code of the second factor was not sent.",
                "Nothing: the page asks for it next.",
            ),
            Self::SecondFactorWrong => (
                "The code of the second factor is wrong, or was used before.",
                "Check the clock of the user's telephone; if it is lost, let the user take a recovery code, or turn the second factor off (posthouse auth totp off).",
            ),
            Self::AppPasswordNeeded => (
                "The account has a second factor, and this way to sign on cannot ask for it.",
                "Make an application password (posthouse auth app-password add) and let the user type it into the mail program; NTLM on the pages takes none: there, type the password and the code, or use a ticket.",
            ),
            Self::NewPassword => (
                "The old password is right, and the new one is not taken.",
                "Look at the rules: the settings auth.password.* for local users, those of the directory for others; the source's option password_change says whether and how its users change passwords here.",
            ),
            Self::Busy => (
                "Too many sign-ons were being checked at that moment.",
                "It passes by itself; if it does not, look for a flood of failures.",
            ),
            Self::Cancelled => ("The client gave up.", "Nothing, unless it happens always."),
            Self::Other => ("The Kerberos library refused the ticket.", "Its text says more."),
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
            AuthError::NotKept(_) => Self::NotKept,
            AuthError::NotAuthorized(_) => Self::NotAuthorized,
            AuthError::NotAllowedHere(_) => Self::NotAllowedHere,
            AuthError::SecondFactorWanted => Self::SecondFactorWanted,
            AuthError::SecondFactorWrong => Self::SecondFactorWrong,
            AuthError::AppPasswordNeeded => Self::AppPasswordNeeded,
            AuthError::NewPassword(_) => Self::NewPassword,
            AuthError::Cancelled => Self::Cancelled,
            AuthError::Busy => Self::Busy,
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
