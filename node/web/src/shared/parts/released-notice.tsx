// Confirms the release of a held message, and says if it will not arrive in the Inbox.
import { Alert } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { request, type Schemas } from "../api/client";
import { t } from "../language";
import { isBlocked } from "./blocked-sender";

interface Props {
  subject: string;
  sender: string;
  /** Whether the user is the recipient, whose block list then applies. */
  isOwn: boolean;
}

export function ReleasedNotice({ subject, sender, isOwn }: Props): ReactElement {
  const { data: lists } = useQuery({
    queryKey: ["senders", "/session"],
    queryFn: () => request<Schemas["SenderList"]>("get", "/session/senders"),
    enabled: isOwn,
  });
  const isJunk = isOwn && !!lists && isBlocked(sender, lists);
  return (
    <Alert
      color={isJunk ? "yellow" : "green"}
      variant="light"
      role="status"
      title={<bdi>{subject}</bdi>}
    >
      {t("The message was released and is being delivered.")}
      {isJunk && ` ${t("The sender is on your block list, so look for the message in Junk.")}`}
    </Alert>
  );
}
