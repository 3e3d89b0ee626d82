// The messages that the browser holds: one unbroken run per partition, merged by time.
import { getMessages, type Message, type MessagePage, type Topic } from "../../api/topics";

export const PAGE_SIZE = 50;

export interface Feed {
  runs: MessagePage[];
  /** How many messages are shown. */
  size: number;
}

export interface Source {
  topic: Topic;
  partitions: number[];
  filter?: string;
}

/** A run stays within `size` messages. If more than a page has arrived, it starts again at the newest. */
function prepend(page: MessagePage, run: MessagePage | undefined, size: number): MessagePage {
  if (!run || page.next) return page;
  const messages = [...page.messages, ...run.messages];
  const next = messages.length > size ? (messages[size - 1]?.id ?? null) : run.next;
  return { messages: messages.slice(0, size), newest: page.newest, next };
}

export async function readNewer({ topic, partitions, filter }: Source, feed?: Feed): Promise<Feed> {
  const size = feed?.size ?? PAGE_SIZE;
  const runs = partitions.map(async (partition, index) => {
    const run = feed?.runs[index];
    return prepend(await getMessages(topic, partition, { filter, after: run?.newest }), run, size);
  });
  return { runs: await Promise.all(runs), size };
}

export async function readOlder({ topic, partitions, filter }: Source, feed: Feed): Promise<Feed> {
  const runs = feed.runs.map(async (run, index) => {
    if (!run.next) return run;
    const page = await getMessages(topic, partitions[index] ?? 0, { filter, before: run.next });
    return { ...run, messages: [...run.messages, ...page.messages], next: page.next };
  });
  return { runs: await Promise.all(runs), size: feed.size + PAGE_SIZE };
}

/** A single partition keeps the order of its log, whatever the producers' clocks say. */
export function visible({ runs, size }: Feed): { messages: Message[]; more: boolean } {
  const all = runs.flatMap((run) => run.messages);
  if (runs.length > 1) all.sort((a, b) => b.publishedAt - a.publishedAt);
  return { messages: all.slice(0, size), more: all.length > size || runs.some((run) => run.next) };
}
