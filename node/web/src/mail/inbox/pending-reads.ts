// Marks displayed messages as read at the time that the user has chosen.

/** A delay in seconds after opening a message, or on leaving it, or never. */
export type MarkReadPolicy = number | "leave" | "never";

/** Tracks the messages that are displayed but not yet marked as read. */
export class PendingReads {
  private pending = new Set<string>();
  private onLeave: string[] = [];
  private timers: ReturnType<typeof setTimeout>[] = [];

  constructor(private markRead: (ids: string[]) => void) {}

  show(ids: string[], policy: MarkReadPolicy): void {
    if (policy === 0) return this.markRead(ids);
    if (policy === "never") return;
    for (const id of ids) this.pending.add(id);
    if (policy === "leave") this.onLeave.push(...ids);
    else this.timers.push(setTimeout(() => this.expire(ids), policy * 1000));
  }

  /** Leaves these messages as they are, because the user has set their state. */
  cancel(ids: string[]): void {
    for (const id of ids) this.pending.delete(id);
  }

  leave(): void {
    for (const timer of this.timers.splice(0)) clearTimeout(timer);
    this.expire(this.onLeave.splice(0));
    this.pending.clear();
  }

  private expire(ids: string[]): void {
    this.markRead(ids.filter((id) => this.pending.delete(id)));
  }
}
