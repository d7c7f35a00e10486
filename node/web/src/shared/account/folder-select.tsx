import { NativeSelect, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { request, type Schemas } from "../api/client";
import { locale, t } from "../language";
import { folderTitle } from "../parts/bin/common";
import type { Home } from "../parts/sharing/home";

/** No folder can have this name. */
const NEW_FOLDER = "/";

/** Selects the target folder of a rule. `value` is the name on the server, which for the standard folders differs from the translated one. */
export function FolderSelect({ home, value, onChange }: { home: Home; value: string; onChange: (name: string) => void }): ReactElement {
  const { data } = useQuery({ queryKey: ["mail-folders", home], queryFn: () => request<Schemas["MailFolderList"]>("get", `${home}/folders`), staleTime: 0 });
  const [newName, setNewName] = useState<string>();
  const names = data?.items.map(({ name }) => name) ?? [];
  const isUnlisted = newName === undefined && value !== "" && !names.includes(value);
  const options = [...names, ...(isUnlisted ? [value] : [])].map((name) => ({ value: name, label: folderTitle(name) })).sort((a, b) => a.label.localeCompare(b.label, locale));
  const choose = (name: string): void => {
    setNewName(name === NEW_FOLDER ? "" : undefined);
    onChange(name === NEW_FOLDER ? "" : name);
  };
  const type = (text: string): void => {
    const [top, ...below] = text.split("/");
    setNewName(text);
    onChange([options.find(({ label }) => label.toLowerCase() === top.trim().toLowerCase())?.value ?? top, ...below].join("/"));
  };
  return (
    <>
      <NativeSelect aria-label={t("Folder")} flex="1 1 10rem" value={newName === undefined ? value : NEW_FOLDER} onChange={({ target }) => choose(target.value)}
        data={[{ value: "", label: t("Choose a folder"), disabled: true }, ...options, { value: NEW_FOLDER, label: t("New folder…") }]}
        description={data && isUnlisted && t("This folder does not exist. The rule will create it.")} inputWrapperOrder={["input", "description"]} />
      {newName !== undefined && <TextInput aria-label={t("Name of the new folder")} placeholder={t("Name of the new folder")} flex="1 1 10rem" value={newName} onChange={({ target }) => type(target.value)} />}
    </>
  );
}
