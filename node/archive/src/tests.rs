//! The archive over real stores and a real directory.
