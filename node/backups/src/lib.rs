//! Backups by a timetable, and getting things back from them.
#![forbid(unsafe_code)]
