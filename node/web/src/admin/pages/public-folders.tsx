import { Button, Group, Select, Stack } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { useDomains } from "../parts/accounts";
import { domainOption } from "../parts/domain-name";
import { InternetCalendars } from "../parts/internet-calendars";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { Calendars } from "../../shared/parts/sharing/calendars";
import { useChange } from "../../shared/parts/sharing/home";
import { MailFolders } from "../../shared/parts/sharing/mail-folders";
import { useRights } from "../../shared/session";

export function PublicFoldersPage() {
  const domains = useDomains().data ?? [];
  const [chosen, setChosen] = useState<string | null>(null);
  const domain = chosen ?? domains[0]?.id;
  return (
    <Page title={t("Public folders")} about={t("Public folders hold mail, calendars and contacts that belong to a domain. By default, all users of the domain can read a new folder.")}
      actions={domains.length > 1 && (
        <Select aria-label={t("Domain")} allowDeselect={false} value={domain} onChange={setChosen} data={domains.map(domainOption)} />
      )}>
      {domain && <OfDomain key={domain} id={domain} />}
    </Page>
  );
}

function OfDomain({ id }: { id: string }) {
  const rights = useRights();
  const found = useQuery({ queryKey: ["public-folders", id], queryFn: () => api("get", "/domains/{id}/public-folders", { at: { id } }) });
  const begin = useChange(() => api("post", "/domains/{id}/public-folders", { at: { id } }));
  return (
    <Loaded query={found}>
      {({ mailbox }) => mailbox ? (
        <Stack gap="lg">
          <Calendars home={`/users/${mailbox}`} />
          <InternetCalendars home={`/users/${mailbox}`} />
          <MailFolders home={`/users/${mailbox}`} kind="public" />
        </Stack>
      ) : (
        <>
          <Empty title={t("This domain has no public folders")}>{t("Public folders are stored in a separate mailbox that does not count towards any user's quota.")}</Empty>
          {rights.changeAccounts && <Group justify="center"><Button loading={begin.isPending} onClick={() => begin.mutate()}>{t("Enable public folders")}</Button></Group>}
          <ProblemAlert error={begin.error} />
        </>
      )}
    </Loaded>
  );
}
