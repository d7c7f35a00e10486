import { Alert, Checkbox } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { useSettings } from "../settings/setting";

const KEY = ["newsgroups"];

export function NewsgroupsPage(): ReactElement {
  const isDisabled = useSettings().data?.find((setting) => setting.name === "nntp.enabled")?.value === false;
  const groups = useQuery({ queryKey: KEY, queryFn: () => api("get", "/newsgroups") });
  return (
    <Page title={t("Newsgroups")} about={t("Newsreaders can read and post to public mail folders over NNTP. Each user has the permissions of the folder.")}>
      {isDisabled && <Alert variant="light">{t("NNTP is disabled, so these newsgroups are not served.")}</Alert>}
      <Loaded query={groups}>
        {({ items }) => items.length === 0
          ? <Empty title={t("No newsgroups")}>{t("Each public mail folder that you add becomes a newsgroup.")}</Empty>
          : <Groups items={items} />}
      </Loaded>
    </Page>
  );
}

function Groups({ items }: { items: Schemas["NewsgroupView"][] }): ReactElement {
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const save = useMutation({
    mutationFn: ({ name, anonymous }: { name: string; anonymous: boolean }) => api("put", "/newsgroups/{name}", { at: { name }, body: { anonymous } }),
    onSettled: () => queries.invalidateQueries({ queryKey: KEY }),
  });
  return (
    <>
      <ProblemAlert error={save.error} />
      <Listing label={t("Newsgroups")} rows={items} rowKey={(group) => group.name}
        columns={[
          { title: t("Newsgroup"), cell: (group) => group.name },
          { title: t("Folder"), cell: (group) => group.folder },
          { title: t("Articles"), cell: (group) => group.articles },
          { title: t("Readable without signing in"), cell: ({ name, anonymous }) => (
            <Checkbox aria-label={t("Allow reading {name} without signing in", { name })} checked={anonymous} disabled={readOnly || save.isPending}
              onChange={(e) => save.mutate({ name, anonymous: e.currentTarget.checked })} />
          ) },
        ]} />
    </>
  );
}
