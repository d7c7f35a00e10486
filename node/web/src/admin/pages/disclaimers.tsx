import { Box, Button, Group, NativeSelect, Paper, Stack, Switch, Text, Textarea, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { cleaned, loadSanitiser } from "../../mail/compose/html";
import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { confirmDiscard, useDraft, useSection } from "../../shared/parts/form";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { useDomains } from "../parts/accounts";
import { domainOption } from "../parts/domain-name";
import { PageForm } from "../parts/page-form";
import { type Chosen, People } from "../parts/people";

type Disclaimer = Schemas["DisclaimerForm"];

const PLACEHOLDERS = "{name} {given_name} {surname} {mail} {title} {department} {company} {office} {phone} {mobile} {fax} {postal_address}";

export function DisclaimersPage() {
  const readOnly = !useRights().changeAccounts;
  const domains = useDomains().data ?? [];
  const [chosen, setChosen] = useState("");
  const id = chosen || (domains[0]?.id ?? "");
  const stored = useQuery({ queryKey: ["disclaimer", id], queryFn: () => api("get", "/domains/{id}/disclaimer", { at: { id } }), enabled: id !== "" });
  return (
    <Page title={t("Disclaimers")} about={t("The server adds the disclaimer to the mail that the users of a domain send from any client. It does not change signed or encrypted mail or meeting messages.")}>
      <NativeSelect label={t("Domain")} data={domains.map(domainOption)} value={id} maw={320}
        onChange={(e) => confirmDiscard() && setChosen(e.currentTarget.value)} />
      <Loaded query={stored}>
        {(saved) => <PageForm key={id} readOnly={readOnly}><Fields id={id} saved={saved} readOnly={readOnly} /></PageForm>}
      </Loaded>
    </Page>
  );
}

function exemptSenders(saved: Disclaimer): Chosen[] {
  return (saved.exempt_senders ?? []).map((id: string, at: number): Chosen => ({ id, name: saved.exempt_sender_names?.[at] ?? "" }));
}

function idsOf(people: Chosen[]): string[] {
  return people.map((one: Chosen): string => one.id);
}

function Fields({ id, saved, readOnly }: { id: string; saved: Disclaimer; readOnly: boolean }) {
  const [draft, setDraft, changed] = useDraft<Disclaimer>({ ...saved, exempt_senders: null, exempt_sender_names: null });
  const [exempt, setExempt] = useDraft(exemptSenders(saved));
  const isExemptChanged = idsOf(exempt).join() !== idsOf(exemptSenders(saved)).join();
  const base = useBase(saved, { isEdited: changed || isExemptChanged });
  useSection(changed || isExemptChanged, () => api("put", "/domains/{id}/disclaimer", { at: { id }, body: { ...draft, exempt_senders: isExemptChanged ? idsOf(exempt) : null }, base }));
  const [sender, setSender] = useState("");
  const preview = useMutation({
    mutationFn: async () => {
      await loadSanitiser();
      return api("post", "/domains/{id}/disclaimer/preview", { at: { id }, body: { disclaimer: draft, sender } });
    },
  });
  const set = (change: Partial<Disclaimer>) => {
    preview.reset();
    setDraft({ ...draft, ...change });
  };
  return (
    <Stack maw={820}>
      <Switch label={t("Add the disclaimer to messages")} checked={draft.enabled} disabled={readOnly} onChange={(e) => set({ enabled: e.currentTarget.checked })} />
      <Switch label={t("Only for external recipients")} checked={draft.external_only} disabled={readOnly} onChange={(e) => set({ external_only: e.currentTarget.checked })} />
      <Textarea label={t("Plain text template")} description={t("If this field is empty, the text is derived from the HTML template.")} autosize minRows={4}
        value={draft.text} readOnly={readOnly} error={fieldError(preview.error, "text")} onChange={(e) => set({ text: e.currentTarget.value })} />
      <Textarea label={t("HTML template")} description={t("If this field is empty, the HTML is derived from the plain text template.")} autosize minRows={4} spellCheck={false}
        value={draft.html} readOnly={readOnly} error={fieldError(preview.error, "html")} onChange={(e) => set({ html: e.currentTarget.value })} />
      <Text size="sm">{t("These placeholders are replaced with the sender’s details: {list}. A line is omitted if all its placeholders are empty.", { list: PLACEHOLDERS })}</Text>
      <Group align="flex-end">
        <TextInput label={t("Preview for this sender")} placeholder={t("Sample values")} type="email" w={320} value={sender} onChange={(e) => setSender(e.currentTarget.value)} />
        <Button variant="default" loading={preview.isPending} onClick={() => preview.mutate()}>{t("Show the preview")}</Button>
      </Group>
      <ProblemAlert error={preview.error} />
      {preview.data && <Preview {...preview.data} />}
      <People title={t("Exempt senders")} add={t("Add an exempt sender")} description={t("Mail from these users, shared mailboxes and groups gets no disclaimer.")} none={t("No sender is exempt")}
        kinds={["user", "group"]} people={exempt} set={setExempt} readOnly={readOnly} />
    </Stack>
  );
}

function Preview({ text, html }: Schemas["DisclaimerPreview"]) {
  return (
    <Paper withBorder p="md" component="section" aria-label={t("Disclaimer preview")}>
      <Stack gap="xs">
        <Title order={2} size="h5">{t("In plain text messages")}</Title>
        <Text ff="monospace" size="sm" style={{ whiteSpace: "pre-wrap" }}>{text}</Text>
        <Title order={2} size="h5">{t("In HTML messages")}</Title>
        {/* Another administrator may have written the markup, so it is sanitised. */}
        <Box bg="white" c="black" p="sm" style={{ contain: "paint" }} ref={(box: HTMLDivElement | null) => box?.replaceChildren(cleaned(html))} />
        {/<img/i.test(html) && <Text size="sm" c="dimmed">{t("The preview does not load remote images.")}</Text>}
      </Stack>
    </Paper>
  );
}
