//! Fuzzes the file formats that are imported from other servers. See
//! [`posthouse_import::fuzz::files`].
#![no_main]

const SEEDS: &[&[u8]] = &[
    b"From a@b Mon Nov  2 10:00:00 2026\nStatus: RO\nContent-Length: 2\n\nx\n\nFrom - Mon Nov 02 10:00:00 2026\nX-Mozilla-Status: 0001\n\n>From x\n",
    b"From 1@xxx Mon Nov 02 10:00:00 +0000 2026\r\nX-Gmail-Labels: Inbox,\"a,b\"\r\n\r\n",
    b"U0000000a F80000001 S5 D5f000000 CIPM.Contact\r\n",
    b".Entw&APw-rfe.1000000000.a,S=5:2,Sab",
    b"<config><list name='User'><listitem><variable name='Name'>a</variable></listitem></list></config>",
    b"<multistatus><response><href>/a</href><propstat><prop><getetag>1</getetag></prop></propstat></response></multistatus>",
    b"# name a@b\nzimbraMailAlias: c@b\n",
    b"a:{PLAIN}b:1:1:A\n",
    b"a: b,\n c\n",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    posthouse_import::fuzz::files(data)
});
