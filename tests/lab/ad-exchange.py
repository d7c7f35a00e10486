"""What ten years with Exchange leave behind in a domain. Everybody who has a mailbox is in the group Mail."""

import subprocess
import sys
import uuid

import ldb
from samba.dcerpc import security
from samba.ndr import ndr_pack

from ad_entries import DOMAIN, MAIL, add, base, group, modify, sam, save_accounts, user

ORGANISATION = "/o=Example/ou=Exchange Administrative Group (FYDIBOHF23SPDLT)/cn=Recipients"
# What kind of mailbox it is: msExchRecipientTypeDetails and msExchRecipientDisplayType.
USER, LINKED, SHARED, ROOM, EQUIPMENT = (1, 1073741824), (2, 1073741824), (4, 0), (16, 7), (32, 8)
MONITORING = 549755813888
NORMAL, DISABLED = 512, 514
# Universal, for mail only.
DISTRIBUTION = "8"
mailboxes = []


def mailbox(name, given, surname, address, kind=USER, others=(), **attributes):
    uac = DISABLED if kind in (LINKED, SHARED, ROOM, EQUIPMENT) else NORMAL
    dn = user(
        name, given, surname, ou="OU=Office", uac=uac, mail=f"{address}@{MAIL}", mailNickname=name,
        proxyAddresses=[f"SMTP:{address}@{MAIL}", f"X500:{ORGANISATION}/cn=old-{name}"] + [f"smtp:{other}@{MAIL}" for other in others],
        legacyExchangeDN=f"{ORGANISATION}/cn={name}", msExchMailboxGuid=uuid.uuid4().bytes_le,
        msExchRecipientTypeDetails=str(kind[0]), msExchRecipientDisplayType=str(kind[1]), **attributes)
    mailboxes.append(dn)
    return dn


def mail_group(name, members, **attributes):
    return group(name, members, mail=f"{name}@{MAIL}", kind=DISTRIBUTION, mailNickname=name,
                 proxyAddresses=[f"SMTP:{name}@{MAIL}"], legacyExchangeDN=f"{ORGANISATION}/cn={name}", **attributes)


sam.transaction_start()
add("OU=Office", objectClass="organizationalUnit")

# The login name of one is the address of the other, who was made later, or earlier.
hans = mailbox("mueller", "Hans", "Müller", "hans.mueller")
petra = mailbox("mueller2", "Petra", "Müller", "mueller")
paul = mailbox("weber2", "Paul", "Weber", "weber")
karl = mailbox("weber", "Karl", "Weber", "karl.weber", others=["lead"])
# She was Schmidt before she married; the next Schmidt got her old name as his, see below.
sabine = mailbox("schmidt", "Sabine", "Berg", "sabine.berg", upn=f"berg@{DOMAIN}")
stefan = mailbox("schmidt2", "Stefan", "Schmidt", "stefan.schmidt")

mailbox("info", "Info", "Office", "info", kind=SHARED, displayName="Information", msExchDelegateListLink=[hans, petra])
mailbox("accounts", "Accounts", "Office", "accounts", kind=SHARED, displayName="Accounts", msExchDelegateListLink=[karl], publicDelegates=[karl])
mailbox("linked", "Lina", "Linked", "lina", kind=LINKED, msExchMasterAccountSid=ndr_pack(security.dom_sid("S-1-5-21-1-2-3-1105")))
mailbox("oak", "Oak", "Room", "oak", kind=ROOM, msExchResourceMetaData="ResourceType:Room", msExchResourceCapacity="12")
mailbox("van", "Van", "Equipment", "van", kind=EQUIPMENT, msExchResourceMetaData="ResourceType:Equipment")
mailbox("hidden", "Hilda", "Hidden", "hilda", msExchHideFromAddressLists="TRUE")

partner = add("CN=Piet Partner,OU=Office", objectClass="contact", displayName="Piet Partner", mail="piet@partner.test",
              msExchHideFromAddressLists="TRUE")
