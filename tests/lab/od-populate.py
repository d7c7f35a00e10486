#!/usr/bin/env python3
"""od-populate.py FOLDER HOST: writes the entries of the lab's directories (LDIF) and its lab.json. Not for use by hand."""
import base64
import json
import os
import sys

folder, here = sys.argv[1], sys.argv[2]
OD, CORP = "dc=od,dc=example,dc=test", "dc=corp,dc=example,dc=test"
READER = "Reader-Pass-2026"
JPEG = base64.b64encode(bytes.fromhex("ffd8ffe000104a46494600010101004800480000ffd9")).decode()


def guid(number):
    return f"6D7C0F26-8A2C-4F4D-9E02-{number:012X}"


def entry(dn, *lines):
    def plain(text):
        ok = text.isascii() and not text[:1] in " :<"
        return ": " + text if ok else ":: " + base64.b64encode(text.encode()).decode()

    out = ["dn" + plain(dn)]
    for name, value in lines:
        out.append(f"{name}:: {JPEG}" if name == "jpegPhoto" else name + plain(value))
    return "\n".join(out) + "\n\n"


def suffix(base, name):
    return entry(base, ("objectClass", "dcObject"), ("objectClass", "organization"), ("o", name), ("dc", base[3:].split(",")[0]))


def unit(name, base):
    kind, _, value = name.partition("=")
    what = "organizationalUnit" if kind == "ou" else "applicationProcess"
    return entry(f"{name},{base}", ("objectClass", what), (kind, value))


def reader(base):
    return entry(f"cn=posthouse-read,{base}", ("objectClass", "organizationalRole"), ("objectClass", "simpleSecurityObject"),
                 ("cn", "posthouse-read"), ("userPassword", READER))


od = suffix(OD, "Open Directory") + reader(OD)
for name in ("cn=users", "cn=groups", "cn=resources", "cn=people"):
    od += unit(name, OD)
passwords = {}
guids = {}


def od_user(number, uid, cn, *more):
    password = f"{uid.capitalize()}-Pass-2026"
    passwords[uid] = password
    guids[uid] = guid(number)
    words = cn.split()
    return entry(
        f"uid={uid},cn=users,{OD}", ("objectClass", "inetOrgPerson"), ("objectClass", "posixAccount"), ("objectClass", "apple-user"),
        ("uid", uid), ("cn", cn), ("givenName", words[0]), ("sn", words[-1]), ("uidNumber", str(1000 + number)), ("gidNumber", "20"),
        ("homeDirectory", f"/Users/{uid}"), ("apple-generateduid", guid(number)), ("modifyTimestamp", "20240101000000Z"),
        ("authAuthority", f";ApplePasswordServer;0x{number:032x},1024 35 1 root@od1.od.example.test:10.78.0.10"),
        ("authAuthority", f";Kerberosv5;0x{number:032x};{uid}@OD.EXAMPLE.TEST;OD.EXAMPLE.TEST;1024 35 1"), *more)


od += od_user(1, "anna", "Anna Berg", ("uid", "anna.berg"), ("mail", "Anna.Berg@od.test"), ("mail", "anna@elsewhere.test"),
              ("title", "Editor"), ("telephoneNumber", "+49 30 555001"), ("apple-company", "Example"), ("street", "Gasse 1"),
              ("postalCode", "10115"), ("l", "Berlin"), ("jpegPhoto", ""))
od += od_user(2, "ben", "Ben Clark")
od += od_user(3, "carla", "Carla Diaz", ("mail", "carla@od.test"))
od += od_user(4, "juergen", "Jürgen Müßig")
od += od_user(5, "gone", "Gone Gray")
od += od_user(6, "alice", "Alice of OD")
od += entry(f"uid=root,cn=users,{OD}", ("objectClass", "inetOrgPerson"), ("objectClass", "posixAccount"), ("objectClass", "apple-user"),
            ("uid", "root"), ("cn", "System Administrator"), ("sn", "Administrator"), ("uidNumber", "0"), ("gidNumber", "0"),
            ("homeDirectory", "/var/root"), ("apple-generateduid", guid(99)))
od += entry(f"cn=Petra Outside,cn=people,{OD}", ("objectClass", "inetOrgPerson"), ("cn", "Petra Outside"), ("sn", "Outside"),
            ("mail", "Petra@partner.test"))


def od_group(number, name, *more):
    return entry(f"cn={name},cn=groups,{OD}", ("objectClass", "posixGroup"), ("objectClass", "apple-group"), ("cn", name),
                 ("gidNumber", str(2000 + number)), ("apple-generateduid", guid(100 + number)), ("apple-group-realname", name.title()),
                 *more)


od += od_group(1, "staff", ("mail", "staff@od.test"), ("memberUid", "anna"), ("apple-group-memberguid", guid(1)),
               ("apple-group-nestedgroup", guid(102)))
