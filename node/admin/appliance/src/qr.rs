//! Renders a QR code on a terminal.

use qrcode::{Color, EcLevel, QrCode};

/// The width in modules of the light border that scanners need.
const QUIET_ZONE: usize = 2;

/// Renders the code with two rows of modules per line. Dark modules use the terminal's dark
/// background.
pub(super) fn lines(text: &str) -> Vec<String> {
    let Ok(code) = QrCode::with_error_correction_level(text, EcLevel::L) else { return Vec::new() };
    let width = code.width();
    let light = |x: usize, y: usize| {
        let inside = |v: usize| (QUIET_ZONE..width + QUIET_ZONE).contains(&v);
        !(inside(x) && inside(y)) || code[(x - QUIET_ZONE, y - QUIET_ZONE)] == Color::Light
    };
    let side = width + 2 * QUIET_ZONE;
    (0..side)
        .step_by(2)
        .map(|y| {
            let cell = |x| match (light(x, y), y + 1 < side && light(x, y + 1)) {
                (true, true) => '█',
                (true, false) => '▀',
                (false, true) => '▄',
                (false, false) => ' ',
            };
            (0..side).map(cell).collect()
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_code_fits_beside_the_console_text() {
        let lines = lines("https://192.168.100.200:4040/");
        assert!(lines.len() <= 17 && lines.iter().all(|line| line.chars().count() <= 40));
        assert!(lines[0].chars().all(|c| c == '█'), "a quiet zone is around it");
    }
}
