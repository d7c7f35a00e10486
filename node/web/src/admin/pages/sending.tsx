import { Paper, Select, Stack, Text, Title } from "@mantine/core";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { useDomains } from "../parts/accounts";
import { Loaded } from "../../shared/parts/feedback";
import { confirmDiscard } from "../../shared/parts/form";
import { Page } from "../../shared/parts/page";
import { Pickups } from "../parts/pickups";
import { RelayForm } from "../parts/relay";

export function SendingPage() {
  const domains = useDomains();
  const [chosen, setChosen] = useState<string | null>(null);
  return (
    <Page title="Sending" about="Mail for outside goes to the mail hosts of its domains. Where your provider closes port 25, or others do not believe your address, it goes by a relay host.">
      <Paper withBorder p="md">
        <Stack>
          <Title order={2} size="h4">Relay host</Title>
          <RelayForm of="all" without="mail goes to the mail hosts of its domains" load={() => api("get", "/relay")} save={(body) => api("put", "/relay", { body })}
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
                <Title order={2} size="h4">For one domain</Title>
                <Select label="Domain" maw={320} value={id} allowDeselect={false} data={found.map((one) => ({ value: one.id, label: one.name }))} onChange={(next) => next !== id && confirmDiscard() && setChosen(next)} />
                <Text fw={600}>Relay host for its senders</Text>
                <RelayForm key={`relay ${id}`} of={id} without="as for all others" load={() => api("get", "/domains/{id}/relay", { at: { id } })}
                  save={(body) => api("put", "/domains/{id}/relay", { at: { id }, body })} test={(recipient) => api("post", "/relay/test", { body: { domain: id, recipient } })} />
                <Text fw={600}>Server that has its other recipients</Text>
                <Text size="sm">While you move from another server: whom this one does not know is asked for there, and gets his mail there.</Text>
                <RelayForm key={`elsewhere ${id}`} of={`elsewhere ${id}`} without="others are unknown" load={() => api("get", "/domains/{id}/elsewhere", { at: { id } })}
                  save={(body) => api("put", "/domains/{id}/elsewhere", { at: { id }, body })} />
              </Stack>
            </Paper>
          );
        }}
      </Loaded>
      <Pickups domains={(domains.data ?? []).map((one) => one.name)} />
    </Page>
  );
}
