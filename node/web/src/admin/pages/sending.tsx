import { Paper, Select, Stack, Text, Title } from "@mantine/core";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { useDomains } from "../parts/accounts";
import { domainOption } from "../parts/domain-name";
import { t } from "../../shared/language";
import { Loaded } from "../../shared/parts/feedback";
import { confirmDiscard } from "../../shared/parts/form";
import { Page } from "../../shared/parts/page";
import { PageForm } from "../parts/page-form";
import { Pickups } from "../parts/pickups";
import { SplitDomainForwarding } from "../parts/queue-sending";
import { RelayForm } from "../parts/relay";

export function SendingPage() {
  const domains = useDomains();
  const [chosen, setChosen] = useState<string | null>(null);
  return (
    <Page title={t("Outbound mail")} about={t("Outbound mail is delivered directly to the MX hosts of the recipient’s domain. Use a smart host if your provider blocks port 25 or other servers do not trust your IP address.")}>
      <PageForm readOnly={false}>
        <Stack gap="lg">
          <Paper withBorder p="md">
            <Stack>
              <Title order={2} size="h4">{t("Smart host (relay)")}</Title>
              <RelayForm of="all" without={t("mail is delivered directly to the recipients’ MX hosts")} load={() => api("get", "/relay")} save={(body, base) => api("put", "/relay", { body, base })}
                test={(recipient) => api("post", "/relay/test", { body: { recipient } })} />
            </Stack>
          </Paper>
          <Loaded query={domains}>
            {(found) => {
              const id = chosen ?? found[0]?.id;
              if (!id) return null;
              return (
                <Paper withBorder p="md">
                  <Stack>
                    <Title order={2} size="h4">{t("Routing per domain")}</Title>
                    <Select label={t("Domain")} maw={320} value={id} allowDeselect={false} data={found.map(domainOption)} onChange={(next) => next !== id && confirmDiscard() && setChosen(next)} />
                    <Text fw={600}>{t("Smart host for senders in this domain")}</Text>
                    <RelayForm key={`relay ${id}`} of={id} without={t("the setting above applies")} load={() => api("get", "/domains/{id}/relay", { at: { id } })}
                      save={(body, base) => api("put", "/domains/{id}/relay", { at: { id }, body, base })} test={(recipient) => api("post", "/relay/test", { body: { domain: id, recipient } })} />
                    <Text fw={600}>{t("Split-domain server")}</Text>
                    <Text size="sm">{t("Use this while you migrate from another server. Recipients that do not exist here are verified with that server, and their mail is relayed to it.")}</Text>
                    <RelayForm key={`elsewhere ${id}`} of={`elsewhere ${id}`} without={t("mail for unknown recipients is rejected")} load={() => api("get", "/domains/{id}/split-domain", { at: { id } })}
                      save={(body, base) => api("put", "/domains/{id}/split-domain", { at: { id }, body, base })} />
                    <SplitDomainForwarding key={`forwarding ${id}`} id={id} />
                  </Stack>
                </Paper>
              );
            }}
          </Loaded>
          <Pickups domains={(domains.data ?? []).map((one) => one.name)} />
        </Stack>
      </PageForm>
    </Page>
  );
}
