use super::*;
use crate::ber::{encode, encode_integer};

fn raw(oid: &str, critical: bool, value: Vec<u8>) -> RawControl {
    RawControl { oid: oid.into(), critical, value: Some(value) }
}

fn read(controls: &[RawControl]) -> Result<RequestControls, ControlError> {
    RequestControls::parse(controls, Operation::Search, true)
}

#[test]
fn sort_and_vlv_require_a_bind() {
    let key = encode(0x30, &encode(0x04, b"cn"));
    for (critical, bound, want) in [
        (false, true, Ok(1)),
        (true, true, Ok(1)),
        (false, false, Ok(0)),
        (true, false, Err(Code::UnavailableCriticalExtension)),
    ] {
        let raw = [raw(SORT, critical, encode(0x30, &key))];
        let read = RequestControls::parse(&raw, Operation::Search, bound);
        let read = read.map(|controls| controls.sort.len()).map_err(|error| error.0);
        assert_eq!(read, want, "{critical} {bound}");
    }
    let value = encode(0x30, &[numbers(0, &[0, 1]), numbers(0xA0, &[1, 0])].concat());
    for (bound, want) in [(true, true), (false, false)] {
        let read =
            RequestControls::parse(&[raw(VLV, false, value.clone())], Operation::Search, bound);
        assert_eq!(read.map(|controls| controls.vlv.is_some()), Ok(want));
    }
}

fn numbers(tag: u8, numbers: &[u32]) -> Vec<u8> {
    let content: Vec<u8> = numbers.iter().flat_map(|n| encode_integer(0x02, *n)).collect();
    if tag == 0 { content } else { encode(tag, &content) }
}

/// The encodings are those of the OpenLDAP tools and the Windows LDAP library.
#[test]
fn client_encodings_of_controls_are_parsed() {
    let sort = b"\x30\x0b\x30\x04\x04\x02cn\x30\x03\x04\x01x".to_vec();
    let found = read(&[raw(SORT, true, sort)]).unwrap();
    let key = |attribute: &str| SortKey { attribute: attribute.into(), rule: None, reverse: false };
    assert_eq!((found.sort, found.sort_is_critical), (vec![key("cn"), key("x")], true));

    let sort = b"\x30\x84\0\0\0\x15\x30\x84\0\0\0\x0f\x04\x02sn\x80\x06rule:x\x81\x01\xFF".to_vec();
    let found = read(&[raw(SORT, false, sort)]).unwrap();
    let key = SortKey { attribute: "sn".into(), rule: Some("rule:x".into()), reverse: true };
    assert_eq!((found.sort, found.sort_is_critical), (vec![key], false));

    let place = [numbers(0, &[1, 9]), numbers(0xA0, &[200, 300_000])].concat();
    let target = VlvTarget::Offset { offset: 200, count: 300_000 };
    for context in [vec![], encode(0x04, b"context")] {
        let value = encode(0x30, &[place.clone(), context].concat());
        let found = read(&[raw(VLV, true, value)]).unwrap();
        assert_eq!(found.vlv, Some(VlvRequest { before: 1, after: 9, target: target.clone() }));
    }
    let value = encode(0x30, &[numbers(0, &[0, 19]), encode(0x81, "Mü".as_bytes())].concat());
    let found = read(&[raw(VLV, true, value)]).unwrap();
    let target = VlvTarget::Value("Mü".into());
    assert_eq!(found.vlv, Some(VlvRequest { before: 0, after: 19, target }));

    let item = encode(0xA3, &[encode(0x04, b"mail"), encode(0x04, b"a@b")].concat());
    let value = encode(0x30, &[item, encode(0x87, b"cn")].concat());
    let found = read(&[raw(MATCHED_VALUES, true, value)]).unwrap();
    let want =
        [LdapFilter::Equality("mail".into(), "a@b".into()), LdapFilter::Present("cn".into())];
    assert_eq!(found.matched_values.as_deref(), Some(&want[..]));

    let value = encode(0x30, &[encode_integer(0x02, 500), encode(0x04, b"")].concat());
    let found = read(&[raw(PAGED, false, value)]).unwrap();
    assert_eq!(found.paged, Some(PagedResults { size: 500, cookie: Vec::new() }));
}

