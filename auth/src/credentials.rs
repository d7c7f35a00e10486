//! Management of passwords and other credentials, for the web UI and the CLI.

mod change_password;
#[cfg(test)]
mod change_password_tests;
mod derived;
mod manage;
mod new_password;
#[cfg(test)]
mod passkey_tests;
mod relink;
mod reset;
#[cfg(test)]
mod reset_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod totp_tests;
#[cfg(test)]
mod two_factor_policy_tests;
mod validate;

pub use change_password::PasswordChangeError;
pub(crate) use derived::backfill;
pub use new_password::NewPassword;
pub(crate) use validate::validate_new_password;
