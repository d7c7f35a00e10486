import { FileInput, PasswordInput, Progress, Text } from "@mantine/core";

import { Problem, request } from "../../../shared/api/client";
import type { SetupDone, SetupRestore, SetupRestored } from "../../../shared/api/setup";
import type { Answers } from "./answers";
import type { StepProps } from "./wizard";

/** Largest part of a file that the node takes at a time. */
const PART = 1 << 20;
/** How often a part is sent that got no answer, and the pause between, in milliseconds. */
const TRIES = 60;
const PAUSE = 2000;

/** The file and what opens it. Nothing is sent before "Restore now". */
export function RestoreStep({ answers, set }: StepProps) {
  return (
    <>
      <Text>This node becomes the first one of the domain, under the host name of the node that made the backup. All nodes of then must be off for good.</Text>
      <FileInput label="Backup" placeholder="Choose the file" value={answers.backup} onChange={(backup) => set({ ...answers, backup })} required clearable />
      <PasswordInput label="Its passphrase" value={answers.passphrase} required onChange={(e) => set({ ...answers, passphrase: e.currentTarget.value })}
        autoComplete="off" />
    </>
  );
}

export function Restoring({ percent }: { percent: number }) {
  return (
    <div role="status">
      <Progress value={percent} aria-label="Restored" />
      <Text size="sm" mt={4}>{Math.floor(percent)} % are restored. Keep this page open.</Text>
    </div>
  );
}

/** Sends a part again when the line breaks: the node knows what it has. */
async function send(file: File, offset: number): Promise<SetupRestored> {
  for (let tries = 1; ; tries += 1) {
    try {
      return await request<SetupRestored>("put", `/setup/restore/file?offset=${offset}`, file.slice(offset, offset + PART));
    } catch (error) {
      const passes = error instanceof Problem && (error.status === 0 || error.status === 503);
      if (!passes || tries >= TRIES) throw error;
      await new Promise((resolve) => setTimeout(resolve, PAUSE));
    }
  }
}

/** Sends the backup in parts, which the node reads as they come; `told` hears how much it has. */
export async function restore(answers: Answers, told: (percent: number) => void): Promise<SetupDone> {
  const file = answers.backup;
  if (!file) throw new Error("no file was chosen");
  const begin: SetupRestore = { passphrase: answers.passphrase, size: file.size };
  let state = await request<SetupRestored>("post", "/setup/restore", begin);
  while (!state.host) {
    state = await send(file, state.received);
    told((100 * state.received) / file.size);
  }
  const next = ["Sign on with an account of the domain, as it was then.", "Let the other machines of then stay off, and invite new nodes on the page Cluster."];
  return { done: true, address: `https://${state.host}/`, warnings: [], next };
}
