//! What the name of a file and its declared type say.

use super::Kind;

/// What Windows, macOS and Linux start by a click, and what starts something.
const PROGRAMS: &str = "appref-ms appx appxbundle application bat chm cmd com command cpl dmg exe gadget hlp hta img inf iso jar jnlp \
    js jse ksh lnk msc msh msi msix msixbundle msp mst one pif pkg ps1 ps1xml ps2 psc1 psm1 reg rpm deb run scf scpt scr sct \
    settingcontent-ms shb shs url vb vbe vbs vhd vhdx website wim workflow ws wsc wsf wsh xbap xll";
/// Office files that say by their name that they have macros.
const MACROS: &str = "docm dotm xlsm xltm xlam xlsb pptm potm ppam ppsm sldm";
const PAGES: &str = "htm html shtml xht xhtml mht mhtml svg";

/// The worst of all endings: `invoice.pdf.exe`, and `invoice.exe.` as Windows reads it.
pub(super) fn kind(name: &str) -> Kind {
    let name: String =
        name.chars().filter(|c| !is_invisible(*c)).collect::<String>().to_lowercase();
    let name = name.trim_end_matches(|c: char| c == '.' || c.is_whitespace());
    // an alternate stream has the file's name in front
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

/// What a media type says.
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

/// Marks that turn the direction of text or take no room, so that a name looks like another one.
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
