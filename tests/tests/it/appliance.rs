//! The class `appliance`: the image in an emulator, and the Debian package in a container. These
//! tests need root.

mod image;
mod package;
mod release;
mod units;
