// Offers to create the folder whose name the user has typed into the folder picker.
import { Button, Stack } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { useManagesMailbox } from "../../jmap/session";
import type { Account, Folder } from "../data/account";
import { createFolder } from "../folders/create";
import { type NewFolder, newFolderAt } from "../folders/typed-path";
import { treeOf } from "../words";
import { InheritedShares } from "./inherited-shares";

interface Props {
  account: Account;
  text: string;
  onCreated: (folder: Folder) => void;
}

async function createPath(account: Account, { names, parent }: NewFolder): Promise<Folder> {
  const [name, ...below] = names;
  const folder = await createFolder(account, name, parent);
  if (!folder) throw account.error;
  return below.length > 0 ? createPath(account, { names: below, parent: folder }) : folder;
}

/** This is a button and not an option, so that Enter after a typing error creates nothing. */
export function CreateDestination({ account, text, onCreated }: Props): ReactNode {
  const wanted = newFolderAt(text, treeOf(account), useManagesMailbox(account.id));
  const creation = useMutation({
    mutationFn: (path: NewFolder) => createPath(account, path),
    networkMode: "always",
  });
  if (!wanted) return null;
  return (
    <Stack gap="xs" mt="xs" align="flex-start">
      <Button
        variant="default"
        maw="100%"
        loading={creation.isPending}
        onClick={() => creation.mutate(wanted, { onSuccess: (folder) => onCreated(folder) })}
      >
        {t("Create folder “{name}”", { name: wanted.names.join("/") })}
      </Button>
      {wanted.parent && <InheritedShares account={account} parent={wanted.parent} />}
      <ProblemAlert error={creation.error} />
    </Stack>
  );
}
