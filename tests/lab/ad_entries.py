"""What the scripts that fill the lab's domain share; works on the files of a controller that is not running."""

import json
import os
import sys

import ldb
from samba.auth import system_session
from samba.credentials import Credentials
from samba.param import LoadParm
from samba.samdb import SamDB

lab, mail_host = sys.argv[1:3]
lp = LoadParm()
lp.load("/etc/samba/smb.conf")
creds = Credentials()
creds.guess(lp)
sam = SamDB(url="/var/lib/samba/private/sam.ldb", session_info=system_session(), credentials=creds, lp=lp)
base = sam.domain_dn()
DOMAIN = sam.domain_dns_name()
REALM = DOMAIN.upper()
MAIL = mail_host.split(".", 1)[1]

# By sAMAccountName, for tests.
accounts = {}


def add(dn, **attributes):
    entry = {"dn": f"{dn},{base}"}
    entry.update({k: v for k, v in attributes.items() if v is not None})
    sam.add(entry)
    return entry["dn"]


def modify(dn, flag=ldb.FLAG_MOD_REPLACE, controls=None, **attributes):
    message = ldb.Message(ldb.Dn(sam, dn))
    for name, value in attributes.items():
        message[name] = ldb.MessageElement(value, flag, name)
    sam.modify(message, controls or [])


def user(sam_name, given, surname, ou="OU=People", password=None, upn=None, uac=512, **attributes):
    password = password or f"{given}-Pass-2026"
    if upn is None:
        upn = f"{sam_name}@{DOMAIN}"
    dn = add(
        f"CN={given} {surname},{ou}",
        objectClass="user",
        sAMAccountName=sam_name,
        userPrincipalName=upn,
        givenName=given,
        sn=surname,
        userAccountControl=str(uac),
        clearTextPassword=password.encode("utf-16-le"),
        **{"displayName": f"{given} {surname}"} | attributes,
    )
    accounts[sam_name] = {"password": password, "dn": dn, "upn": upn}
    return dn


def group(name, members, mail=None, kind="-2147483646", ou="OU=Groups", **attributes):
    return add(f"CN={name},{ou}", objectClass="group", sAMAccountName=name, groupType=kind, mail=mail, member=members or None, **attributes)


def filetime(seconds):
    return str(int((seconds + 11644473600) * 10_000_000))


def save_accounts():
    path = os.path.join(lab, "accounts.json")
    known = {}
    if os.path.exists(path):
        with open(path, encoding="utf-8") as file:
            known = json.load(file)
    with open(path, "w", encoding="utf-8") as out:
        json.dump(known | accounts, out, ensure_ascii=False, indent=1)
