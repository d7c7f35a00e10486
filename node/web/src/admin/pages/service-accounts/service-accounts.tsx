import { Anchor, Button, Code, Paper, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { Page } from "../../../shared/parts/page";
import { servicesLabel } from "../../../shared/parts/services";
import { useRights } from "../../../shared/session";
import { AddServiceAccount } from "./add";
import { ChangeServiceAccount } from "./change";
import { Sortable } from "../../parts/sortable";

type Proxy = Schemas["ProxyView"];

/** How many of the last uses are shown. */
const USES = 20;

export function ServiceAccountsPage() {
  const proxies = useQuery({ queryKey: ["proxies"], queryFn: () => api("get", "/proxies") });
  const rights = useRights();
  const [opened, setOpened] = useState<{ proxy?: Proxy } | null>(null);
  const close = () => setOpened(null);
  return (
    <Page title="Service accounts" about="Programs that open the mailboxes of others with a name and a password of their own: a migration, an archive, a gateway. There is no master password."
      actions={rights.full && <Button onClick={() => setOpened({})}>Add a service account</Button>}>
      <Loaded query={proxies}>
        {(found) =>
          found.length === 0 ? (
            <Empty title="Nobody may act as others">Every mailbox is opened by its owner alone.</Empty>
          ) : (
            <Sortable label="Service accounts" rows={found} rowKey={(one) => one.id} onOpen={(proxy) => setOpened({ proxy })}
              columns={[
                { title: "Name", cell: (one) => (one.kind === "group" ? `Members of ${one.name}` : one.name), by: true },
                { title: "Acts as", cell: actsAs },
                { title: "For", cell: (one) => servicesLabel(one.services), by: true },
                { title: "From", cell: (one) => one.networks || "Everywhere", by: true },
              ]} />
          )
        }
      </Loaded>
      <Paper withBorder p="md">
        <Stack gap="xs">
          <Title order={2} size="h4">How a program uses it</Title>
          <Text size="sm">
            It signs on with its own name and password, and names the user whose mailbox it wants as <i>authorization identity</i> (authzid); some programs
            call that “master user” or “proxy authentication”. For instance: <Code>imtest -m PLAIN -a migration -u anna -s mail.example.com</Code>
          </Text>
          <Text size="sm" c="dimmed">
            Administrators can be acted as only by those who may administer everything themselves, and even then nothing is administered. Nobody acts as a disabled user.
          </Text>
        </Stack>
      </Paper>
      <Uses />
      {opened && (opened.proxy ? <ChangeServiceAccount before={opened.proxy} close={close} /> : <AddServiceAccount close={close} />)}
    </Page>
  );
}

function actsAs(one: Proxy): string {
  const domains = one.domain_names.map((name) => (name ? `everybody in ${name}` : "a domain that was removed"));
  const accounts = one.account_names.map((name) => name || "somebody who was removed");
  return [...accounts, ...domains].join(", ") || "Everybody";
}

/** Every use is in the audit log before it takes effect. */
function Uses() {
  const query = { search: "acts as ", limit: USES };
  const uses = useQuery({ queryKey: ["proxies", "uses"], queryFn: () => api("get", "/audit", { query }) });
  return (
    <Stack gap="xs">
      <Title order={2} size="h4">Last uses</Title>
      <Loaded query={uses}>
        {(lines) => lines.length === 0 ? <Empty title="Nobody has acted as somebody else" /> : (
          <Listing label="Last uses" rows={lines} rowKey={(line) => line.sequence}
            columns={[
              { title: "Who", cell: (line) => line.who },
              { title: "What", cell: (line) => line.text },
              { title: "When", cell: (line) => when(line.at) },
            ]} />
        )}
      </Loaded>
      <Text size="sm" c="dimmed">All of them are in the <Anchor component={Link} to="/audit" inherit>audit log</Anchor>.</Text>
    </Stack>
  );
}
