import { Alert, Button, Group, Modal, Progress, Stack, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";

import { api, type Schemas, sentence } from "../../shared/api/client";
import { plural, t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";

/** The IDs are fixed when the dialog opens, so that mail which arrives later is never affected. */
export interface Batch {
  action: Schemas["QueueAction"];
  ids: number[];
}

/** The server's limit for one request. */
const BATCH_SIZE = 100;

const TEXTS = {
  retry: {
    question: (n: number) => plural(n, "Retry {n} message?", "Retry {n} messages?"),
    consequence: t("Delivery is attempted again now."),
    button: t("Retry now"),
    done: (n: number) => plural(n, "A retry was scheduled for {n} message.", "A retry was scheduled for {n} messages."),
  },
  delete: {
    question: (n: number) => plural(n, "Delete {n} message?", "Delete {n} messages?"),
    consequence: t("Deleted messages are not delivered, and their senders do not receive a bounce. This cannot be undone."),
    button: t("Delete"),
    done: (n: number) => plural(n, "{n} message was deleted.", "{n} messages were deleted."),
  },
};

/** Sends the IDs in turn until all are done, a store fails or `stop` is called. */
function useBatch({ action, ids }: Batch) {
  const [total, setTotal] = useState({ done: 0, missing: 0 });
  const isStopped = useRef(false);
  const stop = () => { isStopped.current = true; };
  // Leaving the page stops the action, because nothing would show its progress.
  useEffect(() => stop, []);
  const run = useMutation({
    mutationFn: async () => {
      isStopped.current = false;
      for (let start = 0; start < ids.length && !isStopped.current; start += BATCH_SIZE) {
        const result = await api("post", "/queue/batch", { body: { action, ids: ids.slice(start, start + BATCH_SIZE) } });
        setTotal(({ done, missing }) => ({ done: done + result.done, missing: missing + result.missing }));
        if (result.error) return result.error;
      }
      return null;
    },
  });
  return { ...total, run, stop };
}

/** Asks for confirmation, then shows the progress and the result. `close` is told whether the action was started. */
export function BatchDialog({ batch, close }: { batch: Batch; close: (wasStarted: boolean) => void }) {
  const { done, missing, run, stop } = useBatch(batch);
  const texts = TEXTS[batch.action];
  const count = batch.ids.length;
  const remaining = count - done - missing;
  const leave = () => (run.isPending ? stop() : close(!run.isIdle));
  return (
    <Modal opened centered title={texts.question(count)} onClose={leave} closeOnClickOutside={false} withCloseButton={false}>
      <Stack>
        {run.isIdle ? <Text>{texts.consequence}</Text> : (
          <>
            <Progress value={(100 * (count - remaining)) / count} aria-label={t("Progress")} />
            <div role="status">
              <Text>{run.isPending ? t("{done} of {count} messages processed.", { done: count - remaining, count }) : texts.done(done)}</Text>
              {!run.isPending && missing > 0 && <Text>{plural(missing, "{n} message had already left the queue.", "{n} messages had already left the queue.")}</Text>}
              {!run.isPending && remaining > 0 && <Text>{plural(remaining, "The action was not completed for {n} message.", "The action was not completed for {n} messages.")}</Text>}
            </div>
          </>
        )}
        <ProblemAlert error={run.error} />
        {run.data && <Alert color="red" variant="light" title={sentence(run.data)} />}
        <Group justify="flex-end">
          <Button variant="default" onClick={leave} data-autofocus>{run.isIdle ? t("Cancel") : run.isPending ? t("Stop") : t("Close")}</Button>
          {run.isIdle && <Button color={batch.action === "delete" ? "red" : undefined} onClick={() => run.mutate()}>{texts.button}</Button>}
        </Group>
      </Stack>
    </Modal>
  );
}
