"""What Exchange adds to the schema of a domain, as far as mail servers care: attributes of everything that can have mail."""

from ad_entries import base, lp, sam

EXCHANGE = "1.2.840.113556.1.4.7000.102"
# Microsoft gives numbers below this to whoever needs some; the real ones of these attributes are not published.
OURS = "1.2.840.113556.1.8000.2554.7000"
BOOLEAN, INTEGER, LARGE, TEXT, SID, GUID = ("2.5.5.8", 1), ("2.5.5.9", 2), ("2.5.5.16", 65), ("2.5.5.12", 64), ("2.5.5.17", 4), ("2.5.5.10", 4)
# A distinguished name, and the name of a sender, which is one too; with the number of the link that keeps it current.
DN, SENDER = ("2.5.5.1", 127, "KwwCh3McAIVK"), ("2.5.5.7", 127, "VgYBAgULHQ==")

# common name, name in LDAP, number, syntax, more than one value, link
ATTRIBUTES = [
    ("Mail-Nickname", "mailNickname", "1.2.840.113556.1.2.447", TEXT, False, None),
    ("Mailbox-Guid", "msExchMailboxGuid", f"{EXCHANGE}.11058", GUID, False, None),
    ("Recipient-Type-Details", "msExchRecipientTypeDetails", f"{EXCHANGE}.50855", LARGE, False, None),
    ("Recipient-Display-Type", "msExchRecipientDisplayType", f"{EXCHANGE}.50730", INTEGER, False, None),
    ("Hide-From-Address-Lists", "msExchHideFromAddressLists", f"{EXCHANGE}.73", BOOLEAN, False, None),
    ("RequireAuthToSendTo", "msExchRequireAuthToSendTo", "1.2.840.113556.1.4.5062", BOOLEAN, False, None),
    ("Auth-Orig", "authOrig", "1.2.840.113556.1.2.129", SENDER, True, 110),
    ("Unauth-Orig", "unauthOrig", "1.2.840.113556.1.2.221", SENDER, True, 114),
    ("DL-Mem-Submit-Perms", "dLMemSubmitPerms", "1.2.840.113556.1.2.144", SENDER, True, 112),
    ("DL-Mem-Reject-Perms", "dLMemRejectPerms", "1.2.840.113556.1.2.47", SENDER, True, 116),
    ("Enable-Moderation", "msExchEnableModeration", f"{OURS}.1", BOOLEAN, False, None),
    ("Moderated-By-Link", "msExchModeratedByLink", f"{OURS}.2", DN, True, 9002),
    ("Alt-Recipient", "altRecipient", "1.2.840.113556.1.2.126", DN, False, 12),
    ("Deliver-And-Redirect", "deliverAndRedirect", "1.2.840.113556.1.2.190", BOOLEAN, False, None),
    ("Generic-Forwarding-Address", "msExchGenericForwardingAddress", f"{OURS}.3", TEXT, False, None),
    ("MDB-Use-Defaults", "mDBUseDefaults", "1.2.840.113556.1.2.309", BOOLEAN, False, None),
    ("MDB-Storage-Quota", "mDBStorageQuota", "1.2.840.113556.1.2.266", INTEGER, False, None),
    ("MDB-Over-Quota-Limit", "mDBOverQuotaLimit", "1.2.840.113556.1.2.272", INTEGER, False, None),
    ("MDB-Over-Hard-Quota-Limit", "mDBOverHardQuotaLimit", f"{EXCHANGE}.11037", INTEGER, False, None),
    ("Public-Delegates", "publicDelegates", "1.2.840.113556.1.2.238", DN, True, 14),
    ("Delegate-List-Link", "msExchDelegateListLink", f"{OURS}.4", DN, True, 9004),
    ("Master-Account-Sid", "msExchMasterAccountSid", f"{EXCHANGE}.81", SID, False, None),
    ("Resource-Meta-Data", "msExchResourceMetaData", f"{OURS}.5", TEXT, True, None),
    ("Resource-Capacity", "msExchResourceCapacity", f"{OURS}.6", INTEGER, False, None),
    ("Dynamic-DL-Filter", "msExchDynamicDLFilter", f"{OURS}.7", TEXT, False, None),
    ("Dynamic-DL-BaseDN", "msExchDynamicDLBaseDN", f"{OURS}.8", DN, False, None),
    ("Query-Filter", "msExchQueryFilter", f"{OURS}.9", TEXT, False, None),
]

lp.set("dsdb:schema update allowed", "yes")
schema = f"CN=Schema,CN=Configuration,{base}"
for name, ldap_name, number, (syntax, om_syntax, *om_class), several, link in ATTRIBUTES:
    sam.add_ldif(
        f"dn: CN=ms-Exch-{name},{schema}\nobjectClass: attributeSchema\nlDAPDisplayName: {ldap_name}\nattributeID: {number}\n"
        f"attributeSyntax: {syntax}\noMSyntax: {om_syntax}\nisSingleValued: {str(not several).upper()}\n"
        + (f"oMObjectClass:: {om_class[0]}\n" if om_class else "")
        + (f"linkID: {link}\n" if link else "")
    )
sam.set_schema_update_now()
# An auxiliary class of users, groups and contacts.
names = "".join(f"mayContain: {attribute[1]}\n" for attribute in ATTRIBUTES)
sam.modify_ldif(f"dn: CN=Mail-Recipient,{schema}\nchangetype: modify\nadd: mayContain\n{names}")
sam.set_schema_update_now()

# common name, name in LDAP, superior classes, further lines
CLASSES = [
    ("Dynamic-Distribution-List", "msExchDynamicDistributionList", ["container", "organizationalUnit"],
     "auxiliaryClass: mailRecipient\nmayContain: mail\n"),
    ("System-Objects-Container", "msExchSystemObjectsContainer", ["domainDNS"], ""),
]
for number, (name, ldap_name, superiors, more) in enumerate(CLASSES, 100):
    sam.add_ldif(
        f"dn: CN=ms-Exch-{name},{schema}\nobjectClass: classSchema\nlDAPDisplayName: {ldap_name}\ngovernsID: {OURS}.{number}\n"
        f"subClassOf: {'top' if more else 'container'}\nobjectClassCategory: 1\nrDNAttID: cn\n"
        "defaultSecurityDescriptor: D:(A;;GA;;;DA)(A;;GA;;;SY)(A;;RPLCLORC;;;AU)\n"
        + "".join(f"possSuperiors: {superior}\n" for superior in superiors)
        + more
    )
sam.set_schema_update_now()
