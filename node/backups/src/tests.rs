//! Plans from their first run to a restore.
