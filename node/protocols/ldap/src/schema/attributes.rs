//! The table of address book attributes, one per line.

use posthouse_directory::NumberKind;

use super::{AttributeSpec, AttributeUsage, MatchingRule, details::*, kinds::EntryKind, values::*};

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
        |e, _| kind_values(e, EntryKind::classes), "object classes of the entry";
    ["cn", "commonName"] "2.5.4.3" CaseIgnore User true common_name, "display name";
    ["sn", "surname"] "2.5.4.4" CaseIgnore User true surname, "surname";
    ["givenName", "gn"] "2.5.4.42" CaseIgnore User true |e, _| person(e, |p| p.given_name), "given name";
    ["displayName", "display-name"] "2.16.840.1.113730.3.1.241" CaseIgnore User true
        |e, _| single_value(display_name(e)), "display name";
    ["mail", "rfc822Mailbox"] "0.9.2342.19200300.100.1.3" CaseIgnore User true
        |e, _| e.addresses().map(str::to_owned).collect(), "all addresses, primary address first";
    ["proxyAddresses"] "1.2.840.113556.1.2.210" CaseIgnore OnRequest true
        proxy_addresses, "all addresses as `SMTP:main` and `smtp:other`";
    ["uid", "userid"] "0.9.2342.19200300.100.1.1" CaseIgnore User true
        uid, "login name, with the domain if it is not the primary domain";
    ["telephoneNumber"] "2.5.4.20" Telephone User true
        |e, _| numbers(e, NumberKind::Business), "business telephones";
    ["mobile", "mobileTelephoneNumber"] "0.9.2342.19200300.100.1.41" Telephone User true
        |e, _| numbers(e, NumberKind::Mobile), "mobile telephones";
    ["facsimileTelephoneNumber", "fax"] "2.5.4.23" Telephone User true
        |e, _| numbers(e, NumberKind::Fax), "fax numbers";
    ["homePhone", "homeTelephoneNumber"] "0.9.2342.19200300.100.1.20" Telephone User true
        |e, _| numbers(e, NumberKind::Home), "home telephones";
    ["title"] "2.5.4.12" CaseIgnore User false |e, _| person(e, |p| p.title), "job title";
    ["ou", "organizationalUnitName"] "2.5.4.11" CaseIgnore User false
        |e, _| person(e, |p| p.department), "department";
    ["department"] "1.2.840.113556.1.2.141" CaseIgnore User false
        |e, _| person(e, |p| p.department), "department, for Outlook";
    ["o", "organizationName"] "2.5.4.10" CaseIgnore User false |e, _| person(e, |p| p.company), "company";
    ["company"] "1.2.840.113556.1.2.146" CaseIgnore User false
        |e, _| person(e, |p| p.company), "company, for Outlook";
    ["physicalDeliveryOfficeName"] "2.5.4.19" CaseIgnore User false
        office, "office; location of a resource";
    ["postalAddress"] "2.5.4.16" CaseIgnore User false
        postal_address, "postal address, with lines separated by `$`";
    ["street", "streetAddress"] "2.5.4.9" CaseIgnore OnRequest false
        street, "street, or the postal address in one line";
    ["name"] "2.5.4.41" CaseIgnore OnRequest true |e, _| single_value(display_name(e)), "display name";
    ["mailNickname"] "1.2.840.113556.1.2.447" CaseIgnore OnRequest true
        nickname, "login name without domain, for Outlook";
    ["sAMAccountName"] "1.2.840.113556.1.4.221" CaseIgnore OnRequest true
        account_name, "login name, for printers configured for Active Directory";
    ["userPrincipalName"] "1.2.840.113556.1.4.656" CaseIgnore OnRequest true
        principal_name, "login name with domain, for printers configured for Active Directory";
    ["objectCategory"] "1.2.840.113556.1.4.782" CaseIgnore OnRequest false
        category, "Active Directory object category: person or group";
    ["userAccountControl"] "1.2.840.113556.1.4.8" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::account_control), "512 for users: a normal, enabled account";
    ["sAMAccountType"] "1.2.840.113556.1.4.302" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::account_type), "account type: user, security group or distribution group";
    ["groupType"] "1.2.840.113556.1.4.750" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::group_type), "group type: security group or distribution group";
    ["primaryGroupID"] "1.2.840.113556.1.4.98" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::primary_group), "513 for users: Domain Users";
    ["msExchRecipientDisplayType"] "1.2.840.113556.1.4.7000.102.50730" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::display_type), "Exchange recipient display type";
    ["msExchRecipientTypeDetails"] "1.2.840.113556.1.4.7000.102.50855" Integer OnRequest false
        |e, _| kind_values(e, EntryKind::type_details), "Exchange recipient type details";
    ["targetAddress"] "1.2.840.113556.1.2.352" CaseIgnore OnRequest false
        target_address, "address of a contact as `SMTP:main`";
    ["objectGUID"] "1.2.840.113556.1.4.2" Guid OnRequest false
        |e, _| vec![e.id.0.to_string()], "permanent ID, in Active Directory format";
    ["whenCreated"] "1.2.840.113556.1.2.2" Time OnRequest false |e, _| ad_time(e.created), "creation time";
    ["whenChanged"] "1.2.840.113556.1.2.3" Time OnRequest false |e, _| ad_time(e.changed), "modification time";
    ["distinguishedName"] "2.5.4.49" Dn OnRequest false |e, t| vec![t.dn(e)], "DN of the entry";
    ["emailAddress", "email"] "1.2.840.113549.1.9.1" CaseIgnore OnRequest true
        |e, _| single_value(e.primary_address()), "primary address";
    ["jpegPhoto"] "0.9.2342.19200300.100.1.60" Octets OnRequest false |_, _| Vec::new(), "photo";
    ["thumbnailPhoto"] "2.16.840.1.113730.3.1.35" Octets OnRequest false
        |_, _| Vec::new(), "the same photo, for Outlook";
    ["apple-generateduid"] "1.3.6.1.4.1.63.1000.1.1.1.1.20" CaseIgnore OnRequest false
        |e, _| vec![apple_guid(e.id.0)], "permanent ID, in Apple format";
    ["apple-company"] "1.3.6.1.4.1.63.1000.1.1.1.1.29" CaseIgnore OnRequest false
        |e, _| person(e, |p| p.company), "company, for Macs";
    ["apple-group-realname"] "1.3.6.1.4.1.63.1000.1.1.1.14.5" CaseIgnore OnRequest false
        real_name, "display name of a group, for Macs";
    ["apple-group-memberguid"] "1.3.6.1.4.1.63.1000.1.1.1.14.7" CaseIgnore OnRequest false
        member_guids, "IDs of a group's members, for Macs";
    ["member"] "2.5.4.31" Dn User false |e, t| t.member_dns(e), "members of a group that are visible in the global address list";
    ["memberUid"] "1.3.6.1.1.1.1.12" CaseIgnore OnRequest false
        |e, t| t.member_uids(e), "login names of a group's members who are users";
    ["memberOf"] "1.2.840.113556.1.2.102" Dn OnRequest false
        |e, t| t.group_dns(e), "groups that the entry belongs to, including nested groups";
    ["ipPhone"] "1.2.840.113556.1.4.721" Telephone Detail true
        |e, _| numbers(e, NumberKind::Extension), "internal extensions";
    ["otherIpPhone"] "1.2.840.113556.1.4.722" Telephone OnRequest true
        |e, _| further_numbers(e, NumberKind::Extension), "further extensions";
    ["otherTelephone"] "1.2.840.113556.1.2.18" Telephone OnRequest true
        |e, _| further_numbers(e, NumberKind::Business), "further business telephones";
    ["otherMobile"] "1.2.840.113556.1.4.647" Telephone OnRequest true
        |e, _| further_numbers(e, NumberKind::Mobile), "further mobile telephones";
    ["otherFacsimileTelephoneNumber"] "1.2.840.113556.1.4.646" Telephone OnRequest true
        |e, _| further_numbers(e, NumberKind::Fax), "further fax numbers";
    ["otherHomePhone"] "1.2.840.113556.1.2.277" Telephone OnRequest true
        |e, _| further_numbers(e, NumberKind::Home), "further home telephones";
    ["l", "localityName"] "2.5.4.7" CaseIgnore Detail false |e, _| address_part(e, |a| a.city), "city";
    ["st", "stateOrProvinceName"] "2.5.4.8" CaseIgnore Detail false
        |e, _| address_part(e, |a| a.state), "state or province";
    ["postalCode"] "2.5.4.17" CaseIgnore Detail false |e, _| address_part(e, |a| a.postal_code), "postal code";
    ["c", "countryName"] "2.5.4.6" CaseIgnore Detail false
        |e, _| address_part(e, |a| a.country_code), "country code";
    ["co", "friendlyCountryName"] "0.9.2342.19200300.100.1.43" CaseIgnore Detail false
        |e, _| address_part(e, |a| a.country), "country";
    ["manager"] "0.9.2342.19200300.100.1.10" Dn OnRequest false manager, "DN of the manager";
    ["userCertificate"] "2.5.4.36" Octets OnRequest false |_, _| Vec::new(), "S/MIME certificates";
    ["dc", "domainComponent"] "0.9.2342.19200300.100.1.25" CaseIgnore User false
        |_, _| Vec::new(), "domain component";
    ["entryUUID"] "1.3.6.1.1.16.4" Uuid Operational false
        |e, _| vec![e.id.0.to_string()], "permanent ID";
    ["createTimestamp"] "2.5.18.1" Time Operational false
        |e, _| vec![generalized_time(e.created)], "creation time";
    ["modifyTimestamp"] "2.5.18.2" Time Operational false
        |e, _| vec![generalized_time(e.changed)], "modification time";
    ["entryDN"] "1.3.6.1.1.20" Dn Operational false |e, t| vec![t.dn(e)], "DN of the entry";
    ["structuralObjectClass"] "2.5.21.9" ObjectIdentifier Operational false
        structural_class, "structural object class";
    ["hasSubordinates"] "2.5.18.9" CaseIgnore Operational false
        |_, _| vec!["FALSE".to_owned()], "whether the entry has children";
    ["subschemaSubentry"] "2.5.18.10" Dn Operational false
        |_, _| vec![crate::tree::SCHEMA_DN.to_owned()], "DN of the schema entry";
    ["namingContexts"] "1.3.6.1.4.1.1466.101.120.5" Dn Operational false
        |_, _| Vec::new(), "root: base DN";
    ["defaultNamingContext"] "defaultNamingContext-oid" Dn Operational false
        |_, _| Vec::new(), "root: base DN, for Active Directory clients";
    ["currentTime"] "currentTime-oid" Time Operational false |_, _| Vec::new(), "root: server time";
    ["supportedControl"] "1.3.6.1.4.1.1466.101.120.13" ObjectIdentifier Operational false
        |_, _| Vec::new(), "root: controls";
    ["supportedExtension"] "1.3.6.1.4.1.1466.101.120.7" ObjectIdentifier Operational false
        |_, _| Vec::new(), "root: extended operations";
    ["supportedFeatures"] "1.3.6.1.4.1.4203.1.3.5" ObjectIdentifier Operational false
        |_, _| Vec::new(), "root: features";
    ["supportedLDAPVersion"] "1.3.6.1.4.1.1466.101.120.15" CaseIgnore Operational false
        |_, _| Vec::new(), "root: versions";
    ["supportedSASLMechanisms"] "1.3.6.1.4.1.1466.101.120.14" CaseIgnore Operational false
        |_, _| Vec::new(), "root: SASL mechanisms";
    ["attributeTypes"] "2.5.21.5" Octets Operational false |_, _| Vec::new(), "schema: attributes";
    ["objectClasses"] "2.5.21.6" Octets Operational false |_, _| Vec::new(), "schema: classes";
    ["ldapSyntaxes"] "1.3.6.1.4.1.1466.101.120.16" Octets Operational false
        |_, _| Vec::new(), "schema: syntaxes";
    ["matchingRules"] "2.5.21.4" Octets Operational false |_, _| Vec::new(), "schema: matching rules";
}
