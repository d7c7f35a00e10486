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
    <Page title="Service accounts" about="A service account lets an application, such as a migration tool, archiver or gateway, open users’ mailboxes with its own credentials (impersonation). There is no master password."
      actions={rights.full && <Button onClick={() => setOpened({})}>Add a service account</Button>}>
      <Loaded query={proxies}>
        {(found) =>
          found.length === 0 ? (
            <Empty title="There are no service accounts">No account can impersonate other users.</Empty>
          ) : (
            <Sortable label="Service accounts" rows={found} rowKey={(one) => one.id} onOpen={(proxy) => setOpened({ proxy })}
              columns={[
                { title: "Name", cell: (one) => (one.kind === "group" ? `Members of ${one.name}` : one.name), by: true },
                { title: "Can impersonate", cell: actsAs },
                { title: "Services", cell: (one) => servicesLabel(one.services), by: true },
                { title: "Allowed networks", cell: (one) => one.networks || "Any", by: true },
              ]} />
          )
        }
      </Loaded>
      <Paper withBorder p="md">
        <Stack gap="xs">
          <Title order={2} size="h4">Using a service account</Title>
          <Text size="sm">
            The application signs in with its own name and password, and specifies the owner of the mailbox as the <i>authorization identity</i> (authzid). Some applications
            call this “master user” or “proxy authentication”. For example: <Code>imtest -m PLAIN -a migration -u anna -s mail.example.com</Code>
          </Text>
          <Text size="sm" c="dimmed">
            Only a full administrator can impersonate an administrator, and an impersonated session has no administrator rights. Disabled users cannot be impersonated.
          </Text>
        </Stack>
      </Paper>
      <Uses />
      {opened && (opened.proxy ? <ChangeServiceAccount before={opened.proxy} close={close} /> : <AddServiceAccount close={close} />)}
    </Page>
  );
}

function actsAs(one: Proxy): string {
  const domains = one.domain_names.map((name) => (name ? `all users in ${name}` : "deleted domain"));
  const accounts = one.account_names.map((name) => name || "deleted account");
  return [...accounts, ...domains].join(", ") || "All users";
}

/** Every use is in the audit log before it takes effect. */
function Uses() {
  const query = { search: "acts as ", limit: USES };
  const uses = useQuery({ queryKey: ["proxies", "uses"], queryFn: () => api("get", "/audit", { query }) });
  return (
    <Stack gap="xs">
      <Title order={2} size="h4">Recent activity</Title>
      <Loaded query={uses}>
        {(lines) => lines.length === 0 ? <Empty title="No user has been impersonated" /> : (
          <Listing label="Recent activity" rows={lines} rowKey={(line) => line.sequence}
            columns={[
              { title: "Account", cell: (line) => line.who },
              { title: "Action", cell: (line) => line.text },
              { title: "Time", cell: (line) => when(line.at) },
            ]} />
        )}
      </Loaded>
      <Text size="sm" c="dimmed">The full history is in the <Anchor component={Link} to="/audit" inherit>audit log</Anchor>.</Text>
    </Stack>
  );
}
