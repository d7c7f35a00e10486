import { Button, FileButton, Group, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, request, type Schemas } from "../../shared/api/client";
import { language, t } from "../../shared/language";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { useRights } from "../../shared/session";
import { Sortable } from "../parts/sortable";

type NoticeLanguage = Schemas["NoticeLanguageView"];

export function useNoticeLanguages() {
  return useQuery({ queryKey: ["notice-languages"], queryFn: () => api("get", "/notice-languages") });
}

/** Returns the name of a language, or its tag if the browser rejects the tag. */
export function languageName(tag: string): string {
  try {
    return new Intl.DisplayNames(language, { type: "language" }).of(tag) ?? tag;
  } catch {
    return tag;
  }
}

/** Saves the texts of a language as an indented file that a translator can edit. */
async function download(tag: string): Promise<void> {
  const texts = await api("get", "/notice-languages/{language}", { at: { language: tag } });
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([JSON.stringify(texts, null, 2)], { type: "application/json" }));
  link.download = `${tag}.json`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}

export function NoticeLanguagesPage() {
  const canChange = useRights().full;
  const save = useMutation({ mutationFn: download });
  const actions = (row: NoticeLanguage) => (
    <Group gap="xs">
      <Button variant="default" onClick={() => save.mutate(row.language)}>{t("Download the texts")}</Button>
      {canChange && row.uploaded > 0 && (
        <RemoveButton what={languageName(row.language)} consequence={t("The uploaded texts are removed. Built-in texts remain.")} onRemoved={save.reset}
          remove={() => api("delete", "/notice-languages/{language}", { at: { language: row.language } })} />
      )}
    </Group>
  );
  return (
    <Page title={t("Notice languages")} about={t("Users get bounces and other notices in the language that they have chosen in webmail, or else in the fallback language under Webmail › Appearance.")}>
      <Loaded query={useNoticeLanguages()}>
        {(rows) => (
          <Sortable label={t("Notice languages")} rows={rows} rowKey={(row) => row.language}
            columns={[
              { title: t("Language"), cell: (row) => `${languageName(row.language)} (${row.language})`, by: true },
              { title: t("Uploaded texts"), cell: (row) => row.uploaded },
              { title: t("Untranslated texts"), cell: (row) => row.missing.length },
              { title: t("Translation file"), cell: actions },
            ]} />
        )}
      </Loaded>
      <ProblemAlert error={save.error} />
      {canChange && <Upload />}
    </Page>
  );
}

function Upload() {
  const queries = useQueryClient();
  const [tag, setTag] = useState("");
  const upload = useMutation({
    mutationFn: (file: File) => request<NoticeLanguage>("put", `/notice-languages/${encodeURIComponent(tag.trim())}`, file),
    onSuccess: () => queries.invalidateQueries(),
  });
  return (
    <Stack gap="xs">
      <Text size="sm">{t("To add a language, download the English texts, translate them and upload the file. An upload for a built-in language overrides its texts.")}</Text>
      <Group align="flex-end">
        <TextInput label={t("Language tag")} placeholder="fr" w={160} value={tag} autoCapitalize="none" spellCheck={false} onChange={(e) => setTag(e.currentTarget.value)} />
        {/* The key resets the input, so that a corrected file of the same name can be chosen again. */}
        <FileButton key={upload.submittedAt} accept=".json,application/json" inputProps={{ "aria-label": t("Translation file") }} onChange={(file) => file && upload.mutate(file)}>
          {(button) => <Button {...button} disabled={tag.trim() === ""} loading={upload.isPending}>{t("Upload a translation")}</Button>}
        </FileButton>
      </Group>
      <ProblemAlert error={upload.error} />
      <Text size="sm" role="status">
        {upload.data && (upload.data.missing.length > 0
          ? t("The file was uploaded. These texts are not translated: {keys}", { keys: upload.data.missing.join(", ") })
          : t("The file was uploaded."))}
      </Text>
    </Stack>
  );
}
