"""The sites of the company, and a group with a member from the trusted forest."""

from pathlib import Path

import ldb
from ad_entries import MAIL, base, group, lab, modify, sam
from samba import sites, subnets

DOMAIN_LOCAL = "-2147483644"
alice = f"CN=Alice Adler,OU=People,{base}"
configuration = sam.get_config_basedn()

sites.create_site(sam, configuration, "Branch")
subnets.create_subnet(sam, configuration, "10.77.0.0/24", "Default-First-Site-Name")
subnets.create_subnet(sam, configuration, "10.77.1.0/24", "Branch")
link = f"CN=DEFAULTIPSITELINK,CN=IP,CN=Inter-Site Transports,CN=Sites,{configuration}"
modify(link, flag=ldb.FLAG_MOD_ADD, siteList=f"CN=Branch,CN=Sites,{configuration}")
modify(f"CN=Allowed RODC Password Replication Group,CN=Users,{base}", flag=ldb.FLAG_MOD_ADD, member=alice)

# The controller creates a foreignSecurityPrincipal for a member that is named by an unknown SID.
pat = Path(lab, "partner/pat.sid").read_text(encoding="ascii")
project = group("joint-project", [alice], mail=f"joint-project@{MAIL}", kind=DOMAIN_LOCAL)
modify(project, flag=ldb.FLAG_MOD_ADD, member=f"<SID={pat}>")
