// The bar below the text in which a template is chosen or saved.
import { useMutation, useQuery } from "@tanstack/react-query";
import { type FormEvent, type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import { complain, notify } from "../notices";
import { templateSources } from "./template-sources";
import { loadTemplate, saveTemplate, type TemplateContent } from "./templates";
import type { Writing } from "./writing";

interface Props { action: "insert" | "save"; writing: Writing; insert: (content: TemplateContent) => void; done: () => void }

export default function TemplateBar({ action, writing, insert, done }: Props): ReactElement {
  const { isPlain, subject, identityId } = writing.draft;
  const { data: sources, error } = useQuery({ queryKey: ["templates", identityId], queryFn: () => templateSources(identityId), gcTime: 0, networkMode: "always", retry: false });
  const [name, setName] = useState(subject);
  const [chosenId, setChosenId] = useState<string>();
  const [targetId, setTargetId] = useState<string>();
  const templates = sources?.flatMap(({ accountId, address, templates }) => templates.map((template) => ({ ...template, accountId, address, key: `${accountId} ${template.id}` })));
  const chosen = templates?.find(({ key }) => key === chosenId) ?? templates?.[0];
  const target = sources?.find(({ accountId }) => accountId === targetId) ?? sources?.find(({ isDefault }) => isDefault);
  const replaced = target?.templates.find((template) => template.subject === name.trim());
  const use = async (template: NonNullable<typeof chosen>): Promise<void> => {
    insert(await loadTemplate(template.accountId, template.id, isPlain));
    if (!writing.draft.subject.trim()) writing.change({ subject: template.subject ?? "" });
  };
  const save = (): Promise<unknown> => saveTemplate(writing, target!.accountId, name.trim(), replaced).then(() => notify({ text: t("Template saved.") }));
  const { mutate, isPending } = useMutation({ mutationFn: () => (action === "save" ? save() : use(chosen!)), networkMode: "always", onSuccess: done, onError: complain });
  const isReady = !isPending && (action === "save" ? !!templates && !!name.trim() : !!chosen);
  const onSubmit = (event: FormEvent): void => {
    event.preventDefault();
    if (isReady) mutate();
  };
  return (
    <form className="compose-bar" onSubmit={onSubmit}>
      {action === "save" && <input aria-label={t("Template name")} placeholder={t("Template name")} autoFocus dir="auto" value={name} onChange={(event) => setName(event.currentTarget.value)} />}
      {action === "save" && sources && sources.length > 1 && (
        <select aria-label={t("Save for")} value={target!.accountId} onChange={(event) => setTargetId(event.currentTarget.value)}>
          {sources.map(({ accountId, address }) => <option key={accountId} value={accountId}>{address ? t("For all users of {address}", { address }) : t("Only for me")}</option>)}
        </select>
      )}
      {action === "insert" && chosen && (
        <select aria-label={t("Template")} autoFocus value={chosen.key} onChange={(event) => setChosenId(event.currentTarget.value)}>
          {templates?.map(({ key, subject, address }) => <option key={key} value={key}>{subject || t("(no subject)")}{address && ` (${address})`}</option>)}
        </select>
      )}
      {(error || (action === "insert" && !chosen)) && (
        <span role="status">{error?.message ?? (templates ? t("You have no templates. Write a message and choose “Save as template”.") : t("Loading"))}</span>
      )}
      <button type="submit" className="shell-button" disabled={!isReady}>{action === "insert" ? t("Insert") : replaced ? t("Replace") : t("Save")}</button>
      <button type="button" className="shell-button" onClick={done}>{t("Cancel")}</button>
    </form>
  );
}
