import { Button } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { type Column, Listing } from "../../../shared/parts/listing";
import { HeldContent } from "../../../shared/parts/quarantine";

type Held = Schemas["HeldMessageView"];

const subjectOf = (post: Held) => post.subject || t("(no subject)");

const COLUMNS: Column<Held>[] = [
  { title: t("Subject"), cell: (post) => <bdi>{subjectOf(post)}</bdi> },
  { title: t("From"), cell: (post) => <bdi>{post.sender}</bdi> },
  { title: t("Date"), cell: (post) => when(post.received) },
];

export function PostsDialog({ list, close }: { list: Schemas["MailingListView"]; close: () => void }) {
  const posts = useQuery({ queryKey: ["mailing-lists", list.id, "posts"], queryFn: () => api("get", "/mailing-lists/{id}/posts", { at: { id: list.id } }) });
  const [opened, setOpened] = useState<Held>();
  if (opened) return <PostDialog id={list.id} post={opened} close={() => setOpened(undefined)} />;
  return (
    <Editor title={t("Held posts of {list}", { list: list.mail })} opened onClose={close}>
      <Loaded query={posts}>
        {({ items }) => (items.length === 0
          ? <Empty title={t("No post awaits moderation")} />
          : <Listing label={t("Held posts")} columns={COLUMNS} rows={items} rowKey={(post) => post.id} onOpen={setOpened} />)}
      </Loaded>
    </Editor>
  );
}

function PostDialog({ id, post, close }: { id: string; post: Held; close: () => void }) {
  const queries = useQueryClient();
  const at = { id, post: post.id };
  // Each preview is written to the audit log, so it is fetched once per dialog.
  const preview = useQuery({ queryKey: ["held-post", post.id], queryFn: () => api("get", "/mailing-lists/{id}/posts/{post}", { at }), staleTime: "static", gcTime: 0 });
  const decide = useMutation({
    mutationFn: (approve: boolean) => api("post", "/mailing-lists/{id}/posts/{post}", { at, body: { approve } }),
    onSuccess: async () => {
      await queries.invalidateQueries({ queryKey: ["mailing-lists"] });
      close();
    },
  });
  const actions = (
    <>
      <Button disabled={decide.isPending} onClick={() => decide.mutate(true)}>{t("Approve|list")}</Button>
      <Button variant="default" disabled={decide.isPending} onClick={() => decide.mutate(false)}>{t("Reject|list")}</Button>
    </>
  );
  return (
    <Editor title={subjectOf(post)} opened onClose={close} extra={actions}>
      <HeldContent held={post} preview={preview.data} />
      <ProblemAlert error={decide.error ?? preview.error} />
    </Editor>
  );
}
