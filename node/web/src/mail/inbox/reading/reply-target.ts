import { signal } from "../../shell/signal";

export interface ReplyTarget { accountId: string; emailId: string }

/**
 * The message of the open conversation that Reply, Reply all and Forward act on. It is undefined while no message is expanded.
 * The open conversation handles the keys `r`, `a` and `f` itself.
 */
export const replyTarget = signal<ReplyTarget | undefined>(undefined);