mailbox("copy", "Cora", "Copy", "cora", altRecipient=hans, deliverAndRedirect="TRUE")
mailbox("away", "Arno", "Away", "arno", altRecipient=partner, deliverAndRedirect="FALSE")
mailbox("outside", "Otto", "Outside", "otto", msExchGenericForwardingAddress="smtp:otto@elsewhere.test", deliverAndRedirect="TRUE")
mailbox("quota", "Quentin", "Quota", "quentin", mDBUseDefaults="FALSE", mDBStorageQuota="1887436", mDBOverQuotaLimit="1992294",
        mDBOverHardQuotaLimit="2097152")
protected = mailbox("protected", "Paula", "Protected", "paula")
modify(f"CN=Protected Users,CN=Users,{base}", flag=ldb.FLAG_MOD_ADD, member=protected)

people = [hans, petra, karl, paul, sabine, stefan]
mail_group("everybody", people, msExchRequireAuthToSendTo="TRUE")
mail_group("board", [petra], authOrig=[hans, karl])
mail_group("news", people, msExchRequireAuthToSendTo="TRUE", msExchEnableModeration="TRUE", msExchModeratedByLink=[petra])
# Who wants mail from customers switches it off.
mail_group("orders", [hans, petra], msExchRequireAuthToSendTo="FALSE")
mail_group("project-x", [hans], msExchHideFromAddressLists="TRUE", msExchRequireAuthToSendTo="FALSE")
add("CN=All Staff,OU=Office", objectClass="msExchDynamicDistributionList", displayName="All Staff", mail=f"all-staff@{MAIL}",
    mailNickname="all-staff", proxyAddresses=[f"SMTP:all-staff@{MAIL}"], msExchRecipientDisplayType="3",
    msExchQueryFilter="RecipientType -eq 'UserMailbox'", msExchDynamicDLFilter="(&(objectClass=user)(mailNickname=*))",
    msExchDynamicDLBaseDN=f"OU=Office,{base}")
# Exchange's monitoring signs in with this account, so it is enabled.
SYSTEM, HEALTH = "CN=Microsoft Exchange System Objects", "HealthMailbox3f9c2a7e5b1d4c0e8a6f7d2b9e4c1a05"
add(SYSTEM, objectClass="msExchSystemObjectsContainer")
add(f"CN=Monitoring Mailboxes,{SYSTEM}", objectClass="container")
add(f"CN={HEALTH},CN=Monitoring Mailboxes,{SYSTEM}", objectClass="user", sAMAccountName=HEALTH[:20], userPrincipalName=f"{HEALTH}@{DOMAIN}",
    userAccountControl=str(NORMAL | 0x10000), clearTextPassword="Health-Pass-2026".encode("utf-16-le"), mail=f"{HEALTH}@{MAIL}",
    mailNickname=HEALTH, proxyAddresses=[f"SMTP:{HEALTH}@{MAIL}"], msExchMailboxGuid=uuid.uuid4().bytes_le,
    msExchRecipientTypeDetails=str(MONITORING), msExchHideFromAddressLists="TRUE")
group("FS-HR-dismissals-RW", [hans, karl])
group("Mail", mailboxes)
newcomer = user("newcomer", "Nina", "Newcomer", ou="OU=Office", mail=f"nina@{MAIL}")
sam.transaction_commit()
save_accounts()

# Controllers refuse two accounts with one principal name, but keep those from before they did: written past the check, to the file.
write = """
import ldb, sys
file = ldb.Ldb(sys.argv[1])
change = ldb.Message(ldb.Dn(file, sys.argv[2]))
change["upn"] = ldb.MessageElement([sys.argv[3]], ldb.FLAG_MOD_REPLACE, "userPrincipalName")
file.modify(change)
"""
partition = f"/var/lib/samba/private/sam.ldb.d/{base.upper()}.ldb"
subprocess.run([sys.executable, "-c", write, partition, stefan, f"schmidt@{DOMAIN}"], check=True)
