import { TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { useSection } from "../../shared/parts/form";

/** The public folder of a group or mailing list. The surrounding form saves it. */
export function GroupFolderField({ id, label, readOnly }: { id: string; label: string; readOnly: boolean }) {
  const at = { id };
  const stored = useQuery({ queryKey: ["group-folder", id], queryFn: () => api("get", "/groups/{id}/public-folder", { at }), retry: false });
  const [typed, setTyped] = useState<string>();
  const folder = typed ?? stored.data?.folder ?? "";
  useSection(typed !== undefined, () => api("put", "/groups/{id}/public-folder", { at, body: { folder } }));
  return (
    <TextInput label={label} description={t("The name of an existing public mail folder. The folder’s rights decide who can read the messages.")}
      value={folder} readOnly={readOnly} error={typed === undefined && stored.error?.message} onChange={(e) => setTyped(e.currentTarget.value)} />
  );
}
