mod identity;
mod instances;
mod rotation;
pub(crate) mod support;
mod traffic;
mod unauthenticated;
mod wire;
