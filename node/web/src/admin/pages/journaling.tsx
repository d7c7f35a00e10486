import { Checkbox, Stack, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Loaded } from "../../shared/parts/feedback";
import { useDraft, useSection } from "../../shared/parts/form";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { MAIL_SCOPES } from "../parts/mail-scopes";
import { PageForm } from "../parts/page-form";

type Journaling = Schemas["JournalingConfig"];

export function JournalingPage(): ReactElement {
  const readOnly = !useRights().full;
  const stored = useQuery({ queryKey: ["journaling"], queryFn: () => api("get", "/journaling") });
  return (
    <Page title={t("Journaling")} about={t("An external archive receives a report of each message, with all envelope recipients. A report stays in the queue until the archive accepts it.")}>
      <Loaded query={stored}>{(saved) => <PageForm readOnly={readOnly}><Fields saved={saved} readOnly={readOnly} /></PageForm>}</Loaded>
    </Page>
  );
}

function Fields({ saved, readOnly }: { saved: Journaling; readOnly: boolean }): ReactElement {
  const [draft, setDraft, changed] = useDraft(saved);
  const base = useBase(saved, { isEdited: changed });
  useSection(changed, () => api("put", "/journaling", { body: draft, base }));
  return (
    <Stack maw={520}>
      <TextInput label={t("Journal address")} type="email" value={draft.address} readOnly={readOnly} onChange={(e) => setDraft({ ...draft, address: e.currentTarget.value })} />
      <Checkbox.Group label={t("Mail to journal")} description={t("Journaling is off if nothing is selected.")} value={draft.scopes}
        onChange={(scopes) => setDraft({ ...draft, scopes: scopes as Journaling["scopes"] })}>
        <Stack gap="xs" mt="xs">{MAIL_SCOPES.map(({ value, label }) => <Checkbox key={value} value={value} label={label} disabled={readOnly} />)}</Stack>
      </Checkbox.Group>
    </Stack>
  );
}