od += od_group(2, "editors", ("memberUid", "ben"), ("apple-group-memberguid", guid(3)), ("apple-group-nestedgroup", guid(103)))
od += od_group(3, "ring", ("apple-group-nestedgroup", guid(102)), ("memberUid", "juergen"))
od += od_group(4, "com.apple.access_disabled", ("memberUid", "gone"), ("apple-group-memberguid", guid(5)))
od += entry(f"cn=Pine,cn=resources,{OD}", ("objectClass", "apple-resource"), ("cn", "Pine"), ("apple-generateduid", guid(201)),
            ("apple-resource-type", "ConferenceRoom"), ("apple-resource-capacity", "12"), ("mail", "pine@od.test"),
            ("physicalDeliveryOfficeName", "2nd floor"))
od += entry(f"cn=Van,cn=resources,{OD}", ("objectClass", "apple-resource"), ("cn", "Van"), ("apple-generateduid", guid(202)),
            ("apple-resource-type", "Automobile"))

corp = suffix(CORP, "Corp") + reader(CORP)
for name in ("ou=people", "ou=groups", "ou=hidden"):
    corp += unit(name, CORP)


def corp_user(dn, uid, cn, *more):
    password = f"{uid.capitalize()}-Corp-2026"
    passwords[f"{uid}@corp"] = password
    return entry(f"{dn},{CORP}", ("objectClass", "inetOrgPerson"), ("objectClass", "labPerson"), ("uid", uid), ("cn", cn),
                 ("sn", cn.split()[-1]), ("userPassword", password), *more)


corp += corp_user("uid=anna,ou=people", "anna", "Anna Corp", ("mail", "anna@corp.test"), ("mail", "shared@od.test"))
corp += corp_user("cn=Doe\\, John,ou=people", "john", "Doe, John", ("mail", "john@corp.test"),
                  ("krbPrincipalName", "john.doe@CORP.EXAMPLE.TEST"), ("departmentNumber", "Sales"))
corp += corp_user("cn=Zoë Ünal,ou=people", "zoe", "Zoë Ünal", ("mail", "zoe@corp.test"), ("jpegPhoto", ""))
corp += corp_user("uid=locked,ou=people", "locked", "Locked Out", ("nsAccountLock", "true"))
corp += corp_user("uid=spy,ou=hidden", "spy", "Hidden Spy")
for kind, attribute, name, members in [
    ("groupOfNames", "member", "sales", [f"cn=Doe\\, John,ou=people,{CORP}", f"cn=inner,ou=groups,{CORP}"]),
    ("groupOfUniqueNames", "uniqueMember", "unique", [f"uid=anna,ou=people,{CORP}"]),
    ("groupOfMembers", "member", "inner", [f"cn=Zoë Ünal,ou=people,{CORP}", f"cn=sales,ou=groups,{CORP}"]),
]:
    corp += entry(f"cn={name},ou=groups,{CORP}", ("objectClass", kind), ("objectClass", "labMailGroup"), ("cn", name),
                  ("mail", f"{name}@corp.test"), *[(attribute, dn) for dn in members])
corp += entry(f"cn=posix,ou=groups,{CORP}", ("objectClass", "posixGroup"), ("objectClass", "labMailGroup"), ("cn", "posix"),
              ("gidNumber", "3000"), ("mail", "posix@corp.test"), ("memberUid", "anna"), ("memberUid", "john"))

with open(f"{folder}/od.ldif", "w") as out:
    out.write(od)
with open(f"{folder}/corp.ldif", "w") as out:
    out.write(corp)
with open(f"{folder}/principals", "w") as out:
    for name, password in passwords.items():
        uid, _, realm = name.partition("@")
        out.write(f"{realm or 'od'} {uid} {password}\n")

directory = lambda name, base: {
    "domain": f"{name}.example.test", "realm": f"{name.upper()}.EXAMPLE.TEST", "base": base,
    "reader": f"cn=posthouse-read,{base}", "admin": f"cn=admin,{base}",
}
info = {
    "folder": folder, "host": "od1.od.example.test", "host2": "od2.od.example.test", "ip": "10.78.0.10",
    "corp_kdc_host": "kdc.corp.example.test",
    "mail_host": "mail.example.test", "mail_ip": "10.78.0.20", "reader_password": READER, "admin_password": "Admin-Pass-2026",
    "ca": f"{folder}/tls/ca.pem", "other_ca": f"{folder}/tls/other-ca.pem",
    "krb5_conf": f"{folder}/etc-mail/krb5.conf", "od": directory("od", OD), "corp": directory("corp", CORP), "passwords": passwords,
    "guids": guids,
}
with open(f"{folder}/lab.json.new", "w") as out:
    json.dump(info, out, indent=1)
os.rename(f"{folder}/lab.json.new", f"{folder}/lab.json")
