// The bar below the text in which a template is chosen or saved.
import { useMutation, useQuery } from "@tanstack/react-query";
import { type FormEvent, type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import { ownAccount } from "../jmap/client";
import { complain, notify } from "../notices";
import { listTemplates, loadTemplate, saveTemplate, type Template, type TemplateContent } from "./templates";
import type { Writing } from "./writing";

interface Props { action: "insert" | "save"; writing: Writing; insert: (content: TemplateContent) => void; done: () => void }

export default function TemplateBar({ action, writing, insert, done }: Props): ReactElement {
  const accountId = ownAccount();
  const { isPlain, subject } = writing.draft;
  const { data: templates, error } = useQuery({ queryKey: ["templates", accountId], queryFn: () => listTemplates(accountId), gcTime: 0, networkMode: "always", retry: false });
  const [name, setName] = useState(subject);
  const [chosenId, setChosenId] = useState<string>();
  const chosen = templates?.find(({ id }) => id === chosenId) ?? templates?.[0];
  const replaced = templates?.find((template) => template.subject === name.trim());
  const use = async (template: Template): Promise<void> => {
    insert(await loadTemplate(accountId, template.id, isPlain));
    if (!writing.draft.subject.trim()) writing.change({ subject: template.subject ?? "" });
  };
  const save = (): Promise<unknown> => saveTemplate(writing, name.trim(), replaced).then(() => notify({ text: t("Template saved.") }));
  const { mutate, isPending } = useMutation({ mutationFn: () => (action === "save" ? save() : use(chosen!)), networkMode: "always", onSuccess: done, onError: complain });
  const isReady = !isPending && (action === "save" ? !!templates && !!name.trim() : !!chosen);
  const onSubmit = (event: FormEvent): void => {
    event.preventDefault();
    if (isReady) mutate();
  };
  return (
    <form className="compose-bar" onSubmit={onSubmit}>
      {action === "save" && <input aria-label={t("Template name")} placeholder={t("Template name")} autoFocus dir="auto" value={name} onChange={(event) => setName(event.currentTarget.value)} />}
      {action === "insert" && chosen && (
        <select aria-label={t("Template")} autoFocus value={chosen.id} onChange={(event) => setChosenId(event.currentTarget.value)}>
          {templates?.map((template) => <option key={template.id} value={template.id}>{template.subject || t("(no subject)")}</option>)}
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