#[test]
fn malformed_controls_are_rejected() {
    let paged = || raw(PAGED, false, encode(0x30, &[numbers(0, &[5]), encode(4, b"")].concat()));
    let view = || {
        let value = [numbers(0, &[0, 9]), numbers(0xA0, &[1, 0])].concat();
        raw(VLV, false, encode(0x30, &value))
    };
    let keys = |count: usize| {
        let key = encode(0x30, &encode(0x04, b"cn"));
        raw(SORT, false, encode(0x30, &key.repeat(count)))
    };
    const BAD: Result<(), Code> = Err(Code::ProtocolError);
    let nested = encode(0x30, &encode(0xA0, &encode(0x87, b"cn")));
    let negative = encode(0x30, &[&[2, 1, 0xFF][..], &encode(4, b"")].concat());
    let before = encode(0x30, &[&[2, 1, 0xFF, 2, 1, 0][..], &numbers(0xA0, &[1, 0])].concat());
    for (what, controls, want) in [
        ("empty", vec![raw(PAGED, false, vec![])], BAD),
        ("indefinite length", vec![raw(SORT, false, vec![0x30, 0x80])], BAD),
        ("2^31", vec![raw(SORT, false, vec![0x30, 0x84, 0x80, 0, 0, 0])], BAD),
        ("more than one", vec![raw(SORT, false, [encode(0x30, b""), vec![4, 0]].concat())], BAD),
        ("no key", vec![keys(0)], BAD),
        ("a negative size", vec![raw(PAGED, true, negative)], BAD),
        ("a negative count", vec![raw(VLV, true, before)], BAD),
        ("no target", vec![raw(VLV, true, numbers(0x30, &[0, 0]))], BAD),
        (
            "a long value",
            {
                let value = [numbers(0, &[0, 0]), encode(0x81, &[b'a'; 2_000])].concat();
                vec![raw(VLV, true, encode(0x30, &value))]
            },
            BAD,
        ),
        ("and within matched values", vec![raw(MATCHED_VALUES, true, nested)], BAD),
        ("no matched values", vec![raw(MATCHED_VALUES, true, encode(0x30, b""))], BAD),
        (
            "too many matched values",
            {
                let items = encode(0x87, b"cn").repeat(MAX_VALUE_ITEMS + 1);
                vec![raw(MATCHED_VALUES, true, encode(0x30, &items))]
            },
            BAD,
        ),
        ("twice", vec![paged(), paged()], BAD),
        ("pages of a view", vec![paged(), view()], Err(Code::UnwillingToPerform)),
        ("many keys", vec![keys(MAX_SORT_KEYS + 1)], Err(Code::UnwillingToPerform)),
        ("sorted pages", vec![keys(MAX_SORT_KEYS), paged()], Ok(())),
        ("a sorted view", vec![keys(1), view()], Ok(())),
        ("a view alone, refused later", vec![view()], Ok(())),
        ("unknown", vec![raw("1.2.3", false, vec![1, 2, 3])], Ok(())),
        (
            "unknown and critical",
            vec![raw("1.2.3", true, vec![])],
            Err(Code::UnavailableCriticalExtension),
        ),
    ] {
        let found = read(&controls).map(|_| ()).map_err(|(code, _)| code);
        assert_eq!(found, want, "{what}");
    }
}

#[test]
fn response_controls_are_encoded_per_specification() {
    let value = |control: LdapControl| match control {
        LdapControl::Unknown { oid, criticality: false, value: Some(value) } => (oid, value),
        other => panic!("{other:?}"),
    };
    let (oid, bytes) = value(sort_result(&Ok(())));
    assert_eq!((&*oid, &*bytes), (SORT_RESULT, &b"\x30\x03\x0a\x01\0"[..]));
    let (_, bytes) = value(sort_result(&Err(SortError::NoSuchAttribute("x".into()))));
    assert_eq!(bytes, b"\x30\x06\x0a\x01\x10\x80\x01x");
    let (oid, bytes) = value(vlv_result(Ok((3, 200))));
    assert_eq!(
        (&*oid, &*bytes),
        (VLV_RESULT, &b"\x30\x0a\x02\x01\x03\x02\x02\0\xC8\x0a\x01\0"[..])
    );
    for (error, code) in [(VlvError::SortControlMissing, 60), (VlvError::OffsetRange, 61)] {
        let (_, bytes) = value(vlv_result(Err(error)));
        assert_eq!(bytes, [0x30, 9, 2, 1, 0, 2, 1, 0, 10, 1, code], "{error:?}");
    }
}
