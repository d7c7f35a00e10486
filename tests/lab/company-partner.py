"""The accounts of the trusted forest."""

import os

from ad_entries import MAIL, add, base, group, lab, modify, sam, save_accounts, user

for ou in ("People", "Groups", "Services", "Bulk"):
    add(f"OU={ou}", objectClass="organizationalUnit")
modify(base, maxPwdAge="0", minPwdAge="0")
pat = user("pat", "Pat", "Porter", mail=f"pat@{MAIL}")
# The first domain has a user with this name too.
alice = user("alice", "Alice", "Abroad", password="Abroad-Pass-2026", mail=f"alice@{MAIL}")
user("posthouse-read", "Posthouse", "Reader", ou="OU=Services", uac=512 | 0x10000)
group("consultants", [pat, alice], mail=f"consultants@{MAIL}")
save_accounts()

sid = sam.schema_format_value("objectSid", sam.search(base=pat, attrs=["objectSid"])[0]["objectSid"][0])
with open(os.path.join(lab, "pat.sid"), "wb") as file:
    file.write(sid)
