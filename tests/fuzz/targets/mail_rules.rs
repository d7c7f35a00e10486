//! Fuzzes Sieve scripts and their conversion to the rules that the web UI shows. A NUL byte
//! separates the script from the message.
#![no_main]

use posthouse_filter::rules::{SieveHost, SieveInput, SieveScript, UserRules};

struct Nothing;

impl SieveHost for Nothing {
    fn has_folder(&self, name: &str) -> bool {
        name.len() % 2 == 0
    }

    fn has_special_use(&self, folder: Option<&str>, _: &str) -> bool {
        folder.is_none()
    }

    fn is_own_address(&self, _: &str) -> bool {
        false
    }

    fn may_send_as(&self, _: &str) -> bool {
        true
    }

    fn is_external(&self, _: &str) -> bool {
        true
    }

    fn is_duplicate(&self, _: &str) -> bool {
        false
    }

    fn script(&self, _: &str, _: bool) -> Option<SieveScript> {
        None
    }
}

const SEEDS: &[&str] = &[
    "require \"fileinto\"; if header :contains \"subject\" \"x\" { fileinto \"y\"; }\0Subject: x\r\n\r\nhi",
    "require \"reject\"; /* \" */ if header :is \"to\" \"${a}\\\\\" { reject text: # \"\n${hex:41}\n.\n; }\0To: ${a}\\\r\n\r\n",
    "require \"vacation\"; vacation \"away\";\0From: a@b.test\r\nTo: c@d.test\r\n\r\nhi",
    "require [\"variables\", \"regex\"]; set \"a\" \"${a}b\"; if header :regex \"from\" \"(a+)+\" { discard; }\0From: aaaa\r\n\r\n",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let (script, message) = text.split_once('\0').unwrap_or((text, ""));
    let _ = UserRules::from_script(script);
    posthouse_filter::fuzz::sieve_script(script);
    let Ok(script) = SieveScript::compile_stored(script) else { return };
    let mail = SieveInput {
        message: message.as_bytes(),
        sender: "a@b.test",
        recipient: "c@d.test",
        owner: "c@d.test",
        ..SieveInput::default()
    };
    let _ = script.run(&mail, &Nothing);
});
