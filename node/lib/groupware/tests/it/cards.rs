//! Tests that JSContact records are read back as they were written.

use posthouse_groupware::{
    Card,
    js::{card_to_json, new_card, update_card},
};
use serde_json::json;

#[test]
fn labels_are_stored_changed_and_removed() {
    for (property, label, mut entry) in [
        ("phones", "label", json!({ "number": "+49 30 1234" })),
        ("emails", "label", json!({ "address": "carla@example.org" })),
        ("links", "label", json!({ "uri": "https://example.org" })),
        ("onlineServices", "label", json!({ "uri": "xmpp:carla@example.org" })),
        ("addresses", "full", json!({ "components": [{ "kind": "locality", "value": "Kiel" }] })),
    ] {
        let unlabelled = entry.clone();
        entry[label] = json!("Boat");
        let mut changed = entry.clone();
        changed[label] = json!("Büro: \"Nord\"; 1,\n^2");
        let mut stored = new_card("1", &json!({ property: { "new": entry } }), 0).unwrap();
        let mut record = card_to_json(&Card::parse(&stored).unwrap());
        assert_eq!(record[property], json!({ "1": entry }));
        for entry in [changed, unlabelled] {
            record[property]["1"] = entry.clone();
            let updated = update_card(&Card::parse(&stored).unwrap(), &record, 0).unwrap();
            stored = updated;
            record = card_to_json(&Card::parse(&stored).unwrap());
            assert_eq!(record[property], json!({ "1": entry }));
        }
    }
}
