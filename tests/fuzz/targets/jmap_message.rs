//! Fuzzes the conversion of a message to a JMAP Email and to the document that displays it. See
//! [`posthouse_jmap::fuzz_message`].
#![no_main]

const SEEDS: [&str; 4] = [
    "To: A: a@b, \"c\" <d@e>;\r\nDate: 3 Nov 2026 10:00 +0100\r\nX-Posthouse-Rating: junk, 7.0;\r\n\tunproven 1.5;\r\n\tby rule:a\r\n\
     Content-Type: text/plain; format=flowed\r\n\r\nsee https://a.example/ \r\nnow\r\n> old\r\n",
    "Content-Type: text/html\r\n\r\n<body bgcolor=red><style>@import 'a';p{background:url(//a.example/\\62)}</style><!-- a -->\
     <table><td><a href='https://a.example'><b>b.example</a></table>&euro;<blockquote type=cite><p>old<li>x</blockquote>",
    "Content-Type: multipart/related; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n<img src=cid:a%40b>\r\n--b\r\n\
     Content-Type: image/gif\r\nContent-ID: <a@b>\r\nContent-Transfer-Encoding: base64\r\n\r\nR0lGODlh\r\n--b\r\n\
     Content-Type: text/calendar\r\n\r\nBEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:a\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n--b--\r\n",
    "Content-Type: application/pkcs7-mime; smime-type=signed-data\r\nContent-Transfer-Encoding: base64\r\n\r\n\
     MIAGCSqGSIb3DQEHAqCAMIACAQMxADCABgkqhkiG9w0BBwGggCSABAQNCkhpAAAAAAAAoAAxJDAiAgEDgAFrMAsGCWCGSAFlAwQCATAKBggqhkjOPQQDAgQBcwAAAAAAAA==\r\n",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_jmap::fuzz_message(data));
