//! The table of address book attributes, one per line.

use super::{AttributeSpec, AttributeUsage, MatchingRule, kinds::EntryKind, values::*};

macro_rules! attributes {
    ($([$($name:literal),+] $oid:literal $rule:ident $usage:ident $searched:literal $values:expr, $doc:literal;)*) => {
        /// All attribute types of the address book.
        pub static ATTRIBUTES: &[AttributeSpec] = &[$(AttributeSpec {
            names: &[$($name),+], oid: $oid, rule: MatchingRule::$rule, usage: AttributeUsage::$usage, indexed: $searched,
            values: $values, description: $doc,
        }),*];
    };
}

attributes! {
    ["objectClass"] "2.5.4.0" ObjectIdentifier User false
        |e, _| kind_values(e, EntryKind::classes), "what kind of entry it is";
    ["cn", "commonName"] "2.5.4.3" CaseIgnore User true common_name, "display name";
    ["sn", "surname"] "2.5.4.4" CaseIgnore User true surname, "surname";
    ["givenName", "gn"] "2.5.4.42" CaseIgnore User true |e, _| person(e, |p| p.given_name), "given name";
    ["displayName", "display-name"] "2.16.840.1.113730.3.1.241" CaseIgnore User true
        |e, _| single_value(display_name(e)), "display name";
    ["mail", "rfc822Mailbox"] "0.9.2342.19200300.100.1.3" CaseIgnore User true
        |e, _| e.addresses().map(str::to_owned).collect(), "all addresses, the main one first";
    ["proxyAddresses"] "1.2.840.113556.1.2.210" CaseIgnore OnRequest true
        proxy_addresses, "all addresses as `SMTP:main` and `smtp:other`";
    ["uid", "userid"] "0.9.2342.19200300.100.1.1" CaseIgnore User true
        uid, "login name, with the domain if it is not the primary one";
    ["telephoneNumber"] "2.5.4.20" Telephone User true |e, _| person(e, |p| p.phone), "business telephone";
    ["mobile", "mobileTelephoneNumber"] "0.9.2342.19200300.100.1.41" Telephone User true
        |e, _| person(e, |p| p.mobile), "mobile telephone";
    ["facsimileTelephoneNumber", "fax"] "2.5.4.23" Telephone User true |e, _| person(e, |p| p.fax), "fax";
    ["homePhone", "homeTelephoneNumber"] "0.9.2342.19200300.100.1.20" Telephone User true
        |e, _| person(e, |p| p.home_phone), "telephone at home";
    ["title"] "2.5.4.12" CaseIgnore User false |e, _| person(e, |p| p.title), "job title";
    ["ou", "organizationalUnitName"] "2.5.4.11" CaseIgnore User false
        |e, _| person(e, |p| p.department), "department";
    ["department"] "1.2.840.113556.1.2.141" CaseIgnore User false
        |e, _| person(e, |p| p.department), "department, as Outlook asks for it";
    ["o", "organizationName"] "2.5.4.10" CaseIgnore User false |e, _| person(e, |p| p.company), "company";
    ["company"] "1.2.840.113556.1.2.146" CaseIgnore User false
        |e, _| person(e, |p| p.company), "company, as Outlook asks for it";
    ["physicalDeliveryOfficeName"] "2.5.4.19" CaseIgnore User false
        office, "office; place of a resource";
    ["postalAddress"] "2.5.4.16" CaseIgnore User false
        postal_address, "postal address, its lines divided by `$`";
    ["street", "streetAddress"] "2.5.4.9" CaseIgnore OnRequest false
        street, "postal address in one line, for Apple Contacts";
    ["name"] "2.5.4.41" CaseIgnore OnRequest true |e, _| single_value(display_name(e)), "display name";
    ["mailNickname"] "1.2.840.113556.1.2.447" CaseIgnore OnRequest true
        nickname, "login name without domain, for Outlook";
    ["sAMAccountName"] "1.2.840.113556.1.4.221" CaseIgnore OnRequest true
        account_name, "login name, for printers set to Active Directory";
    ["userPrincipalName"] "1.2.840.113556.1.4.656" CaseIgnore OnRequest true
        principal_name, "login name with domain, for printers set to Active Directory";
    ["objectCategory"] "1.2.840.113556.1.4.782" CaseIgnore OnRequest false
        category, "what Active Directory sorts it under: people, groups";
    ["userAccountControl"] "1.2.840.113556.1.4.8" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::account_control), "512 for users: an account that is not disabled";
    ["sAMAccountType"] "1.2.840.113556.1.4.302" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::account_type), "users, groups that give rights, groups for mail";
    ["groupType"] "1.2.840.113556.1.4.750" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::group_type), "groups that give rights, groups for mail";
    ["primaryGroupID"] "1.2.840.113556.1.4.98" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::primary_group), "513 for users: the group of all";
    ["msExchRecipientDisplayType"] "1.2.840.113556.1.4.7000.102.50730" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::display_type), "what it is, as Exchange has it";
    ["msExchRecipientTypeDetails"] "1.2.840.113556.1.4.7000.102.50855" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::type_details), "the same in other numbers";
    ["targetAddress"] "1.2.840.113556.1.2.352" CaseIgnore OnRequest false
        target_address, "address of a contact as `SMTP:main`";
    ["objectGUID"] "1.2.840.113556.1.4.2" Guid OnRequest false
        |e, _| vec![e.id.0.to_string()], "id that never changes, as Active Directory writes it";
    ["whenCreated"] "1.2.840.113556.1.2.2" Time OnRequest false |e, _| ad_time(e.created), "when it was made";
    ["whenChanged"] "1.2.840.113556.1.2.3" Time OnRequest false |e, _| ad_time(e.changed), "when it was changed";
    ["distinguishedName"] "2.5.4.49" Dn OnRequest false |e, t| vec![t.dn(e)], "its own name";
    ["emailAddress", "email"] "1.2.840.113549.1.9.1" CaseIgnore OnRequest true
        |e, _| single_value(e.primary_address()), "main address";
    ["jpegPhoto"] "0.9.2342.19200300.100.1.60" Octets OnRequest false |_, _| Vec::new(), "photo";
    ["thumbnailPhoto"] "2.16.840.1.113730.3.1.35" Octets OnRequest false
        |_, _| Vec::new(), "the same photo, for Outlook";
    ["apple-generateduid"] "1.3.6.1.4.1.63.1000.1.1.1.1.20" CaseIgnore OnRequest false
        |e, _| vec![apple_guid(e.id.0)], "id that never changes, as Apple spells it";
    ["apple-company"] "1.3.6.1.4.1.63.1000.1.1.1.1.29" CaseIgnore OnRequest false
        |e, _| person(e, |p| p.company), "company, for Macs";
    ["apple-group-realname"] "1.3.6.1.4.1.63.1000.1.1.1.14.5" CaseIgnore OnRequest false
        real_name, "display name of a group, for Macs";
    ["apple-group-memberguid"] "1.3.6.1.4.1.63.1000.1.1.1.14.7" CaseIgnore OnRequest false
        member_guids, "ids of a group's members, for Macs";
    ["member"] "2.5.4.31" Dn User false |e, t| t.member_dns(e), "members of a group that the address book shows";
    ["memberUid"] "1.3.6.1.1.1.1.12" CaseIgnore OnRequest false
        |e, t| t.member_uids(e), "login names of a group's members who are users";
    ["memberOf"] "1.2.840.113556.1.2.102" Dn OnRequest false
        |e, t| t.group_dns(e), "groups that the entry is in, nested ones too";
    ["dc", "domainComponent"] "0.9.2342.19200300.100.1.25" CaseIgnore User false
        |_, _| Vec::new(), "part of the domain's name";
    ["entryUUID"] "1.3.6.1.1.16.4" Uuid Operational false
        |e, _| vec![e.id.0.to_string()], "id that never changes";
    ["createTimestamp"] "2.5.18.1" Time Operational false
        |e, _| vec![generalized_time(e.created)], "when it was made";
    ["modifyTimestamp"] "2.5.18.2" Time Operational false
        |e, _| vec![generalized_time(e.changed)], "when it was changed";
    ["entryDN"] "1.3.6.1.1.20" Dn Operational false |e, t| vec![t.dn(e)], "its own name";
    ["structuralObjectClass"] "2.5.21.9" ObjectIdentifier Operational false
        structural_class, "its main class";
    ["hasSubordinates"] "2.5.18.9" CaseIgnore Operational false
        |_, _| vec!["FALSE".to_owned()], "whether something is below it";
    ["subschemaSubentry"] "2.5.18.10" Dn Operational false
        |_, _| vec![crate::tree::SCHEMA_DN.to_owned()], "where the schema is";
    ["namingContexts"] "1.3.6.1.4.1.1466.101.120.5" Dn Operational false
        |_, _| Vec::new(), "root: where the tree begins";
    ["defaultNamingContext"] "defaultNamingContext-oid" Dn Operational false
        |_, _| Vec::new(), "root: the same, for clients of Active Directory";
    ["currentTime"] "currentTime-oid" Time Operational false |_, _| Vec::new(), "root: the time here";
    ["supportedControl"] "1.3.6.1.4.1.1466.101.120.13" ObjectIdentifier Operational false
        |_, _| Vec::new(), "root: controls";
    ["supportedExtension"] "1.3.6.1.4.1.1466.101.120.7" ObjectIdentifier Operational false
        |_, _| Vec::new(), "root: extended operations";
    ["supportedFeatures"] "1.3.6.1.4.1.4203.1.3.5" ObjectIdentifier Operational false
        |_, _| Vec::new(), "root: features";
    ["supportedLDAPVersion"] "1.3.6.1.4.1.1466.101.120.15" CaseIgnore Operational false
        |_, _| Vec::new(), "root: versions";
    ["supportedSASLMechanisms"] "1.3.6.1.4.1.1466.101.120.14" CaseIgnore Operational false
        |_, _| Vec::new(), "root: ways to sign on";
    ["attributeTypes"] "2.5.21.5" Octets Operational false |_, _| Vec::new(), "schema: attributes";
    ["objectClasses"] "2.5.21.6" Octets Operational false |_, _| Vec::new(), "schema: classes";
    ["ldapSyntaxes"] "1.3.6.1.4.1.1466.101.120.16" Octets Operational false
        |_, _| Vec::new(), "schema: syntaxes";
    ["matchingRules"] "2.5.21.4" Octets Operational false |_, _| Vec::new(), "schema: matching rules";
}
