import "../../more-styles";

import { Code, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { lazy } from "react";

import { plural, t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { ask, downloadAddress } from "../../jmap/client";
import { Recoverable } from "../../recoverable";
import type { Question } from "../asking";
import type { Account, Email } from "../data/account";
import { plain } from "../words";
import { Arrange } from "./arrange";
import { Dialog, Form } from "./dialog";
import { Empty, MoveFolder, Name, Pick, Remove, Share } from "./folders";
import { ChooseLabels, DeleteLabel, EditLabel } from "./labels";

const Post = lazy(() => import("./post"));
const SearchForm = lazy(() => import("./search"));
const Snooze = lazy(() => import("./snooze"));

/** Characters of a source that are shown. */
const MOST = 500_000;

async function sourceOf(account: Account, email: Email): Promise<string> {
  const reader = (await ask(downloadAddress(account.id, email.blobId, "source", "text/plain"))).body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let part = await reader.read(); !part.done && text.length <= MOST; part = await reader.read()) text += part.value;
  void reader.cancel();
  return text;
}

function Source({ account, email, isWhole }: { account: Account; email: Email; isWhole: boolean }) {
  const { data, error } = useQuery({ queryKey: ["email-source", account.id, email.id], queryFn: () => sourceOf(account, email), gcTime: 0, networkMode: "always" });
  const text = (isWhole ? data : data?.split(/\r?\n\r?\n/, 1)[0]) ?? "";
  return (
    <Dialog title={isWhole ? t("Source") : t("Headers")} size="xl">
      <ProblemAlert error={error} />
      <Code block dir="ltr" style={{ whiteSpace: "pre-wrap" }}>{text.slice(0, MOST)}</Code>
      {text.length > MOST && <Text mt="xs" size="sm">{t("Only the beginning is shown. Save the message as a file to see all of it.")}</Text>}
    </Dialog>
  );
}

export default function Dialogs({ question }: { question: Question }) {
  switch (question.kind) {
    case "new folder": case "rename": return <Name {...question} />;
    case "move folder": return <MoveFolder {...question} />;
    case "arrange": return <Arrange {...question} />;
    case "post": return <Post {...question} />;
    case "remove": return <Remove {...question} />;
    case "empty": return <Empty {...question} />;
    case "share": return <Share {...question} />;
    case "move": case "copy": return <Pick title={question.kind === "copy" ? t("Copy to…") : t("Move to…")} first={question.target.account} choose={question.choose} />;
    case "labels": return <ChooseLabels {...question} />;
    case "snooze": return <Snooze {...question} />;
    case "edit label": return <EditLabel {...question} />;
    case "delete label": return <DeleteLabel {...question} />;
    case "search": return <SearchForm {...question} />;
    case "headers": case "source": return <Source {...question} isWhole={question.kind === "source"} />;
    case "destroy":
      return (
        <Form title={t("Delete permanently?")} action={t("Delete")} isGrave run={question.run}>
          <Text>{plural(question.count, "{n} message will be deleted.", "{n} messages will be deleted.")} <Recoverable accountId={question.account.id} /></Text>
        </Form>
      );
    case "unsubscribe":
      return (
        <Form title={t("Unsubscribe from this list?")} action={t("Unsubscribe")} run={question.run}>
          <Text>{t("Your server will send the request to {host}.", { host: question.host })}</Text>
        </Form>
      );
    case "link":
      return (
        <Form title={t("Suspicious link")} action={t("Open anyway")} isGrave run={() => void open(question.href, "_blank", "noopener,noreferrer")}>
          <Text>{t("The link text is “{text}”, but the link goes to:", { text: plain(question.text) })}</Text>
          <Text fw={700} dir="ltr">{question.host}</Text>
        </Form>
      );
  }
}
