//! Classifies a file by its name and its declared media type.

use super::Kind;

/// Extensions of files that Windows, macOS or Linux execute on a click, or that launch other
/// programs.
const PROGRAMS: &str = "appref-ms appx appxbundle application bat chm cmd com command cpl dmg exe gadget hlp hta img inf iso jar jnlp \
    js jse ksh lnk msc msh msi msix msixbundle msp mst one pif pkg ps1 ps1xml ps2 psc1 psm1 reg rpm deb run scf scpt scr sct \
    settingcontent-ms shb shs url vb vbe vbs vhd vhdx website wim workflow ws wsc wsf wsh xbap xll";
/// Extensions of macro-enabled Office files.
const MACROS: &str = "docm dotm xlsm xltm xlam xlsb pptm potm ppam ppsm sldm";
const PAGES: &str = "htm html shtml xht xhtml mht mhtml svg";

/// Returns the most dangerous class that the name's extensions indicate. This covers
/// `invoice.pdf.exe`, and `invoice.exe.`, whose trailing dot Windows ignores.
pub(super) fn kind(name: &str) -> Kind {
    let name: String =
        name.chars().filter(|c| !is_invisible(*c)).collect::<String>().to_lowercase();
    let name = name.trim_end_matches(|c: char| c == '.' || c.is_whitespace());
    // In the name of an NTFS alternate data stream, the file name comes first.
    let name = name.rsplit(['/', '\\']).next().unwrap_or(name).split("::$").next().unwrap_or(name);
    let mut endings = name.split('.').map(str::trim).skip(1);
    let last = endings.clone().last().unwrap_or_default();
    let listed = |list: &str, ending: &str| list.split_ascii_whitespace().any(|one| one == ending);
    if listed(PROGRAMS, last)
        || endings.any(|ending| matches!(ending, "exe" | "scr" | "lnk" | "js" | "vbs"))
    {
        return Kind::Program;
    }
    match last {
        last if listed(MACROS, last) => Kind::Macros,
        last if listed(PAGES, last) => Kind::Page,
        _ => Kind::Other,
    }
}

pub(super) fn of_type(kind: &str, subtype: &str) -> Kind {
    match (kind, subtype) {
        (_, "x-msdownload" | "x-msdos-program" | "x-dosexec" | "x-executable" | "x-sh" | "hta") => {
            Kind::Program
        }
        (_, "x-ms-shortcut" | "x-msi" | "java-archive" | "x-java-archive") => Kind::Program,
        ("text", "html") | ("application", "xhtml+xml") => Kind::Page,
        _ => Kind::Other,
    }
}

/// Returns whether the character is a bidirectional control, zero-width or control character, which
/// can disguise a name.
fn is_invisible(c: char) -> bool {
    matches!(c, '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
        || c.is_control()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_ending_counts_however_it_is_hidden() {
        for (name, want) in [
            ("report.pdf", Kind::Other),
            ("archive.tar.gz", Kind::Other),
            ("no ending", Kind::Other),
            ("exe", Kind::Other),
            ("invoice.EXE", Kind::Program),
            ("invoice.pdf.exe", Kind::Program),
            ("invoice.exe.pdf", Kind::Program),
            ("invoice.exe. .", Kind::Program),
            ("invoice\u{202e}fdp.exe", Kind::Program),
            ("invoice.e\u{200b}xe", Kind::Program),
            ("folder/setup.msi", Kind::Program),
            ("a.exe::$DATA", Kind::Program),
            ("disk.iso", Kind::Program),
            ("table.xlsm", Kind::Macros),
            ("table.xlsx", Kind::Other),
            ("form.html", Kind::Page),
        ] {
            assert_eq!(kind(name), want, "{name:?}");
        }
    }
}
