//! Parses flag names, and reports the flags and keywords of the selected folder.

use posthouse_store::{Flags, Item};

use super::{CommandError, ImapSession, ResponseOutput, ResponseStream, SessionBackend};
use crate::codec::{ResponseCode, ResponseWriter, limits};

/// Parses flag names. \Recent is ignored, because clients cannot set it.
pub(super) fn parse(names: &[String]) -> Result<Flags, CommandError> {
    let mut flags = Flags::default();
    for name in names {
        match ResponseWriter::system_flag(name) {
            Some(bit) => flags.system |= bit,
            None if name.eq_ignore_ascii_case("\\Recent") => {}
            None if name.starts_with('\\') => {
                let known = ResponseWriter::all_system_flags();
                return Err(CommandError::Bad(
                    format!("unknown system flag {name}; valid flags are {known}").into(),
                ));
            }
            None if !flags.keywords.iter().any(|known| known.eq_ignore_ascii_case(name)) => {
                flags.keywords.push(name.clone());
            }
            None => {}
        }
    }
    flags.keywords.sort();
    if flags.keywords.len() > Flags::MAX_KEYWORDS {
        return Err(CommandError::no(ResponseCode::Limit, "too many keywords"));
    }
    Ok(flags)
}

impl<P: SessionBackend> ImapSession<P> {
    /// Sends FLAGS and PERMANENTFLAGS with the keywords that are in use (RFC 9051 §7.3.5).
    pub(super) fn report_keywords<W: ResponseStream>(
        &mut self,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        let view = self.view()?;
        let mut flags = ResponseWriter::all_system_flags();
        for keyword in &view.keywords {
            flags.push(' ');
            flags.push_str(keyword);
        }
        let w = &mut out.writer;
        w.untagged(format_args!("FLAGS ({flags})"));
        if view.read_only {
            w.untagged("OK [PERMANENTFLAGS ()] read-only mailbox");
        } else {
            w.untagged(format_args!("OK [PERMANENTFLAGS ({flags} \\*)] flags permitted"));
        }
        Ok(())
    }

    /// Sends FLAGS again if the item has a keyword that is new to the client. This must precede the
    /// response for the item.
    pub(super) fn report_new_keywords<W: ResponseStream>(
        &mut self,
        item: &Item,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        let known = &mut self.view()?.keywords;
        let before = known.len();
        for keyword in &item.flags.keywords {
            let is_known = known.iter().any(|other| other.eq_ignore_ascii_case(keyword));
            if !is_known && known.len() < limits::MAX_ADVERTISED_KEYWORDS {
                known.push(keyword.clone());
            }
        }
        if known.len() > before { self.report_keywords(out) } else { Ok(()) }
    }
}
