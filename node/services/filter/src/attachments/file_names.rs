//! Classifies a file by its name and its declared media type.

use super::{AttachmentKind, magic};

/// Extensions of files that Windows, macOS or Linux execute on a click, or that launch other
/// programs.
const EXECUTABLE_EXTENSIONS: &str = "appref-ms appx appxbundle application bat chm cmd com command cpl dmg exe gadget hlp hta img inf iso jar jnlp \
    js jse ksh lnk msc msh msi msix msixbundle msp mst one pif pkg ps1 ps1xml ps2 psc1 psm1 reg rpm deb run scf scpt scr sct \
    settingcontent-ms shb shs url vb vbe vbs vhd vhdx website wim workflow ws wsc wsf wsh xbap xll";
/// Extensions of macro-enabled Office files.
const MACRO_EXTENSIONS: &str = "docm dotm xlsm xltm xlam xlsb pptm potm ppam ppsm sldm";
const HTML_EXTENSIONS: &str = "htm html shtml xht xhtml mht mhtml svg";

/// Returns the most dangerous class that the name's extensions indicate. This covers
/// `invoice.pdf.exe`, and `invoice.exe.`, whose trailing dot Windows ignores.
pub(super) fn classify(name: &str) -> AttachmentKind {
    classify_extensions(name, |_| false)
}

/// Classifies a name like [`classify`], but ignores inner extensions if the content has the format
/// that the last extension indicates, as in `Node.js.pdf`.
pub(super) fn classify_with_content(name: &str, content: &[u8]) -> AttachmentKind {
    classify_extensions(name, |extension| magic::matches_extension(content, extension))
}

/// Returns the name under which a client would save the file, in lower case.
pub(super) fn normalize(name: &str) -> String {
    let name: String =
        name.chars().filter(|c| !is_invisible(*c)).collect::<String>().to_lowercase();
    let name = name.trim_end_matches(|c: char| c == '.' || c.is_whitespace());
    // In the name of an NTFS alternate data stream, the file name comes first.
    name.rsplit(['/', '\\']).next().unwrap_or(name).split("::$").next().unwrap_or(name).to_owned()
}

fn classify_extensions(name: &str, is_confirmed: impl Fn(&str) -> bool) -> AttachmentKind {
    let name = normalize(name);
    let mut extensions = name.split('.').map(str::trim).skip(1);
    let last = extensions.clone().last().unwrap_or_default();
    let listed =
        |list: &str, extension: &str| list.split_ascii_whitespace().any(|one| one == extension);
    let may_be_disguised =
        extensions.any(|extension| matches!(extension, "exe" | "scr" | "lnk" | "js" | "vbs"));
    if listed(EXECUTABLE_EXTENSIONS, last) || may_be_disguised && !is_confirmed(last) {
        return AttachmentKind::Executable;
    }
    match last {
        last if listed(MACRO_EXTENSIONS, last) => AttachmentKind::Macros,
        last if listed(HTML_EXTENSIONS, last) => AttachmentKind::Html,
        _ => AttachmentKind::Other,
    }
}

pub(super) fn classify_media_type(kind: &str, subtype: &str) -> AttachmentKind {
    match (kind, subtype) {
        (_, "x-msdownload" | "x-msdos-program" | "x-dosexec" | "x-executable" | "x-sh" | "hta") => {
            AttachmentKind::Executable
        }
        (_, "x-ms-shortcut" | "x-msi" | "java-archive" | "x-java-archive") => {
            AttachmentKind::Executable
        }
        ("text", "html") | ("application", "xhtml+xml") => AttachmentKind::Html,
        _ => AttachmentKind::Other,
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
    fn disguised_extensions_are_detected() {
        for (name, want) in [
            ("report.pdf", AttachmentKind::Other),
            ("archive.tar.gz", AttachmentKind::Other),
            ("no ending", AttachmentKind::Other),
            ("exe", AttachmentKind::Other),
            ("invoice.EXE", AttachmentKind::Executable),
            ("invoice.pdf.exe", AttachmentKind::Executable),
            ("invoice.exe.pdf", AttachmentKind::Executable),
            ("invoice.exe. .", AttachmentKind::Executable),
            ("invoice\u{202e}fdp.exe", AttachmentKind::Executable),
            ("invoice.e\u{200b}xe", AttachmentKind::Executable),
            ("folder/setup.msi", AttachmentKind::Executable),
            ("a.exe::$DATA", AttachmentKind::Executable),
            ("disk.iso", AttachmentKind::Executable),
            ("table.xlsm", AttachmentKind::Macros),
            ("table.xlsx", AttachmentKind::Other),
            ("form.html", AttachmentKind::Html),
        ] {
            assert_eq!(classify(name), want, "{name:?}");
        }
    }
}
