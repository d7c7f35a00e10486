//! Management of passwords and other credentials, for the web UI and the CLI.

mod derived;
#[cfg(test)]
mod factor_tests;
mod manage;
mod new;
mod renew;
#[cfg(test)]
mod renew_tests;
#[cfg(test)]
mod tests;

pub(crate) use derived::complete;
pub use new::NewPassword;
pub use renew::Unchanged;
pub(crate) use renew::judge as judge_new;
