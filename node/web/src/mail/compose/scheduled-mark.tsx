// Shows that a message in Sent or Trash has not left yet.
import { useMutation, useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../shared/language";
import { longTime } from "../inbox/words";
import { complain } from "../notices";
import { Icon } from "../shell/icon";
import { cancelScheduled, scheduledQuery } from "./scheduled";

interface Props {
  accountId: string;
  /** Spaces separate the ids. */
  emailIds: string;
  /** Whether the message is open. Otherwise the mark is a chip without a button. */
  isOpen?: boolean;
}

export default function ScheduledMark({ accountId, emailIds, isOpen }: Props): ReactNode {
  const { data } = useQuery(scheduledQuery(accountId));
  const cancel = useMutation({ mutationFn: cancelScheduled, onError: complain });
  const pending = data?.find(({ emailId }) => emailIds.split(" ").includes(emailId));
  if (!pending) return null;
  const text = t("Scheduled for {time}", { time: longTime(pending.sendAt) });
  if (!isOpen)
    return (
      <span className="mail-chip" style={{ maxInlineSize: "none" }}>
        {text}
      </span>
    );
  return (
    <div className="mail-note" role="note">
      <Icon name="clock" size={18} />
      <p>{text}</p>
      <button type="button" disabled={cancel.isPending} onClick={() => cancel.mutate(pending)}>
        {t("Cancel send")}
      </button>
    </div>
  );
}
