import { Anchor, Button, Code, Paper, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { Page } from "../../../shared/parts/page";
import { servicesLabel } from "../../../shared/parts/services";
import { useRights } from "../../../shared/session";
import { AddServiceAccount } from "./add";
import { ChangeServiceAccount } from "./change";
import { Sortable } from "../../parts/sortable";
import { WithElements } from "../../parts/with-elements";

type Proxy = Schemas["ProxyView"];

/** How many of the last uses are shown. */
const USES = 20;

export function ServiceAccountsPage() {
  const proxies = useQuery({ queryKey: ["proxies"], queryFn: () => api("get", "/proxies") });
  const rights = useRights();
  const [opened, setOpened] = useState<{ proxy?: Proxy } | null>(null);
  const close = () => setOpened(null);
  return (
    <Page title={t("Service accounts")} about={t("A service account lets an application, such as a migration tool, archiver or gateway, open users’ mailboxes with its own credentials (impersonation). There is no master password.")}
      actions={rights.full && <Button onClick={() => setOpened({})}>{t("Add a service account")}</Button>}>
      <Loaded query={proxies}>
        {(found) =>
          found.length === 0 ? (
            <Empty title={t("There are no service accounts")}>{t("No account can impersonate other users.")}</Empty>
          ) : (
            <Sortable label={t("Service accounts")} rows={found} rowKey={(one) => one.id} onOpen={(proxy) => setOpened({ proxy })}
              columns={[
                { title: t("Name"), cell: (one) => (one.kind === "group" ? t("Members of {name}", { name: one.name }) : one.name), by: true },
                { title: t("Can impersonate"), cell: actsAs },
                { title: t("Services"), cell: (one) => servicesLabel(one.services), by: true },
                { title: t("Allowed networks"), cell: (one) => one.networks || t("Any|networks"), by: true },
              ]} />
          )
        }
      </Loaded>
      <Paper withBorder p="md">
        <Stack gap="xs">
          <Title order={2} size="h4">{t("Using a service account")}</Title>
          <Text size="sm">
            <WithElements text={t("The application signs in with its own name and password, and specifies the owner of the mailbox as the {term} (authzid). Some applications call this “master user” or “proxy authentication”. For example: {example}")}
              elements={{ term: <i>{t("authorization identity")}</i>, example: <Code>imtest -m PLAIN -a migration -u anna -s mail.example.com</Code> }} />
          </Text>
          <Text size="sm" c="dimmed">
            {t("Only a full administrator can impersonate an administrator, and an impersonated session has no administrator rights. Disabled users cannot be impersonated.")}
          </Text>
        </Stack>
      </Paper>
      <Uses />
      {opened && (opened.proxy ? <ChangeServiceAccount before={opened.proxy} close={close} /> : <AddServiceAccount close={close} />)}
    </Page>
  );
}

function actsAs(one: Proxy): string {
  const domains = one.domain_names.map((name) => (name ? t("all users in {name}", { name }) : t("deleted domain")));
  const accounts = one.account_names.map((name) => name || t("deleted account"));
  return [...accounts, ...domains].join(", ") || t("All users");
}

/** Every use is in the audit log before it takes effect. */
function Uses() {
  const query = { search: "acts as ", limit: USES };
  const uses = useQuery({ queryKey: ["proxies", "uses"], queryFn: () => api("get", "/audit", { query }) });
  return (
    <Stack gap="xs">
      <Title order={2} size="h4">{t("Recent activity")}</Title>
      <Loaded query={uses}>
        {(lines) => lines.length === 0 ? <Empty title={t("No user has been impersonated")} /> : (
          <Listing label={t("Recent activity")} rows={lines} rowKey={(line) => line.sequence}
            columns={[
              { title: t("Account"), cell: (line) => line.who },
              { title: t("Action"), cell: (line) => line.text },
              { title: t("Time"), cell: (line) => when(line.at) },
            ]} />
        )}
      </Loaded>
      <Text size="sm" c="dimmed">
        <WithElements text={t("The full history is in the {link}.")} elements={{ link: <Anchor component={Link} to="/audit" inherit>{t("audit log")}</Anchor> }} />
      </Text>
    </Stack>
  );
}
